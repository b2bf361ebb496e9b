/**
 * After a failover, a logical slot may be missing or recreated, and its consumer would skip changes without an error. So the leader keeps a record of
 * each permanent or failover slot in the DCS, and compares it with the slots that its server has.
 *
 * A gap in a record says that the consumer's stream of changes is broken; `CAUSES` lists the reasons. It is reported until the DBA accepts it in
 * `acknowledged_slot_gaps`. With the cause `ahead`, the slot is intact, but its consumer has received changes that the promoted server never had.
 * `hasSlotGap` is true for all other causes. A record is `presumed` if the last primary may have had the slot without recording it.
 */

import {
  entryForSlot,
  type GapCause,
  hasSlotGap,
  isUpgradeSlot,
  type SlotRecord,
  type SlotRecords,
  type SlotStates,
} from '../../cluster/keys/logical-slots.ts'
import { givesUpLogicalSlots } from '../../cluster/last-slots.ts'
import { isOfPermanentSlot, isSameDefinition, isStillWanted } from '../../cluster/removed-slots.ts'
import type { Observed } from '../../cluster/reports/member-problem.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { type Lsn, printLsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import type { Observation, SlotFact } from '../../ports/postgres-sql.ts'
import { isIgnored } from '../core/wanted-slots.ts'

export interface GapFacts {
  /** The name of this member. */
  readonly name: string
  /** The slot records in the DCS. */
  readonly known: SlotRecords
  readonly settings: Pick<
    ClusterSettings,
    'permanentSlots' | 'hasUnreadableSlots' | 'acknowledgedSlotGaps' | 'standbyCluster' | 'clusterSwap' | 'ignoreSlots'
  >
  readonly seen: Pick<Observation, 'inRecovery' | 'timeline' | 'primaryLsn' | 'replayedLsn' | 'slots'>
  /** The slots that this server had when it last was a standby; `null`: not known. */
  readonly beforePromotion: SlotStates | null
  /** Configured slots that were dropped and created again between two cycles. */
  readonly recreated?: readonly string[]
}

/** Computes the slot records that the leader publishes now. They change only on a primary, or when the cluster becomes a standby cluster. */
export function slotRecords(facts: GapFacts): SlotRecords {
  const { known, seen, settings } = facts
  if (givesUpLogicalSlots(settings)) return afterDemotion(facts)
  if (seen.inRecovery) return known
  const logical = new Map(seen.slots.filter(({ type }) => type === 'logical').map((slot) => [slot.name, slot]))
  const names = [...new Set([...Object.keys(known), ...logical.keys()])].sort()
  return Object.fromEntries(
    names.flatMap((name) => {
      const slot = logical.get(name)
      const before = entryForSlot(known, name)
      // A recorded failover slot keeps its record if the slot is gone or has a gap. So does a slot that the agent has dropped as `unmanaged`, until
      // the DBA accepts that gap. The slots of a logical upgrade get no record.
      const wasFailover = before?.failover === true && (!slot || before.gap !== undefined)
      // A permanent slot that has lost its entry keeps its record while it exists, so that the standbys keep their copies.
      const outlivesEntry =
        before &&
        isOfPermanentSlot(before) &&
        slot &&
        isSameDefinition(before, slot) &&
        !isIgnored(slot, settings.ignoreSlots)
      const needsRecord =
        slot?.failover ||
        wasFailover ||
        outlivesEntry ||
        isConfiguredSlot(settings, name) ||
        before?.gap?.cause === 'unmanaged'
      if (!needsRecord || isUpgradeSlot(name)) return []
      const isGapAccepted = before?.gap !== undefined && isGapAcknowledged(settings, name, before.lsn)
      if (isGapAccepted && before.gap?.cause === 'unmanaged' && !isConfiguredSlot(settings, name)) return []
      // An accepted gap is forgotten with its record, and the slot is then recorded like a new one.
      const record = nextRecord(name, isGapAccepted ? undefined : before, slot, facts)
      return record && !(record.gap && isGapAcknowledged(settings, name, record.lsn)) ? [[name, record] as const] : []
    }),
  )
}

/**
 * Opens a gap for each slot when this cluster becomes a standby cluster. The new primary cluster creates its slots anew and knows nothing of
 * these, so only this cluster can report the gap.
 */
function afterDemotion({ known, seen, settings }: GapFacts): SlotRecords {
  const gap = { cause: 'demoted', at: seen.inRecovery ? seen.replayedLsn : seen.primaryLsn } as const
  return Object.fromEntries(
    Object.entries(known).flatMap(([name, before]) => {
      // The gap opens only once this server's own slot has been dropped.
      const stillExists = seen.slots.some((slot) => slot.name === name && slot.type === 'logical' && !slot.synced)
      const record = stillExists || hasSlotGap(before) ? before : { ...before, gap }
      return record.gap && isGapAcknowledged(settings, name, record.lsn) ? [] : [[name, record] as const]
    }),
  )
}

/** Whether `slots` in the configuration names this slot. If that section is malformed, every slot counts as named. */
export function isConfiguredSlot(settings: GapFacts['settings'], name: string): boolean {
  return settings.hasUnreadableSlots || entryForSlot(settings.permanentSlots, name) !== undefined
}

/** Whether `acknowledged_slot_gaps` has this slot with an LSN at or after `position`. With `null`, any entry for the slot counts. */
export function isGapAcknowledged(
  { acknowledgedSlotGaps }: Pick<ClusterSettings, 'acknowledgedSlotGaps'>,
  name: string,
  position: Lsn | null,
): boolean {
  const accepted = entryForSlot(acknowledgedSlotGaps, name)
  return accepted !== undefined && accepted >= (position ?? ZERO_LSN)
}

/**
 * The new record of one slot, from its record in the DCS (`before`) and the slot that this primary has; `null`: no record. The cases are, in order:
 * 1. The slot was replaced, is gone, or was recreated without a promotion: `removed`, `dropped`, `missing`, or no record if its consumer may
 *    have dropped it.
 * 2. PostgreSQL has invalidated the slot: `lost`.
 * 3. The slot is new, or there was no promotion since the record: the record follows the slot, unless it has a gap.
 * 4. This server was promoted since the record: `missing` if the slot was recreated, `ahead` if its consumer is past the fork, or else no gap.
 */
function nextRecord(
  name: string,
  before: SlotRecord | undefined,
  slot: SlotFact | undefined,
  facts: GapFacts,
): SlotRecord | null {
  const { timeline, primaryLsn, replayedLsn } = facts.seen
  const wasPromotedSince = before !== undefined && before.timeline !== timeline
  // A promoted server still reports where its timeline began as the end of its replay.
  const fork = wasPromotedSince && replayedLsn > 0 ? replayedLsn : primaryLsn
  // A record keeps its first gap, unless that is only `ahead`.
  const withGap = (record: SlotRecord, cause: GapCause): SlotRecord =>
    hasSlotGap(record) ? { ...record, timeline } : { ...record, timeline, gap: { cause, at: fork } }
  if (before && slot && !isSameDefinition(before, slot) && isStillWanted(name, before, facts.settings))
    return withGap(before, 'removed')
  const hasVanished = before !== undefined && !wasPromotedSince && (!slot || facts.recreated?.includes(name) === true)
  if (hasVanished && isStillWanted(name, before, facts.settings)) return withGap(before, 'dropped')
  // A failover slot that disappears without a promotion opens no gap, because it belongs to its consumer, which may drop it.
  if (!slot) return before && (wasPromotedSince || before.gap) ? withGap(before, 'missing') : null
  // A copy that PostgreSQL has synchronized from a former primary keeps the recorded origin.
  const origin = slot.failover && !slot.synced ? facts.name : before?.origin
  const current: SlotRecord = {
    lsn: slot.confirmedFlushLsn ?? before?.lsn ?? ZERO_LSN,
    timeline,
    database: slot.database ?? '',
    plugin: slot.plugin ?? '',
    failover: slot.failover,
    ...(origin === undefined ? {} : { origin }),
  }
  if (slot.walStatus === 'lost') return withGap(before?.gap ? before : current, 'lost')
  // A slot without a position is still being created.
  if (!before) return slot.confirmedFlushLsn === null ? null : current
  if (!wasPromotedSince) return before.gap ? before : current
  if (!continuesStream(slot, before, fork, facts.beforePromotion)) return withGap(before, 'missing')
  if (before.gap?.cause === 'ahead') return { ...before, timeline }
  return before.lsn > fork && !before.presumed ? withGap(before, 'ahead') : current
}

/**
 * Whether a slot on a promoted server continues the recorded stream of changes. It does not if a consumer has recreated a missing slot, because the
 * new slot begins after the gap. The first of these cases decides:
 * 1. The server already had the slot as a standby: yes.
 * 2. The slot has no position, because it is still being created: no.
 * 3. The record has a gap: yes, if the slot's position is not past that gap.
 * 4. Otherwise yes, unless the standby is known to have lacked the slot, the slot is no synchronized copy, and its position is past the fork.
 */
function continuesStream(slot: SlotFact, before: SlotRecord, fork: Lsn, slotsAsStandby: SlotStates | null): boolean {
  if (slotsAsStandby !== null && entryForSlot(slotsAsStandby, slot.name) !== undefined) return true
  const position = slot.confirmedFlushLsn
  if (position === null) return false
  if (before.gap && hasSlotGap(before)) return position <= before.gap.at
  return slotsAsStandby === null || slot.synced || position <= fork
}

/** The member's problem about slot gaps, which names the first one; `null`: there is no gap. */
export function gapProblem(records: SlotRecords): Observed<'slot_gap'> | null {
  const gaps = Object.entries(records).flatMap(([name, { gap, lsn, presumed, plugin }]) =>
    gap ? [{ name, lsn, presumed, plugin, ...gap }] : [],
  )
  const [first] = gaps
  if (!first) return null
  const { name: slot, cause, lsn, presumed, plugin } = first
  const isPhysical = cause === 'expendable' && plugin === ''
  return { slot, position: printLsn(lsn), cause, isPhysical, isPresumed: Boolean(presumed), count: gaps.length }
}

/*
 * Before WAL fills the disk, the agent gives up slots that have `expendable: true` in `slots`. Their consumers then lose changes, which the leader
 * records in the DCS as a "gap" of the slot.
 */

/** The slots that the guard of the WAL disk (`WalKeeper`) gives up. The slot management (`ServerSlots`) records them in the DCS. */
export interface GivenUpSlots {
  /** Expendable slots that a primary is about to give up. Invariant: none is touched before the DCS has its gap, so no crash can hide the loss. */
  readonly slotsToGiveUp: readonly string[]
  /** The slot that keeps the disk from being freed, once it retains as much WAL as there is room left. */
  readonly crowdingSlot: string | null
  /** Logical slots that were dropped here to free disk space, each with the server's LSN at the time of the drop. */
  readonly dropped: ReadonlyMap<string, Lsn>
}

/**
 * Returns the DCS slot records with a gap for each slot that is about to be given up, unless the user has already acknowledged that loss. The gap is
 * removed again if a logical slot was not dropped after all, and still retains the WAL from before the gap.
 */
export function withGapsOfGivenUpSlots(
  records: SlotRecords,
  { slotsToGiveUp, dropped }: GivenUpSlots,
  settings: Pick<ClusterSettings, 'acknowledgedSlotGaps'>,
  seen: Pick<Observation, 'inRecovery' | 'slots' | 'timeline' | 'primaryLsn'>,
): SlotRecords {
  if (seen.inRecovery) return records
  const changed = new Map(Object.entries(records))
  for (const { name, type, database, plugin, failover, restartLsn, confirmedFlushLsn } of seen.slots) {
    const lsn = confirmedFlushLsn ?? restartLsn
    if (lsn === null || restartLsn === null) continue
    const { gap, ...before } = entryForSlot(records, name) ?? {}
    const record = { ...before, lsn, timeline: seen.timeline, database: database ?? '', plugin: plugin ?? '', failover }
    // The observation may still show a slot that has been dropped since. Such a slot was not spared.
    const isSpared = type === 'logical' && restartLsn >= (dropped.get(name) ?? 0)
    if (slotsToGiveUp.includes(name)) {
      if (!gap && !isGapAcknowledged(settings, name, lsn))
        changed.set(name, { ...record, gap: { cause: 'expendable', at: seen.primaryLsn } })
    } else if (gap?.cause === 'expendable' && isSpared && restartLsn < gap.at) changed.set(name, record)
  }
  return Object.fromEntries(changed)
}
