import { type SlotStates, slotShortfall } from '../../cluster/keys/logical-slots.ts'

export interface SlottedStandby {
  /** `null`: it does not say, as Patroni, or as an agent that has just started. */
  readonly slots: SlotStates | null
  readonly isSynchronous: boolean
}

/**
 * Negative if `a` goes first for its logical slots: only a synchronous standby is promoted.
 * Taking a place needs verified copies, and keeping it only copies. Every restart of an agent makes its copies unverified for
 * a while, and must not move the place back and forth.
 */
export function compareBySlots(required: readonly string[], a: SlottedStandby, b: SlottedStandby): number {
  return Number(hasSlots(required, b)) - Number(hasSlots(required, a))
}

function hasSlots(required: readonly string[], { slots, isSynchronous }: SlottedStandby): boolean {
  const { missing, unverified } = slotShortfall(required, isSynchronous ? slots : (slots ?? {}))
  return missing.length === 0 && (isSynchronous || unverified.length === 0)
}
