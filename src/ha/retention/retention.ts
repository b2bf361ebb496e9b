import { slotName } from '../../cluster/connections/slot-name.ts'
import { streams } from '../../cluster/keys/member.ts'
import { isNostream } from '../../cluster/keys/tags.ts'
import { isObject } from '../../cluster/text/json.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { Cycle } from '../world.ts'

/**
 * Slots of members that are away are kept for `member_slots_ttl`, also across a change of leader: the names travel in
 * `status.retain_slots`.
 */
export function retainedSlots(
  c: Pick<Cycle, 'name' | 'view' | 'settings' | 'memory' | 'clock' | 'identity' | 'log'>,
  published: readonly string[],
): readonly string[] {
  const seen = new Map(c.memory.slotsSeen)
  const now = c.clock.now()
  const ttlMs = c.settings.memberSlotsTtlMs
  const ofMembers = new Set(c.view.members.filter(streams).map((member) => slotName(member.name)))
  if (!isNostream(c.identity().tags)) ofMembers.add(slotName(c.name))
  for (const name of published) {
    if (ofMembers.has(name) && !isPermanentPhysical(c, name)) seen.set(name, now)
  }
  for (const [name, at] of seen) {
    if (elapsedMs(at, now) < ttlMs) continue
    seen.delete(name)
    if (!ofMembers.has(name))
      c.log.info(`Replication slot '${name}' for absent cluster member is expired after ${ttlMs / 1000} sec.`)
  }
  c.memory.slotsSeen = seen
  return [...seen.keys()].sort()
}

function isPermanentPhysical(c: Pick<Cycle, 'settings'>, name: string): boolean {
  const slot = c.settings.permanentSlots[name]
  if (slot === undefined) return false
  return (
    !isObject(slot) || (slot['type'] ?? (slot['database'] && slot['plugin'] ? 'logical' : 'physical')) === 'physical'
  )
}

/** A new leader gives every retained slot its whole time again. */
export function restartRetention(c: Pick<Cycle, 'view' | 'memory' | 'clock'>): void {
  const now = c.clock.now()
  c.memory.slotsSeen = new Map(c.view.status.retainSlots.map((name) => [name, now]))
}
