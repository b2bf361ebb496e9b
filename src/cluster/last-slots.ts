/**
 * After a failover, a replica may have the last copy of a logical slot that the new primary lacks. A reinitialization or a rebuild of that replica
 * would destroy the slot, so both check for such slots first.
 */
import { entryForSlot, hasSlotGap, type SlotStates } from './keys/logical-slots.ts'
import { type ClusterView, leaderMember } from './keys/view.ts'
import type { ClusterSettings } from './settings/settings.ts'

/**
 * Whether the cluster drops its logical slots. A standby cluster does, because nothing advances them there, and their WAL would fill the disk. The
 * exception is a swap, the planned exchange of roles with a standby cluster: it may still be rolled back, and the consumers then need their slots.
 */
export function givesUpLogicalSlots(settings: Pick<ClusterSettings, 'standbyCluster' | 'clusterSwap'>): boolean {
  return settings.standbyCluster !== null && settings.clusterSwap === null
}

/**
 * Names the logical slots that would be lost with this replica's data, or returns `null` if there are none.
 * Copies on other replicas do not count, because one command may reinitialize all replicas before their member keys show the loss.
 */
export function lastSlotCopiesText(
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
  const record = entryForSlot(view.status.logicalSlots, slot)
  if (record) return hasSlotGap(record)
  // Patroni keeps no slot records, but it publishes the positions of its slots.
  return (
    (entryForSlot(leaderMember(view)?.data.logicalSlots, slot) ?? entryForSlot(view.status.slots, slot)) === undefined
  )
}
