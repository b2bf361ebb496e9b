/**
 * An absent member has no key in the DCS, but can return without a new copy only if its slot has kept the WAL. So that slot stays for
 * `member_slots_ttl`. `status.retain_slots` says which slots those are, and outlives the leader and its agent. Only the times at which the slots
 * were last seen are kept in this agent's memory.
 */
import { slotName } from '../../cluster/connections/slot-name.ts'
import { mayStream } from '../../cluster/keys/member.ts'
import { isNostream } from '../../cluster/keys/tags.ts'
import { isObject } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Cycle } from '../world.ts'
import { retainedBeforeDistrust } from './doubtful-read.ts'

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
