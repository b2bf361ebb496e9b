import { entryForSlot, type SlotRecords, type UnrecordedSlots } from '../../cluster/keys/logical-slots.ts'
import { type ClusterSettings, clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { type Lsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import { sameDocument } from '../../config/merge.ts'
import { changesOnlySlots, removedSlotEntries, unusedLimitMs } from '../../config/slot-edit.ts'
import type { Observation, SlotFact } from '../../ports/postgres-sql.ts'
import { isIgnored, type SlotSituation } from '../core/wanted-slots.ts'
import { isGapAcknowledged } from './gaps.ts'

interface LastUse {
  readonly position: Lsn
  readonly at: Instant
}

/**
 * Tracks "unmanaged" slots: logical slots that consumers created on the primary, and that are not in the configuration's `slots`. Dropping one
 * costs its consumer changes, so it expires only if its WAL crowds the disk or the user has removed its entry, and only after `unusedLimitMs` without
 * use: a consumer that takes its first snapshot, or polls with SQL, is hardly ever seen connected.
 * Invariant: the primary drops such a slot only after the DCS has its gap, the record that its consumer has lost changes, so no crash in between can
 * hide the loss.
 */
export class UnmanagedSlots {
  readonly #lastUses = new Map<string, LastUse>()
  /** The dynamic configuration of the last cycle. */
  #document: JsonObject | null = null
  /** Slots whose entries a user has removed on purpose, which get no grace period. */
  readonly removed = new Set<string>()
  /** Physical slots that have lost their entry in what may be a slip, each with the time of its last use since then. */
  readonly spared = new Map<string, Instant>()
  #expired: readonly string[] = []
  #isPrimary = true

  get expired(): readonly string[] {
    return this.#expired
  }

  /** After a demotion, the unmanaged slots that this server had as a primary. Each is listed until the new primary has recorded its gap. */
  get leftBehind(): UnrecordedSlots {
    return this.#isPrimary
      ? {}
      : Object.fromEntries([...this.#lastUses].map(([name, { position }]) => [name, position]))
  }

  /** Updates `removed` and `spared`, from the change of the dynamic configuration since the last cycle. */
  trackEdit({ view, settings }: SlotSituation, seen: Observation): void {
    const before = this.#document
    if (view.config?.valid) this.#document = view.config.document
    if (before && this.#document && !sameDocument(before, this.#document)) this.#noteEdit(before, this.#document, seen)
    for (const name of this.removed) if (!seen.slots.some((slot) => slot.name === name)) this.removed.delete(name)
    for (const [name, usedAt] of this.spared)
      if (seen.slots.some((slot) => slot.name === name && slot.active)) this.spared.set(name, seen.at)
      else if (elapsedMs(usedAt, seen.at) >= unusedLimitMs(settings)) this.spared.delete(name)
  }

  #noteEdit(before: JsonObject, after: JsonObject, seen: Observation): void {
    const [old, next] = [clusterSettings(before, DEFAULT_TIMING), clusterSettings(after, DEFAULT_TIMING)]
    const entries = removedSlotEntries(before, after)
    const isDeliberate = changesOnlySlots(before, after)
    for (const slot of seen.slots) {
      const { name, type } = slot
      const losesEntry = entries.includes(name)
      if (Object.hasOwn(next.permanentSlots, name) || isIgnored(slot, next.ignoreSlots)) {
        this.removed.delete(name)
        this.spared.delete(name)
      } else if (isDeliberate) {
        if (losesEntry) this.removed.add(name)
      } else if (type === 'physical' && (losesEntry || isIgnored(slot, old.ignoreSlots))) this.spared.set(name, seen.at)
    }
  }

  /**
   * Updates the time of each slot's last use, and finds the expired ones. A slot counts as used if it is active or has advanced.
   * @param kept the unmanaged slots that the plan of this cycle has left alone
   */
  trackUse(
    kept: readonly string[],
    crowding: string | null,
    { view, settings }: SlotSituation,
    seen: Observation,
  ): void {
    this.#isPrimary = !seen.inRecovery
    const isAbandoned = (name: string): boolean =>
      elapsedMs(this.#lastUses.get(name)?.at ?? seen.at, seen.at) >= unusedLimitMs(settings)
    // In a pause the plan names no slot. A consumer that stops for the maintenance gets its time anew, but one that was gone before does not.
    const tracked = seen.slots.filter(
      ({ name }) => kept.includes(name) || (settings.paused && this.#isPrimary && isAbandoned(name)),
    )
    // A primary forgets a slot that it no longer keeps. A former primary remembers it for `leftBehind` until the DCS has a record of it, or the DBA
    // has accepted its gap (`isGapAcknowledged`). A member of a standby cluster forgets it at once.
    for (const [name, { position }] of this.#lastUses) {
      const isKnownToDcs =
        entryForSlot(view.status.logicalSlots, name) !== undefined || isGapAcknowledged(settings, name, position)
      const isTracked = tracked.some((slot) => slot.name === name)
      if (seen.inRecovery ? isKnownToDcs || settings.standbyCluster : !isTracked) this.#lastUses.delete(name)
    }
    for (const { name, active, confirmedFlushLsn } of tracked) {
      const position = confirmedFlushLsn ?? ZERO_LSN
      if (active || this.#lastUses.get(name)?.position !== position) this.#lastUses.set(name, { position, at: seen.at })
    }
    // A slot has a record if it has lost its entry, or if its drop has begun. One that was created after the gap is another slot.
    const isRecorded = ({ name, restartLsn }: SlotFact): boolean => {
      const record = entryForSlot(view.status.logicalSlots, name)
      return record !== undefined && (!record.gap || (restartLsn ?? 0) < record.gap.at)
    }
    this.#expired = seen.slots
      .filter((slot) => kept.includes(slot.name) && (slot.name === crowding || isRecorded(slot)))
      .map(({ name }) => name)
      .filter(isAbandoned)
  }
}

/**
 * Returns the slot records for the DCS with a gap for each expired slot. A gap is taken back if the consumer returns before the slot is dropped. Only
 * a primary changes the records.
 */
export function withGapsOfExpiredSlots(
  records: SlotRecords,
  expired: readonly string[],
  settings: ClusterSettings,
  seen: Observation,
): SlotRecords {
  if (seen.inRecovery) return records
  const changed = new Map(Object.entries(records))
  for (const { name, active, database, plugin, restartLsn, confirmedFlushLsn } of seen.slots) {
    const gap = changed.get(name)?.gap
    const lsn = confirmedFlushLsn ?? ZERO_LSN
    // A slot that is active and began before its gap is the original, so its consumer has lost nothing. A slot of the same name that was created
    // after the drop begins at the gap or later.
    if (gap?.cause === 'unmanaged' && active && restartLsn !== null && restartLsn < gap.at) changed.delete(name)
    if (gap || active || !expired.includes(name) || isGapAcknowledged(settings, name, lsn)) continue
    const definition = { database: database ?? '', plugin: plugin ?? '', failover: false }
    changed.set(name, { lsn, timeline: seen.timeline, ...definition, gap: { cause: 'unmanaged', at: seen.primaryLsn } })
  }
  return Object.fromEntries(changed)
}

/** Whether the DCS has the gap that dropping this slot makes, or the DBA has already accepted that gap. */
export function isGapPublished({ name, confirmedFlushLsn }: SlotFact, { view, settings }: SlotSituation): boolean {
  return (
    entryForSlot(view.status.logicalSlots, name)?.gap !== undefined ||
    isGapAcknowledged(settings, name, confirmedFlushLsn)
  )
}
