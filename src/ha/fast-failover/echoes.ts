/**
 * With fast failover, a primary's agent renews a short peer lease by heartbeats to its voters. An agent that hangs or restarts sends none, and would
 * lose the lease. With `fast_failover_agent_grace` its lease guard then renews the lease with echoes: queries to each voter's PostgreSQL, which the
 * voter's agent sees by watching the guard's session. This file keeps such a session open on each voter.
 * Invariant: the guard may use a session only after a voter has answered a heartbeat by saying that it watches that session. The guard has stopped
 * using the session before a heartbeat names another one, or none. So a failure here only leaves the lease to the heartbeats.
 */
import type { Member } from '../../cluster/keys/member.ts'
import type { Heartbeat, PeerLeaseAnswer } from '../../cluster/keys/peer-lease.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import type { Echo } from '../../ports/peer-lease.ts'
import type { SentHeartbeat } from './acknowledgements.ts'
import type { PeerLeaseContext } from './context.ts'
import { firstEchoMs, peerTiming } from './timing.ts'

/** A session that the voter has not watched for this long is lost, or is of no use. */
const UNWATCHED_MS = 3000
const RETRY_MS = 1000
/** A refused login must neither flood a log nor lock an account. */
const RETRY_MAX_MS = 600_000
const UNWATCHED =
  "its agent does not see the guard's session, which needs track_activities, and no pooler at connect_address"

type Scope = Pick<PeerLeaseContext, 'clock' | 'memory' | 'echoes'>

/** The guard's session on one voter, for one peer lease (epoch). */
export class VoterEcho {
  readonly #c: Scope
  readonly #voter: number
  /** The fast failover timeout with which the voters have joined this peer lease. */
  readonly #enrolledMs: number
  #echo: Echo | null = null
  #graceMs = 0
  #isOpening = false
  #retryAt: Instant = LONG_AGO
  #backoffMs = RETRY_MS
  #lastAnsweredSentAt: Instant = LONG_AGO
  #unwatchedSince: Instant | null = null
  #failure: string | null = null

  constructor(scope: Scope, voter: number, enrolledMs: number) {
    this.#c = scope
    this.#voter = voter
    this.#enrolledMs = enrolledMs
  }

  /**
   * Why there is no watched session. It is reported only from the second failure in a row, which the doubled backoff shows, because each restart of
   * the voter's PostgreSQL causes one.
   */
  get failure(): string | null {
    return this.#backoffMs > 2 * RETRY_MS ? this.#failure : null
  }

  /** What the next heartbeat tells the voter. */
  get announcement(): Heartbeat['echo'] {
    return this.#echo ? { ...this.#echo.session, grace_ms: this.#graceMs } : undefined
  }

  /** Opens, replaces or closes the session, as the setting and the voter's state require. */
  async maintainSession(member: Member | undefined): Promise<void> {
    const { clock, memory, echoes } = this.#c
    const graceMs = memory.settings.agentGraceMs
    if (this.#isOpening) return
    if (graceMs !== this.#graceMs) {
      this.#close()
      this.#graceMs = graceMs
      this.#forgetFailures()
    }
    // A grace of 0 turns echoes off.
    if (graceMs === 0 || this.#echo || member?.data.state !== 'running' || clock.now() < this.#retryAt) return
    const { intervalMs, leaseMs } = peerTiming(this.#enrolledMs)
    this.#isOpening = true
    const opened = await echoes.open(member, { voter: this.#voter, intervalMs, leaseMs, graceMs })
    this.#isOpening = false
    if (typeof opened === 'string') this.#fail(opened)
    else this.#echo = opened
  }

  /**
   * Takes the voter's answer to a heartbeat. If the voter watches the session, the guard is permitted to use it. If it has not for `UNWATCHED_MS`,
   * the session is closed.
   * @param announced the `announcement` in the heartbeat that was answered
   */
  handleAnswer(announced: Heartbeat['echo'], { sentAt, timeoutMs }: SentHeartbeat, answer: PeerLeaseAnswer): void {
    const echo = this.#echo
    if (!echo || echo.session.name !== announced?.name) return
    // Refusals are ignored, and so are answers that the answer to a later heartbeat has overtaken.
    if (answer.kind !== 'granted' || sentAt < this.#lastAnsweredSentAt) return
    this.#lastAnsweredSentAt = sentAt
    if (answer.watchesEcho) {
      // The guard may begin its echoes when the answer to the next heartbeat is overdue. The second time is the end of the lease just granted.
      echo.permit(later(sentAt, firstEchoMs(timeoutMs)), later(sentAt, peerTiming(timeoutMs).leaseMs))
      this.#unwatchedSince = null
      this.#forgetFailures()
      return
    }
    this.#unwatchedSince ??= sentAt
    if (elapsedMs(this.#unwatchedSince, sentAt) >= UNWATCHED_MS) this.#fail(UNWATCHED)
  }

  #fail(reason: string): void {
    this.#close()
    this.#failure = reason
    this.#retryAt = later(this.#c.clock.now(), this.#backoffMs)
    this.#backoffMs = Math.min(2 * this.#backoffMs, RETRY_MAX_MS)
  }

  #forgetFailures(): void {
    this.#retryAt = LONG_AGO
    this.#backoffMs = RETRY_MS
  }

  #close(): void {
    this.#echo?.close()
    this.#echo = null
    this.#unwatchedSince = null
  }
}
