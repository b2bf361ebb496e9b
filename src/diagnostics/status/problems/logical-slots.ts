import { entryForSlot, hasSlotGap } from '../../../cluster/keys/logical-slots.ts'
import { memberNamed } from '../../../cluster/keys/view.ts'
import { type Found, found } from '../../../cluster/problems/table.ts'
import { type AnsweringMember, brokenSlotsPhrase, type ClusterFacts, hasProblem } from '../facts.ts'

/*
 * The problems of logical replication slots in `status`. Standbys keep copies of those slots, so that a consumer can go on after a failover. A
 * slot has a gap if the new primary had no usable copy, so that the consumer may miss changes.
 */

/** Reports a standby whose takeover would lose a logical slot, or whose copy of a slot can still close a slot gap. */
export function logicalSlotProblems({ name, report }: AnsweringMember, facts: ClusterFacts): readonly Found[] {
  if (report.inRecovery !== true || facts.settings.standbyCluster) return []
  const { view } = facts
  const shortfall = hasProblem(report, 'slot_not_ready') ? null : brokenSlotsPhrase(facts, name)
  const lastCopies = Object.keys(memberNamed(view, name)?.data.logicalSlots ?? {})
    .filter((slot) => hasSlotGap(entryForSlot(view.status.logicalSlots, slot)))
    .map((slot) => found('slot_copy_intact', { name, slot }))
  return [...(shortfall === null ? [] : [found('slot_missing', { shortfall })]), ...lastCopies]
}

/** Whether this slot has a slot gap. The leader reports such a gap with its remedy, so callers need not report that slot again. */
export function hasGap({ view }: ClusterFacts, slot: string): boolean {
  return entryForSlot(view.status.logicalSlots, slot)?.gap !== undefined
}
