/*
 * Asks a running server what retains its WAL: replication slots, the archiver, `wal_keep_size` and the last checkpoint. The agent needs this to
 * decide what it can release when WAL is about to fill the disk.
 */
import { slotName } from '../../cluster/connections/slot-name.ts'
import { parseStandbyNames } from '../../cluster/connections/standby-names.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { type Lsn, maxLsn, parseLsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import { type SqlRow, textColumn } from '../connection/sql.ts'

export interface RetainingSlot {
  readonly name: string
  readonly type: 'physical' | 'logical'
  /** The slot's `restart_lsn`, from which it retains WAL. */
  readonly position: Lsn
  readonly isActive: boolean
  /** The slot is temporary, or a copy that PostgreSQL synchronizes, so the agent cannot change it. */
  readonly isManagedByPostgres: boolean
  /** Whether commits or logical consumers of this server wait for the standby that uses this slot. */
  readonly isAwaited: boolean
}

/** What needs the WAL of a running server. */
export interface WalUsers {
  readonly inRecovery: boolean
  /** The flushed position of a primary, or the received position of a standby. */
  readonly end: Lsn
  /** On a primary it equals `end`. */
  readonly replayed: Lsn
  /** The redo point of the last checkpoint or restartpoint. */
  readonly redo: Lsn
  readonly redoTimeline: number
  /** `wal_keep_size`, or `wal_keep_segments` in bytes before PostgreSQL 13. */
  readonly keepBytes: number
  /**
   * Whether unarchived WAL has to be kept. That also holds for a standby that does not archive, because a restartpoint would remove what it left
   * unarchived as a primary.
   */
  readonly archives: boolean
  /** `archive_mode` is `always`. */
  readonly archivesAsStandby: boolean
  readonly slots: readonly RetainingSlot[]
}

/** For a session whose `search_path` is `pg_catalog`. Columns that older versions lack are read through JSON. */
export const WAL_USERS = `SELECT r AS in_recovery,
  (CASE WHEN r THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END)::text AS replayed,
  pg_last_wal_receive_lsn()::text AS received,
  redo_lsn::text AS redo, timeline_id AS redo_timeline,
  coalesce(pg_size_bytes(current_setting('wal_keep_size', true)),
    current_setting('wal_keep_segments', true)::bigint * pg_size_bytes(current_setting('wal_segment_size')))::text AS keep_bytes,
  current_setting('archive_mode') AS archive_mode,
  current_setting('synchronous_standby_names') AS standby_names,
  current_setting('synchronized_standby_slots', true) AS standby_slots,
  (SELECT coalesce(json_agg(s), '[]') FROM (
    SELECT s.*, EXISTS (SELECT FROM pg_stat_get_wal_senders() WHERE pid = s.active_pid AND sync_state <> 'async') AS synchronous
    FROM pg_get_replication_slots() s) s) AS slots
FROM pg_is_in_recovery() r, pg_control_checkpoint()`

/** Reads the row of `WAL_USERS`. Slots that retain no WAL, because they have no `restart_lsn` or are invalidated, are left out. */
export function readWalUsers(row: SqlRow): WalUsers {
  const inRecovery = row['in_recovery'] === true
  const replayed = parseLsn(row['replayed']) ?? ZERO_LSN
  const standbys = parseStandbyNames(textColumn(row, 'standby_names'))
  const rows = Array.isArray(row['slots']) ? (row['slots'] as SqlRow[]) : []
  // With `*` and too few standbys, commits wait for the next one that connects.
  const awaitsAny = standbys?.hasStar && rows.filter((slot) => slot['synchronous']).length < standbys.count
  // A primary waits for these slots even while their standbys are away: every physical slot in the case above, the slots of the members in
  // `synchronous_standby_names`, and those in `synchronized_standby_slots`.
  const awaitedSlots = [
    ...(awaitsAny ? rows.filter((slot) => slot['slot_type'] !== 'logical').map((slot) => slot['slot_name']) : []),
    ...(standbys?.members ?? []).map(slotName),
    ...(textColumn(row, 'standby_slots').toLowerCase().match(/\w+/g) ?? []),
  ]
  const slots = rows.flatMap((slot): RetainingSlot[] => {
    const name = textColumn(slot, 'slot_name')
    const position = parseLsn(slot['restart_lsn'])
    if (position === null || slot['invalidation_reason']) return []
    return [
      {
        name,
        type: slot['slot_type'] === 'logical' ? 'logical' : 'physical',
        position,
        isActive: slot['active'] === true,
        isManagedByPostgres: slot['temporary'] === true || (inRecovery && slot['synced'] === true),
        isAwaited: slot['synchronous'] === true || (!inRecovery && awaitedSlots.includes(name)),
      },
    ]
  })
  return {
    inRecovery,
    end: inRecovery ? maxLsn(replayed, parseLsn(row['received'])) : replayed,
    replayed,
    redo: parseLsn(row['redo']) ?? ZERO_LSN,
    redoTimeline: Number(row['redo_timeline']),
    keepBytes: Number(row['keep_bytes']) || 0,
    archives: row['archive_mode'] !== 'off',
    archivesAsStandby: row['archive_mode'] === 'always',
    slots,
  }
}

/** Since a slot last moved forward: the time that has passed, and the WAL that was written. */
export interface Standstill {
  readonly ms: number
  readonly bytes: number
}

/** A slot's position, with the time and the end of the WAL when it last moved forward. */
interface Mark {
  readonly position: number
  readonly at: Instant
  readonly end: number
}

/** Measures for how long each slot has not advanced, which tells a member that is stalled from one that only lags. */
export class Standstills {
  #marks = new Map<string, Mark>()

  sample({ slots, end }: WalUsers, now: Instant): ReadonlyMap<string, Standstill> {
    const marks = slots.map(({ name, position, isActive }): [string, Mark] => {
      const before = this.#marks.get(name)
      // For an inactive slot, all WAL beyond its position counts as written during the standstill.
      if (!before) return [name, { position, at: now, end: isActive ? end : position }]
      // A standby that asks for removed WAL pulls its slot backwards: that is no progress.
      return [name, position > before.position ? { position, at: now, end } : { ...before, position }]
    })
    this.#marks = new Map(marks)
    return new Map(marks.map(([name, mark]) => [name, { ms: elapsedMs(mark.at, now), bytes: end - mark.end }]))
  }

  /** Notes that the agent has advanced the slot, which is no progress of its consumer. */
  recordAgentAdvance(name: string, position: number): void {
    const mark = this.#marks.get(name)
    if (mark) this.#marks.set(name, { ...mark, position })
  }

  clear(): void {
    this.#marks.clear()
  }
}
