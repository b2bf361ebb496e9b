import { type SlotStates, slotShortfall } from '../../cluster/keys/logical-slots.ts'

export interface SlottedStandby {
  /** `null`: the member publishes no slots, because it runs Patroni or its agent has just started. */
  readonly slots: SlotStates | null
  readonly isSynchronous: boolean
}

/**
 * Compares two candidates for the synchronous standby by their copies of the logical slots. Only a synchronous standby is promoted, so it should be
 * one on which those slots survive. The result is negative if `a` is preferred.
 *
 * A standby needs verified copies to become synchronous, but any copies to stay so. Every restart of an agent makes its copies unverified for a
 * while, and that must not change the synchronous standby back and forth.
 */
export function compareBySlots(required: readonly string[], a: SlottedStandby, b: SlottedStandby): number {
  return Number(hasSlots(required, b)) - Number(hasSlots(required, a))
}

function hasSlots(required: readonly string[], { slots, isSynchronous }: SlottedStandby): boolean {
  const { missing, unverified } = slotShortfall(required, isSynchronous ? slots : (slots ?? {}))
  return missing.length === 0 && (isSynchronous || unverified.length === 0)
}
