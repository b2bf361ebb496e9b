/**
 * In fast failover, each replica (a voter) answers the primary's heartbeats with a promise not to revoke the leader key for a short time (the
 * timeout). The primary's peer lease rests on these promises. With `fast_failover_agent_grace`, the primary's lease guard keeps that lease while the
 * primary's agent sends no heartbeats. It does so with echoes: queries in a session on each voter's PostgreSQL. The voter's agent does not receive
 * these, so it polls that session in `pg_stat_activity`. A changed `state_change` (the mark) counts as a heartbeat, and prolongs the promise.
 *
 * Invariant: the lease from this voter ends before its promise does, unless the session has changed since the last poll. The guard counts an answer
 * only while that lease runs. So a poll that begins after the lease and finds no change proves that no echo will ever count again. Marks are only
 * compared for equality, so a step of the wall clock does not matter.
 */
import type { EchoSession } from '../../cluster/keys/peer-lease.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import type { PeerLeaseContext } from './context.ts'
import { echoesEndMs, GUARD_SHARE } from './timing.ts'
import type { Vote } from './vote.ts'

/** While heartbeats arrive, a poll only shows that the session exists and that PostgreSQL answers. */
const AT_REST_MS = 5000
/** Without heartbeats the voter polls four times per timeout, because a change prolongs the promise from the moment at which it is seen. */
const POLLS_PER_TIMEOUT = 4

type Scope = Pick<PeerLeaseContext, 'clock' | 'signal' | 'echoes' | 'log'>

export interface WatchedVote {
  /** The vote, while it is still promised. */
  current(): Vote | null
  /** @param since the guard has sent an echo after this moment; `null`: it may have sent none */
  prolong(since: Instant | null): void
}

export class EchoWatch {
  readonly session: EchoSession
  readonly #c: Scope
  readonly #vote: WatchedVote
  /** The session's `state_change` at the last poll that saw it. */
  #mark: string | null = null
  /** What the last poll has shown of the session. `gone` is final. */
  #state: 'seen' | 'gone' | 'unknown' = 'unknown'
  /** `#triedAt` is when the last poll began, and `#seenAt` when the last one began that saw the session. */
  #triedAt: Instant = LONG_AGO
  #seenAt: Instant = LONG_AGO
  #lastHeartbeatAt: Instant = LONG_AGO
  /** From this moment on no echo holds the lease, whatever the session does. */
  #endsAt: Instant = LONG_AGO
  #isRunning = false

  constructor(scope: Scope, session: EchoSession, vote: WatchedVote) {
    this.#c = scope
    this.session = session
    this.#vote = vote
  }

  /**
   * Records a heartbeat of the primary's agent, and starts the polling if it does not run.
   * @param graceMs the primary's `fast_failover_agent_grace`, which limits how long echoes may go on after this heartbeat
   * @returns whether the voter sees the session, which permits the guard's echoes
   */
  onHeartbeat({ enrolledMs }: Vote, graceMs: number): boolean {
    const { clock, log } = this.#c
    this.#lastHeartbeatAt = clock.now()
    const isWatching = this.#state === 'seen'
    if (isWatching) this.#endsAt = later(this.#lastHeartbeatAt, echoesEndMs(enrolledMs, graceMs))
    if (!this.#isRunning) this.#run().catch((error: unknown) => log.error('Unexpected exception', error))
    return isWatching
  }

  /** Whether an echo that this voter has not seen may hold the lease beyond the promise. */
  mayHoldLease(vote: Vote): boolean {
    return this.#c.clock.now() < this.#endsAt && this.#seenAt < leaseOverAt(vote)
  }

  /** Records that the session takes no more echoes. It may have answered one just now, so the promise is prolonged once more. */
  close(): void {
    if (this.#c.clock.now() < this.#endsAt) this.#vote.prolong(null)
    this.#state = 'gone'
    this.#endsAt = LONG_AGO
  }

  /** Polls the session until the vote is no longer promised, the session is gone, or the lease has ended and no echo can have renewed it. */
  async #run(): Promise<void> {
    const { clock, signal } = this.#c
    this.#isRunning = true
    for (
      let vote = this.#vote.current();
      vote && this.#state !== 'gone' && !signal.aborted;
      vote = this.#vote.current()
    ) {
      if (clock.now() >= leaseOverAt(vote) && !this.mayHoldLease(vote)) break
      const waitMs = Math.ceil(elapsedMs(clock.now(), this.#nextPollAt(vote)))
      await (waitMs > 0 ? clock.sleep(waitMs, signal) : this.#poll())
    }
    this.#isRunning = false
  }

  /**
   * When the next poll is due. It is the earliest of: a quarter of the timeout without news, the regular poll, and the deciding poll at the end of
   * the lease.
   */
  #nextPollAt(vote: Vote): Instant {
    const silentSince = this.#state === 'seen' ? Math.max(this.#lastHeartbeatAt, this.#triedAt) : this.#triedAt
    const decidingPollAt = this.#triedAt < leaseOverAt(vote) ? leaseOverAt(vote) : Number.POSITIVE_INFINITY
    return Math.min(
      silentSince + vote.timeoutMs / POLLS_PER_TIMEOUT,
      this.#triedAt + AT_REST_MS,
      decidingPollAt,
    ) as Instant
  }

  /** Polls once. If the mark has changed, an echo has come since the last poll that saw the session, and the promise is prolonged. */
  async #poll(): Promise<void> {
    const { clock, signal, echoes } = this.#c
    this.#triedAt = clock.now()
    const found = await echoes.inspect(this.session, signal)
    if (this.#state === 'gone') return
    this.#state = found.kind
    if (found.kind === 'gone') this.close()
    if (found.kind !== 'seen') return
    if (found.mark !== this.#mark && clock.now() < this.#endsAt) this.#vote.prolong(this.#seenAt)
    this.#mark = found.mark
    this.#seenAt = this.#triedAt
  }
}

/** When the lease has certainly ended by the guard's own clock. The rest of the promise is the guard's time to suspend the server. */
function leaseOverAt({ promisedUntil, timeoutMs }: Vote): Instant {
  return later(promisedUntil, -timeoutMs / GUARD_SHARE)
}
