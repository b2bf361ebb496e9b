/**
 * In fast failover, a replica revokes the leader key when the primary's heartbeats end. By then the primary's lease guard must have suspended its
 * server. The replica probes that server to check this. The protocol does not rely on the check, which catches a primary whose guard was killed
 * together with its agent.
 *
 * The revocation and the election do not wait for a probe, but use its answer if it has come. Only the promotion waits, for twice the answer time
 * that `measure` has found, and only if the server answered then. So a lost host delays nothing, and a distant or busy one gets the time that it
 * needs.
 */
import type { Member } from '../../cluster/keys/member.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import { withBudget } from '../../ports/clock.ts'
import { streamsFrom } from '../local-server.ts'
import type { PeerLeaseContext } from './context.ts'

const ANSWER_MS = 5000
/**
 * On a busy host the guard may only be late. So a server that has answered too late counts as suspended once it has then been silent for this long.
 */
const LATE_GUARD_MS = 1200

type Prober = Pick<PeerLeaseContext, 'clock' | 'signal' | 'probes' | 'sql'>

export class FenceCheck {
  readonly #c: Prober
  readonly primary: Member
  /** When this replica's promise not to revoke the leader key ends. By then the guard must have suspended the primary. */
  readonly dueAt: Instant
  #answeredAt: Instant = LONG_AGO
  #probedAt: Instant = LONG_AGO
  #answerTimeMs = 0
  #hasShownLifeSinceProbe = false
  #lastSentLsn: Lsn | null = null

  constructor(context: Prober, primary: Member, dueAt: Instant) {
    this.#c = context
    this.primary = primary
    this.dueAt = dueAt
  }

  get answeredAt(): Instant {
    return this.#answeredAt
  }

  /**
   * Whether the server has answered after its guard should have suspended it. That stays true until a probe is sent `LATE_GUARD_MS` plus twice the
   * answer time after the last answer. So one unanswered probe does not end it.
   */
  get isUnfenced(): boolean {
    return (
      this.#answeredAt >= this.dueAt &&
      elapsedMs(this.#answeredAt, this.#probedAt) < LATE_GUARD_MS + 2 * this.#answerTimeMs
    )
  }

  /**
   * Whether there is a sign that the server still runs. An earlier answer and new WAL count only until the next probe, because they may predate the
   * suspension.
   */
  get showsLife(): boolean {
    return this.isUnfenced || this.#hasShownLifeSinceProbe
  }

  get hasProbed(): boolean {
    return this.#probedAt !== LONG_AGO
  }

  /** When a server that runs should have answered the last probe. */
  get answerDueAt(): Instant {
    return later(this.#probedAt, 2 * this.#answerTimeMs)
  }

  /** Times an answer while the peer lease still runs. That answer says nothing about the guard. */
  async measure(): Promise<void> {
    const sentAt = this.#c.clock.now()
    if (await this.#serverAnswers()) this.#answerTimeMs = elapsedMs(sentAt, this.#c.clock.now())
  }

  /** Begins a probe, and returns after `forMs` whether or not it has been answered. */
  async probe(forMs: number): Promise<void> {
    const { clock, signal } = this.#c
    this.#hasShownLifeSinceProbe = false
    this.#probedAt = clock.now()
    void this.#serverAnswers().then((hasAnswered) => {
      if (!hasAnswered) return
      this.#answeredAt = clock.now()
      this.#hasShownLifeSinceProbe = true
    })
    // New WAL is looked for at the start of the probe and halfway through it.
    void this.#checkForNewWal()
    void clock.sleep(forMs / 2, signal).then(() => this.#checkForNewWal())
    await clock.sleep(forMs, signal)
  }

  /** Tries to connect without a login, so that an expired password or a full `max_connections` cannot hide a running server. */
  async #serverAnswers(): Promise<boolean> {
    const { clock, signal, probes } = this.#c
    const url = this.primary.data.connUrl
    return (
      url !== null && (await withBudget(clock, ANSWER_MS, signal, (budget) => probes.reaches(url, budget))) === true
    )
  }

  /**
   * New WAL from the primary also shows that it runs. Open sessions may go on writing while a firewall or a frozen postmaster keeps new connections
   * out.
   */
  async #checkForNewWal(): Promise<void> {
    const look = await this.#c.sql.observeNow(this.#c.signal)
    if (look.kind !== 'observed' || !streamsFrom(look.observation, this.primary)) return
    const sent = look.observation.walReceiver?.latestEndLsn ?? null
    if (sent !== null && sent > (this.#lastSentLsn ?? sent)) this.#hasShownLifeSinceProbe = true
    this.#lastSentLsn = sent
  }
}
