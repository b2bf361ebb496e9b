/**
 * Heartbeats show only that a standby's agent runs. Its WAL receiver may still hang and hold all commits, which the cycle would see up to `loop_wait`
 * later. It would be as late to take a dropped standby back, and until then no member could take over. So with fast failover the primary samples its
 * WAL senders between the cycles. This only wakes the cycle and names standbys: sync/ decides, and changes the `sync` key safely.
 */
import type { Member } from '../../cluster/keys/member.ts'
import { type ClusterSettings, requiresStandby, syncMode, wantedSync } from '../../cluster/settings/settings.ts'
import { isSynchronous, type Observation } from '../../ports/postgres-sql.ts'
import { addressesOf } from '../leadership/facts/known-members.ts'
import { isLeader } from '../lease/lease.ts'
import { askMembersToProbe } from '../progress/witness.ts'
import { mayBeStandbyOf } from '../sync/observe.ts'
import type { PeerLeaseContext } from './context.ts'

/** Three samples span 2.4 s. With the cycle's own two samples, a standby is dropped after a stall of 3.2 to 4.5 s. */
const SAMPLE_MS = 1200
const SAMPLES = 3
/** A standby that streams wakes this many cycles in a row. If none takes it, there is a lasting reason, such as its site. */
const OFFERS_MAX = 5

export class StandbyWatch {
  readonly #c: PeerLeaseContext
  /** The synchronous standbys that hold commits and receive no WAL, for no fault of this server. */
  hung: readonly string[] = []
  #isRunning = false

  constructor(context: PeerLeaseContext) {
    this.#c = context
  }

  /** Samples for as long as this member is the primary, in a synchronous mode with fast failover. */
  async run(): Promise<void> {
    const c = this.#c
    if (this.#isRunning) return
    this.#isRunning = true
    let [samples, offers]: [readonly Observation[], number] = [[], 0]
    try {
      for (; this.#isNeeded(); await c.clock.sleep(SAMPLE_MS, c.signal)) {
        const look = c.guard.hasExpired() ? null : await c.sql.observeNow(c.signal)
        samples = look?.kind === 'observed' ? [...samples, look.observation].slice(-SAMPLES) : []
        const { stuck, slow, isOffered } = judgeSenders(samples, this.#standbys(), c.memory.settings)
        offers = isOffered ? offers + 1 : 0
        const isNewlySlow = c.problems.report('standby_slow', slow.length > 0 ? { standbys: slow } : null, (text) =>
          c.log.warning(text),
        )
        if ((await this.#recordHung(stuck)) || isNewlySlow || (isOffered && offers <= OFFERS_MAX)) c.wake()
      }
    } finally {
      c.problems.report('standby_slow', null)
      this.hung = []
      this.#isRunning = false
    }
  }

  #isNeeded(): boolean {
    const { signal, postgres, memory } = this.#c
    const { settings } = memory
    const isOn = settings.peerLeaseMs !== null && syncMode(settings) !== 'off' && !settings.paused
    return isOn && !signal.aborted && isLeader(this.#c) && postgres.role === 'primary' && postgres.state === 'running'
  }

  #standbys(): readonly Member[] {
    const { name, memory } = this.#c
    return memory.store.lastLeaderView?.members.filter((member) => mayBeStandbyOf(name, member, memory.settings)) ?? []
  }

  /**
   * A standby is blamed only if it can connect to this server, or its agent is silent too. Otherwise this server's port may be blocked, and dropping
   * the standbys would leave no member that could replace it.
   * @returns whether a standby has been added
   */
  async #recordHung(stuck: readonly Member[]): Promise<boolean> {
    const known = this.hung.filter((name) => stuck.some((one) => one.name === name))
    const asked = addressesOf(stuck.filter(({ name }) => !known.includes(name)))
    const answers = asked.length > 0 ? await askMembersToProbe(this.#c, asked, 'leader') : []
    this.hung = [
      ...known,
      ...asked.filter((_, i) => answers[i] === 'passed' || answers[i] === 'pending').map(({ name }) => name),
    ]
    return this.hung.length > known.length
  }
}

/**
 * Commits are held if too few synchronous standbys have now the WAL of the oldest sample. Of those that lack it, the `stuck` ones have not moved.
 * None is `stuck` if commits would then wait for another standby that lacks that WAL too: the change would only empty the `sync` key.
 * `isOffered`: there are too few synchronous standbys, and another one streams.
 */
function judgeSenders(samples: readonly Observation[], standbys: readonly Member[], settings: ClusterSettings) {
  const wanted = wantedSync(settings)
  const [first, last] = [samples[0], samples.at(-1)]
  const senders = standbys.flatMap((member) => {
    const now = last?.walSenders.findLast((one) => one.applicationName.toLowerCase() === member.name.toLowerCase())
    const before = first?.walSenders.find(({ pid }) => pid === now?.pid)
    if (!first || now?.state !== 'streaming') return []
    const hasMoved = now.writeLsn !== before?.writeLsn || now.flushLsn !== before.flushLsn
    return [{ member, hasMoved, isListed: isSynchronous(now), isBehind: (now.flushLsn ?? 0) < first.primaryLsn }]
  })
  const listed = senders.filter(({ isListed }) => isListed)
  const behind = listed.filter(({ isBehind }) => isBehind)
  const doCommitsWait = samples.length === SAMPLES && last?.commitsWaitFor === 'standby'
  const holding = doCommitsWait && listed.length - behind.length < wanted ? behind : []
  const spares = senders.filter(({ isListed }) => !isListed)
  const wouldHelp =
    spares.length > 0
      ? spares.some(({ isBehind }) => !isBehind)
      : !requiresStandby(settings) || behind.length < listed.length
  return {
    stuck: holding.filter(({ hasMoved }) => wouldHelp && !hasMoved).map(({ member }) => member),
    slow: holding.filter(({ hasMoved }) => hasMoved).map(({ member }) => member.name),
    isOffered: listed.length < wanted && senders.some((one) => !one.isListed && (one.hasMoved || !one.isBehind)),
  }
}
