/**
 * Keeps this server's replication slots as the DCS describes them, and decides how long those of absent members stay. A
 * standby needs the slots too, so that the other members and the logical consumers lose no WAL when it is promoted.
 */
import { slotName } from '../../cluster/connections/slot-name.ts'
import { isStarting } from '../../cluster/instance.ts'
import { mayStream } from '../../cluster/keys/member.ts'
import { isNostream } from '../../cluster/keys/tags.ts'
import { type ClusterView, leaderMember } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { isObject } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { isFailsafeActive, isInForce } from '../lease/failsafe.ts'
import { isPrimary, type ServerScope } from '../local-server.ts'
import { type CycleResult, result } from '../messages.ts'
import type { Cycle, Ha } from '../world.ts'
import { keepsEverySlot, retainedBeforeDistrust } from './doubtful-read.ts'

/**
 * Creates, advances and drops this server's slots. None is dropped while the DCS has no leader, or its keys are not trusted.
 * @returns the logical slots that this server lacks
 */
export function syncSlots(
  c: Pick<Cycle, 'view' | 'settings' | 'memory' | 'signal' | 'slots'>,
): Promise<readonly string[]> {
  return c.slots.sync(c.view, c.settings, c.signal, keepsEverySlot(c.memory.store, c.view))
}

/** @param missing the logical slots that this server lacks */
export async function copyMissingSlots(
  c: ServerScope & Pick<Cycle, 'view' | 'settings' | 'actions' | 'clock' | 'log' | 'slots'>,
  missing: readonly string[],
): Promise<CycleResult | null> {
  const { actions, settings, slots } = c
  // Copying a slot restarts the server. A member that may lack WAL first has to stream: it may be the leader's only
  // synchronous standby, and once the leader is lost, it can no longer prove that it has caught up.
  if (settings.paused || actions.running || c.memory.wal.incomplete !== null) return null
  const leader = leaderMember(c.view)
  if (missing.length === 0 || !leader || isFailsafeActive(c) || (await isPrimary(c))) return null
  const begun = actions.begin(longAction('copy_logical_slots'), (signal) => slots.copyLogical(missing, leader, signal))
  return begun.kind === 'begun' ? result('copying-slots', missing) : null
}

/**
 * Advances the slots during a DCS outage, so that no WAL piles up behind them. That is done only in failsafe mode,
 * because otherwise the leader is unknown. Missing slots are not copied meanwhile.
 */
export async function syncSlotsWithoutStore(
  c: Pick<Cycle, 'settings' | 'memory' | 'clock' | 'signal' | 'actions' | 'postgres' | 'slots'>,
): Promise<void> {
  const { actions, memory, settings, postgres } = c
  const lastViewWithLeader = memory.store.lastLeaderView
  if (!settings.failsafeMode || !lastViewWithLeader) return
  if (actions.running !== null || isStarting(postgres.state) || !postgres.isAlive()) return
  await syncSlots({ ...c, view: withFailsafePositions(c, lastViewWithLeader) })
}

/** The cluster as it was last read, updated with the leader and the positions from failsafe requests and their answers. */
function withFailsafePositions(ha: Pick<Ha, 'memory' | 'clock'>, view: ClusterView): ClusterView {
  const [{ given }, { received }] = [ha.memory.consent, ha.memory.failsafe]
  const consent = isInForce(ha, received) ? received : given
  if (!isInForce(ha, consent)) return view
  // A leader reports positions by slot name, and the members report theirs by member name.
  const reported = Object.fromEntries(Object.entries(consent.slots).map(([name, lsn]) => [slotName(name), lsn]))
  return {
    ...view,
    leader: given ? { name: given.name, version: null, session: null } : view.leader,
    status: { ...view.status, slots: reported },
  }
}

/*
 * An absent member has no key in the DCS, but can return without a new copy only if its slot has kept the WAL. So that slot stays for
 * `member_slots_ttl`. `status.retain_slots` says which slots those are, and outlives the leader and its agent. Only the times at which the slots
 * were last seen are kept in this agent's memory.
 */

/** The slots for `status.retain_slots`. The call also updates when each was last seen. `existing` names the slots that the server has. */
export function retainedSlots(
  c: Pick<Cycle, 'name' | 'view' | 'settings' | 'memory' | 'clock' | 'identity' | 'log'>,
  existing: readonly string[],
): readonly string[] {
  const { view, memory } = c
  const now = c.clock.now()
  const ttlMs = c.settings.memberSlotsTtlMs
  const own = isNostream(c.identity().tags) ? [] : [c.name]
  const present = [...own, ...view.members.filter(mayStream).map(({ name }) => name)].map((name) => slotName(name))
  const slotsInUse = present.filter((name) => existing.includes(name) && !isPermanentPhysical(c, name))
  const asOfNow = (names: readonly string[]): [string, Instant][] => names.map((name) => [name, now])
  // After a read of the DCS that may be outdated, the slots that were listed before it are retained too.
  const listed = [...view.status.retainSlots, ...retainedBeforeDistrust(memory.store)]
  // Later entries win: a slot in use counts as seen now, and a listed slot only if this agent has no time for it yet.
  const lastSeen = [...new Map([...asOfNow(listed), ...memory.slotsSeen, ...asOfNow(slotsInUse)])]
  const retained = lastSeen.filter(([, at]) => elapsedMs(at, now) < ttlMs).map(([name]) => name)
  // The time of an expired slot is kept while the DCS lists that slot. Otherwise its retention would begin anew after a failed write.
  memory.slotsSeen = new Map(lastSeen.filter(([name]) => retained.includes(name) || listed.includes(name)))
  for (const [name] of lastSeen)
    if (!memory.slotsSeen.has(name) && !present.includes(name))
      c.log.info(`Slot '${name}' is no longer kept: its member has been absent for member_slots_ttl, ${ttlMs / 1000} s`)
  return retained.sort()
}

/** Whether the setting `slots` has a physical slot of this name. Such a slot stays anyway, and needs no retention. */
function isPermanentPhysical(c: Pick<Cycle, 'settings'>, name: string): boolean {
  const slot = c.settings.permanentSlots[name]
  if (slot === undefined) return false
  return (
    !isObject(slot) || (slot['type'] ?? (slot['database'] && slot['plugin'] ? 'logical' : 'physical')) === 'physical'
  )
}

/** A new leader retains every slot for the whole `member_slots_ttl` again. */
export function restartRetention(c: Pick<Cycle, 'view' | 'memory' | 'clock'>): void {
  const now = c.clock.now()
  c.memory.slotsSeen = new Map(c.view.status.retainSlots.map((name) => [name, now]))
}
