import { entryForSlot, hasSlotGap, type SlotRecord } from '../../cluster/keys/logical-slots.ts'
import { type ClusterView, leaderMember } from '../../cluster/keys/view.ts'
import type { Observation, SlotFact } from '../../ports/postgres-sql.ts'
import type { SlotSituation } from '../core/wanted-slots.ts'
import { isGapAcknowledged } from './gaps.ts'

/*
 * From version 17 on, PostgreSQL copies failover slots to the standbys. The leader keeps a record of each in the DCS (gaps.ts). PostgreSQL's
 * synchronization can lose a slot in two ways.
 *
 * - PostgreSQL does not synchronize to a former primary that still has its original slot of the same name. If that slot were dropped, the new copy
 *   would be usable only once the consumer advances. So the agent keeps the original slot and advances it.
 * - PostgreSQL drops every copy that the primary lacks. So the agent turns synchronization off until the new primary is known to have the slots.
 */

export interface FailoverSlotFacts {
  readonly situation: SlotSituation
  readonly observation: Observation
  /** Slots that this agent has seen recorded in the DCS. If the record of one is gone, the slot was dropped on purpose. */
  readonly recorded?: ReadonlySet<string>
}

/**
 * What a former primary does with its original slot. `only-copy`: it keeps the slot, which may be the last one, because the leader has no record of
 * it.
 */
export type OwnSlotFate = 'keep' | 'only-copy' | 'drop'

/**
 * Whether the slot was created on this server when it was the primary. Such a slot has `synced` false, and synchronization stays off while the agent
 * keeps it.
 */
export function isOwnFailoverSlot({ type, failover, synced }: SlotFact): boolean {
  return type === 'logical' && failover && !synced
}

/** The leader's member key, or `null` unless that key shows a server that has finished its promotion to primary. */
function primaryOf(view: ClusterView) {
  const data = leaderMember(view)?.data
  // Only a server in recovery publishes a replay position.
  return data?.role === 'primary' && data.replayLsn === null ? data : null
}

/**
 * The record of a slot, provided that the present primary has that slot in a usable state. That is so if the record is from that primary's timeline,
 * and does not say that the slot is missing or lost (`hasSlotGap`).
 */
export function usableOnPrimary(view: ClusterView, name: string): SlotRecord | null {
  const record = entryForSlot(view.status.logicalSlots, name)
  return record && !hasSlotGap(record) && record.timeline === primaryOf(view)?.timeline ? record : null
}

/** Decides whether a standby keeps a failover slot that was created on it when it was the primary. */
export function ownSlotFate(slot: SlotFact, facts: FailoverSlotFacts): OwnSlotFate {
  const { view, settings } = facts.situation
  const primary = primaryOf(view)
  if (slot.walStatus === 'lost') return 'drop'
  if (!primary) return 'keep'
  if (!entryForSlot(view.status.logicalSlots, slot.name)) {
    // A Patroni leader publishes no slot records, only slot positions. A position shows that it has the slot.
    if (entryForSlot(view.status.slots, slot.name) !== undefined) return 'drop'
    // The slot was given up if its record has been removed, or if the DBA has listed it in `acknowledged_slot_gaps`. That counts only under a leader
    // that publishes its slot states (`logicalSlots`).
    const wasGivenUp = facts.recorded?.has(slot.name) || isGapAcknowledged(settings, slot.name, null)
    return wasGivenUp && primary.logicalSlots !== null ? 'drop' : 'only-copy'
  }
  const record = usableOnPrimary(view, slot.name)
  if (!record) return 'keep'
  const isDifferentSlot = record.database !== slot.database || record.plugin !== slot.plugin
  return isDifferentSlot || blocksOtherSlotSync(facts) ? 'drop' : 'keep'
}

/**
 * Whether this standby's own failover slots should be dropped: they block PostgreSQL's synchronization of another slot, and the primary has them
 * all.
 */
function blocksOtherSlotSync({ situation: { view }, observation }: FailoverSlotFacts): boolean {
  const own = observation.slots.filter(isOwnFailoverSlot).map(({ name }) => name)
  const others = Object.keys(view.status.logicalSlots ?? {}).filter((name) => !own.includes(name))
  return (
    others.some((name) => usableOnPrimary(view, name)?.failover) && own.every((name) => usableOnPrimary(view, name))
  )
}

/**
 * Whether `sync_replication_slots` must be off. On a primary the setting has no effect, and is turned off so that it is off already after a
 * demotion.
 */
export function mustDisableSlotSync({ situation: { view }, observation }: FailoverSlotFacts): boolean {
  // A slot is unconfirmed if the DCS has a record of it, but nothing shows yet that the present primary has it.
  const isUnconfirmed = (name: string): boolean =>
    entryForSlot(view.status.logicalSlots, name) !== undefined && usableOnPrimary(view, name) === null
  // On a standby, synchronization is off while it has an original failover slot (not `synced`), or a copy of an unconfirmed one.
  return observation.slots.some(
    (slot) => slot.failover && (!observation.inRecovery || !slot.synced || isUnconfirmed(slot.name)),
  )
}
