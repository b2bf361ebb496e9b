import { type ClusterSettings, clusterSettings, DEFAULT_TIMING } from '../cluster/settings/settings.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { mergePatch, sameDocument } from './merge.ts'
import { withStoredState } from './stored-state.ts'

const WITHOUT_SLOTS = {
  slots: null,
  permanent_slots: null,
  permanent_replication_slots: null,
  ignore_slots: null,
  acknowledged_slot_gaps: null,
}

/**
 * Whether an edit of the dynamic configuration changes nothing but slots. A slot that such an edit removes is dropped at
 * once, as a full disk demands. Any other edit may be a wrong file or an old copy, so its slots get a grace period.
 * The agents judge by the documents, because patronictl writes to the DCS directly.
 */
export function changesOnlySlots(before: JsonObject, after: JsonObject): boolean {
  return sameDocument(mergePatch(before, WITHOUT_SLOTS), mergePatch(withStoredState(before, after), WITHOUT_SLOTS))
}

/** The entries of `slots` that an edit removes. */
export function removedSlotEntries(before: JsonObject, after: JsonObject): readonly string[] {
  const { permanentSlots, hasUnreadableSlots } = clusterSettings(after, DEFAULT_TIMING)
  const earlier = Object.keys(clusterSettings(before, DEFAULT_TIMING).permanentSlots)
  return hasUnreadableSlots ? [] : earlier.filter((name) => !Object.hasOwn(permanentSlots, name))
}

/** How long a slot without an entry may stay unused before it is dropped: as long as the slot of an absent member may retain WAL. */
export function unusedLimitMs({ memberSlotsTtlMs, ttlMs }: ClusterSettings): number {
  return Math.max(memberSlotsTtlMs, ttlMs)
}
