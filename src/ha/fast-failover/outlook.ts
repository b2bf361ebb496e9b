/**
 * A voter's consent is final, and costs the primary a restart even if it returns a moment later. That is worth it only if commits would resume
 * without it. With a member down they often would not: the DCS lacks its majority, or the successor lacks the standby of strict mode. So while the
 * primary is silent, each voter keeps asking the DCS and the other members, and lets `judgeSuccession` decide.
 *
 * Invariant: this only withholds a consent, as a lost message may too. A wrong answer costs time or a restart, and never gives a second writer.
 */
import { isReporting } from '../../cluster/keys/tags.ts'
import { type ClusterView, memberNamed } from '../../cluster/keys/view.ts'
import { type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import { withBudget } from '../../ports/clock.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import { addressesOf } from '../leadership/facts/known-members.ts'
import { judgeSuccession } from '../leadership/succession/succession.ts'
import { type PeerLeaseContext, Wakeup } from './context.ts'
import { DCS_REPEAT_MS, DCS_RESTORE_MIN_MS, peerTiming } from './timing.ts'
import type { Vote } from './vote.ts'

/** A verdict counts until the next one, which is overdue after this time. */
const VALID_MS = 3 * DCS_REPEAT_MS

const hasAnswered = (peer: PeerStatus): boolean => peer.kind === 'reachable' || peer.stopped === true

/** Whether a failover would help, during one gap in the heartbeats. */
export class Outlook {
  readonly #c: PeerLeaseContext
  readonly #vote: Vote
  readonly #helpful: Wakeup
  #verdict: { readonly obstacle: string | null; readonly until: Instant } = { obstacle: null, until: LONG_AGO }
  #firstReadAt: Instant | null = null

  constructor(context: PeerLeaseContext, vote: Vote) {
    this.#c = context
    this.#vote = vote
    this.#helpful = new Wakeup(context.clock)
  }

  /** When the voter's promise ends. A new heartbeat moves that moment, and so ends this gap. */
  get dueAt(): Instant {
    return this.#vote.promisedUntil
  }

  /** Why commits would not resume after a failover; `null`: they would, or the answers leave that open. */
  get obstacle(): string | null {
    return this.#c.clock.now() < this.#verdict.until ? this.#verdict.obstacle : 'the DCS does not answer'
  }

  /** Sleeps for this long, or until a failover would help. */
  async awaitHelpful(ms: number): Promise<void> {
    if (this.obstacle !== null) await this.#helpful.sleep(ms)
  }

  /**
   * Judges again and again. The rounds overlap, because a request that was lost in the DCS's own election is answered only after seconds.
   * @param onRead is called when the DCS has answered a read that was sent at that time
   */
  async watch(isWanted: () => boolean, onRead: (sentAt: Instant) => void): Promise<void> {
    const { clock, signal, lock, log } = this.#c
    const needsNoPrimary = this.#hearsRaftMajority()
    const round = async (sentAt: Instant): Promise<void> => {
      const read = await withBudget(clock, DCS_RESTORE_MIN_MS, signal, (budget) => lock.latestView(budget))
      if (read.kind !== 'done' || !isWanted()) return
      onRead(sentAt)
      this.#firstReadAt ??= clock.now()
      // A DCS that was away may be back only because the primary's host or the network is.
      const mayBeBack = this.#firstReadAt > this.dueAt && !(await needsNoPrimary)
      const obstacle = await this.#judge(read.value, mayBeBack)
      this.#verdict = { obstacle, until: later(clock.now(), VALID_MS) }
      if (obstacle === null) this.#helpful.wake()
    }
    for (; !signal.aborted && isWanted(); await clock.sleep(DCS_REPEAT_MS, signal))
      round(clock.now()).catch((error: unknown) => log.error('Unexpected exception', error))
  }

  /** Whether the members that answer as the gap begins are a majority of the embedded Raft, which is then away only for its election. */
  async #hearsRaftMajority(): Promise<boolean> {
    const voters = this.#c.raftGroup?.()?.members.filter(({ isVoter }) => isVoter)
    const { lastLeaderView } = this.#c.memory.store
    if (!voters || !lastLeaderView) return false
    return (await this.#askMembers(lastLeaderView)).filter(hasAnswered).length > voters.length / 2
  }

  /** These questions also open the connections for the consents and the leader race. */
  #askMembers({ members }: ClusterView): Promise<readonly PeerStatus[]> {
    const { clock, signal, peers } = this.#c
    const others = addressesOf(
      members.filter(({ name, data }) => name !== this.#vote.leader && !isReporting(data.tags)),
    )
    const { silenceMs } = peerTiming(this.#vote.timeoutMs)
    return withBudget(clock, silenceMs, signal, (budget) => peers.statuses(others, budget, 'quiet'))
  }

  async #judge(view: ClusterView, mayBeBack: boolean): Promise<string | null> {
    const { settings } = this.#c.memory
    const { leader, heartbeat } = this.#vote
    const answers = await this.#askMembers(view)
    // A voter may only be slow. If it is gone, it gives no consent either.
    const present = [leader, ...[...answers.filter(hasAnswered), ...(heartbeat?.voters ?? [])].map(({ name }) => name)]
    const absent = view.members.map(({ name }) => name).filter((name) => !present.includes(name))
    const question = { view, settings, name: leader, request: null, becomes: 'lost', absent } as const
    const { writers, doubt, because } = judgeSuccession(question, answers)
    if (writers.length === 0 && doubt === null) return because
    return mayBeBack && (await this.#primaryAnswers(view)) ? 'its agent answers again' : null
  }

  /** Takes a whole round trip even if the connection is refused, so that an agent which is just starting has time to disarm. */
  async #primaryAnswers(view: ClusterView): Promise<boolean> {
    const { clock, signal, peers } = this.#c
    const url = memberNamed(view, this.#vote.leader)?.data.apiUrl
    const { roundTripMs } = peerTiming(this.#vote.timeoutMs)
    const [isAlive] = await Promise.all([
      url ? withBudget(clock, roundTripMs, signal, (budget) => peers.isAlive(url, budget)) : false,
      clock.sleep(roundTripMs, signal),
    ])
    return isAlive
  }
}
