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
 * Names the logical slots that would be lost with this replica's data, or returns `null` if there are none.
 * Copies on other replicas do not count, because one command may delete them all before their member keys show it.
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
  // Patroni keeps no slot records, but it publishes the positions of its slots.
  return (ofSlot(leaderMember(view)?.data.logicalSlots, slot) ?? ofSlot(view.status.slots, slot)) === undefined
}
