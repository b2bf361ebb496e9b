import { isInterrupted, ofSlot, type SlotStates } from './keys/logical-slots.ts'
import { type ClusterView, leaderMember } from './keys/view.ts'
import type { ClusterSettings } from './settings/settings.ts'

/**
 * Nothing advances a logical slot in a standby cluster, so it would fill the disk. An unfinished swap may be rolled back,
 * and its consumers then go on where they were.
 */
export function givesUpLogicalSlots(settings: Pick<ClusterSettings, 'standbyCluster' | 'clusterSwap'>): boolean {
  return settings.standbyCluster !== null && settings.clusterSwap === null
}

/**
 * What deleting a replica's data would cost change data capture; `null`: nothing.
 * Copies on other replicas do not count: one command may delete them all, faster than their member keys say so.
 */
export function lastSlotsWords(
  { view, settings }: { readonly view: ClusterView; readonly settings: ClusterSettings },
  name: string,
  states: SlotStates | null,
): string | null {
  if (givesUpLogicalSlots(settings)) return null
  const slots = Object.keys(states ?? {}).filter((slot) => isLackedByPrimary(view, slot))
  if (slots.length === 0) return null
  return `${name} has logical slot${slots.length > 1 ? 's' : ''} ${slots.join(', ')}, which the primary lacks and only a switchover to ${name} saves`
}

function isLackedByPrimary(view: ClusterView, slot: string): boolean {
  const record = ofSlot(view.status.logicalSlots, slot)
  if (record) return isInterrupted(record)
  // Patroni keeps no records, and publishes positions.
  return (ofSlot(leaderMember(view)?.data.logicalSlots, slot) ?? ofSlot(view.status.slots, slot)) === undefined
}
