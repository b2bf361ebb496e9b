/**
 * A read of the DCS can fail, follow a long gap, or show keys that were wiped or restored. One view does not reveal
 * that, but a comparison with the earlier ones can. So the cycle and the long actions load their view here, which
 * updates the agent's lease, its settings and `memory.store`.
 */
import { type ClusterView, isLocked, leaderMember, lockOwner, memberNamed } from '../cluster/keys/view.ts'
import { memberAddress } from '../cluster/reports/member-rows.ts'
import { adjustedTiming, clusterSettings, type Timing } from '../cluster/settings/settings.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { LONG_AGO } from '../cluster/time.ts'
import type { PeerStatus } from '../ports/peers.ts'
import {
  mayHaveMissedLeader,
  NO_TRUST,
  trustAfterAnswers,
  trustAfterFailedRead,
  trustAfterRead,
} from './leadership/facts/dcs-trust.ts'
import { restartRaceWaits } from './leadership/facts/free-lock.ts'
import { endConsentAfterOutage, hasGivenFailsafeConsent, withFailsafeLeader } from './lease/failsafe.ts'
import { forgetLease } from './lease/lease.ts'
import type { LastRead, Memory } from './memory.ts'
import { beginDcsDistrust, hasLostKeys, NO_DISTRUST } from './retention/doubtful-read.ts'
import { type Cycle, type Ha, journalSeen, type OneCycle, withDcsBudget } from './world.ts'

export function initialLastRead(dynamicConfig: JsonObject, timing: Timing): LastRead {
  const nothing = { view: null, lastSeen: 0, lastLeaderView: null, owner: undefined, isResumed: false }
  return { ...nothing, dynamicConfig, timing, trust: NO_TRUST, distrust: NO_DISTRUST }
}

type Known = Pick<Memory, 'store'>

/** What a read of the DCS needs. */
export type StoreReader = Pick<Ha, 'memory' | 'dcs' | 'clock' | 'name' | 'journal' | 'minimumTiming'>

function change(memory: Known, changes: Partial<LastRead>): void {
  memory.store = { ...memory.store, ...changes }
}

/** Drops the last view, which is outdated because this member has just changed the DCS. */
export function forgetView(memory: Known): void {
  change(memory, { view: null })
}

/** Forgets the timelines and the leader that this agent has seen, because they were those of another database. */
export function forgetTimelinesAndLeader(memory: Known): void {
  change(memory, { lastLeaderView: null, trust: NO_TRUST })
}

/** After the DCS has lost keys, no replication slot is dropped for `ttl` (retention/doubtful-read.ts). */
export function recordLostKeys({ memory, clock }: Pick<Ha, 'memory' | 'clock'>): void {
  change(memory, { distrust: beginDcsDistrust(memory.store, clock.now(), memory.settings.ttlMs) })
}

/**
 * Remembers the members' timelines, which can show that the DCS was restored. The timelines of a standby cluster are those of its source, and
 * say nothing about the DCS.
 */
export function recordMemberTimelines(memory: Known & Pick<Memory, 'settings'>, answers: readonly PeerStatus[]): void {
  if (!memory.settings.standbyCluster) change(memory, { trust: trustAfterAnswers(memory.store.trust, answers) })
}

/** Returns whether a pause has ended since the last call. */
export function consumeResumeFlag(memory: Known): boolean {
  const { isResumed } = memory.store
  if (isResumed) change(memory, { isResumed: false })
  return isResumed
}

/**
 * Reads the cluster from the DCS, and updates the agent's memory from it.
 * @returns `null` if the DCS did not answer
 */
export async function loadView(ha: StoreReader, signal: AbortSignal): Promise<ClusterView | null> {
  const { memory, dcs, clock, name } = ha
  const outcome = await withDcsBudget({ ...ha, signal }, (budget) => dcs.load(budget))
  if (outcome.kind !== 'done') {
    change(memory, { view: null, trust: trustAfterFailedRead(memory.store.trust) })
    journalSeen(ha, 'store unreachable', { reason: outcome.reason })
    return null
  }
  const read = outcome.value
  const before = memory.store
  if (before.lastLeaderView && hasLostKeys(read, before.lastLeaderView, name)) recordLostKeys(ha)
  endConsentAfterOutage(ha, read)
  // A member that has given failsafe consent treats that primary as the leader, even if its key has expired.
  const view = hasGivenFailsafeConsent(ha) ? withFailsafeLeader(memory, read) : read
  const owner = lockOwner(view)
  change(memory, {
    view: read,
    lastSeen: Math.floor(clock.wallMs() / 1000),
    lastLeaderView: isLocked(read) ? withLeaderAddress(read, before.lastLeaderView) : (before.lastLeaderView ?? read),
    owner,
    trust: trustAfterRead(before.trust, read, clock.now(), memory.settings.ttlMs, name),
  })
  // After `ttl` without a read, another member may have won and lost the lock unseen, so the waits of an election begin anew. The time says when this
  // member returned to the DCS; the agent's very first read does not count as a return.
  if (mayHaveMissedLeader(before.trust, clock.now(), memory.settings.ttlMs))
    restartRaceWaits(memory, before.lastLeaderView ? clock.now() : LONG_AGO)
  if (owner !== name) forgetLease(memory)
  if (before.owner !== undefined && owner !== before.owner)
    journalSeen(ha, 'leader', {
      from: before.owner,
      to: owner,
      ttlMs: memory.settings.ttlMs,
      ...(isShutDown(view, before.lastLeaderView, before.owner) ? { wasShutDown: true } : {}),
    })
  const wasPaused = memory.settings.paused
  learnSettings(ha, view)
  // The first read cannot tell when a pause began or ended.
  if (before.owner !== undefined && memory.settings.paused !== wasPaused)
    journalSeen(ha, 'pause', { isPaused: !wasPaused })
  return view
}

/**
 * Whether this leader has published its own shutdown checkpoint. A leader that was not promoted yet does not count: the shutdown position in
 * its `status` is that of the previous primary.
 */
function isShutDown({ status }: ClusterView, earlier: ClusterView | null, leader: string | null): boolean {
  const role = earlier && memberNamed(earlier, leader)?.data.role
  return (
    status.shutdownLsn !== undefined && status.leader?.name === leader && (role === 'primary' || role === 'demoted')
  )
}

/**
 * If the leader's member key has lost its address, the member key from the previous view is kept. The agent needs the address to ask the leader's
 * server when the lock expires.
 */
function withLeaderAddress(read: ClusterView, before: ClusterView | null): ClusterView {
  const leader = leaderMember(read)
  if (!leader || !before || memberAddress(leader).host !== null) return read
  const known = memberNamed(before, leader.name)
  if (!known || memberAddress(known).host === null) return read
  return { ...read, members: read.members.map((member) => (member === leader ? known : member)) }
}

/**
 * Applies a changed dynamic configuration to the agent's settings and to the timing of the DCS client. The last valid document stays in force when
 * the key is missing or malformed, because the DCS may have been wiped.
 */
function learnSettings(c: Pick<Ha, 'memory' | 'minimumTiming' | 'dcs'>, { config }: ClusterView): void {
  const { memory, minimumTiming, dcs } = c
  const before = memory.store
  if (!config?.valid || config.document === before.dynamicConfig) return
  const { timing } = adjustedTiming(config.document, minimumTiming, before.timing)
  if (JSON.stringify(timing) !== JSON.stringify(before.timing)) {
    dcs.configure({
      ttlMs: timing.ttl * 1000,
      loopWaitMs: timing.loopWait * 1000,
      retryTimeoutMs: timing.retryTimeout * 1000,
    })
  }
  const wasPaused = memory.settings.paused
  memory.settings = clusterSettings(config.document, timing, memory.settings)
  const isResumed = before.isResumed || (wasPaused && !memory.settings.paused)
  change(memory, { dynamicConfig: config.document, timing, isResumed })
}

/** Reads the view again in the middle of a cycle. If the DCS does not answer, the old view stays and the result is `false`. */
export async function reloadView(c: StoreReader & Pick<Cycle, 'view' | 'signal'>): Promise<boolean> {
  const view = await loadView(c, c.signal)
  if (!view) return false
  c.view = view
  return true
}

/** A cycle's scope with a fresh view, for work that runs beside the loop. `null`: the DCS does not answer. */
export async function freshCycle<H extends StoreReader>(ha: H, signal: AbortSignal): Promise<(H & OneCycle) | null> {
  const view = await loadView(ha, signal)
  return view ? newCycle(ha, view, signal) : null
}

export function newCycle<H extends Pick<Ha, 'memory'>>(ha: H, view: ClusterView, signal: AbortSignal): H & OneCycle {
  return { ...ha, view, settings: ha.memory.settings, signal, storeFailed: false }
}
