/*
 * Before WAL fills the disk, the agent gives up slots that have `expendable: true` in `slots`. Their consumers then lose changes, which the leader
 * records in the DCS as a "gap" of the slot.
 */
import { entryForSlot, type SlotRecords } from '../../cluster/keys/logical-slots.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { isGapAcknowledged } from '../slots/gaps.ts'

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
