/*
 * Parses WAL-G's list of backups and its sentinel files, and decides which backups the retention settings let the agent delete.
 */
import type { Retention } from '../../cluster/settings/backup-plan.ts'
import { isObject, type Json, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { epochMs, parseTimestamp } from '../../cluster/text/timestamp.ts'
import { textForm } from '../../cluster/text/values.ts'
import { parseLsn } from '../../cluster/wal/lsn.ts'
import { parseTimeline } from '../../cluster/wal/timeline.ts'
import { BACKUPS_MAX, type Backup, backupStart, parseTest, type Repository } from './repository.ts'

/** A name is `base_` and the first WAL file. A delta backup adds `_D_` and the first WAL file of its base. */
const NAME = /^base_([0-9A-F]{8})[0-9A-F]{16}\w{0,60}$/
const DAY_MS = 86_400_000

export interface WalGRepository extends Repository {
  /** WAL-G's storage prefix also has backups with another system identifier, which `backups` leaves out. */
  readonly isShared: boolean
}

/**
 * Parses `wal-g backup-list --json --detail`. The storage prefix is taken to belong to the system identifier of its newest backup.
 * @param tests the results of restore tests by the name of the backup, as `printTest` writes them
 * @returns `null` if the text is not such a list
 */
export function parseWalGRepository(text: string, tests: JsonObject): WalGRepository | null {
  // The system identifier is put in quotes first, because it has more digits than a JavaScript number can hold. Some versions of WAL-G print nothing
  // for an empty list.
  const document = parseJson(text.trim().replace(/("system_identifier":)\s*(\d+)/g, '$1"$2"') || '[]')
  if (!Array.isArray(document)) return null
  const all = (document as readonly Json[]).flatMap((one) => (isObject(one) && parseEntry(one, tests)) || [])
  // One unreadable entry makes the whole list unusable.
  if (all.length < document.length) return null
  const database = all.sort((a, b) => a.backup.stopMs - b.backup.stopMs).at(-1)?.database ?? null
  const own = all.filter((one) => one.database.systemIdentifier === database?.systemIdentifier)
  const backups = withWholeSizes(own.slice(-BACKUPS_MAX).map(({ backup }) => backup))
  return { backups, database, problem: null, isShared: own.length < all.length }
}

/** Reads `wal-g backup-list --json`. */
export function backupNames(text: string): readonly string[] {
  const document = parseJson(text)
  const entries = Array.isArray(document) ? (document as readonly Json[]).filter(isObject) : []
  return entries.flatMap((one) => NAME.exec(textForm(one['backup_name']))?.[0] ?? [])
}

interface Entry {
  readonly backup: Backup
  readonly database: NonNullable<Repository['database']>
}

function parseEntry(entry: JsonObject, tests: JsonObject): Entry | null {
  const [label, timeline = ''] = NAME.exec(textForm(entry['backup_name'])) ?? []
  const [startMs, stopMs] = [momentMs(entry['start_time']), momentMs(entry['finish_time'])]
  const version = entry['pg_version']
  if (label === undefined || startMs === null || stopMs === null || typeof version !== 'number') return null
  const major = Math.floor(version / 10_000)
  return {
    backup: {
      label,
      type: label.includes('_D_') ? 'incremental' : 'full',
      startMs,
      stopMs,
      bytes: Number(entry['uncompressed_size'] ?? 0),
      storedBytes: Number(entry['compressed_size'] ?? 0),
      timeline: parseTimeline(Number.parseInt(timeline, 16)),
      ...backupStart(label.slice('base_'.length, 'base_'.length + 24), entry['start_lsn']),
      stopLsn: parseLsn(entry['finish_lsn']),
      hasErrors: false,
      test: parseTest(tests[label]),
    },
    database: {
      systemIdentifier: textForm(entry['system_identifier']),
      version: major >= 10 ? String(major) : `${major}.${Math.floor(version / 100) % 100}`,
    },
  }
}

function momentMs(value: Json | undefined): number | null {
  const at = typeof value === 'string' ? parseTimestamp(value) : null
  return at && epochMs(at)
}

/** For a delta backup, WAL-G reports only the size of the changes. The sum with its bases is the most space that a restore can need. */
function withWholeSizes(backups: readonly Backup[]): readonly Backup[] {
  let bytes = 0
  return backups.map((backup) => {
    bytes = backup.bytes + (backup.type === 'full' ? 0 : bytes)
    return { ...backup, bytes }
  })
}

/** @returns the full backup before which backups and WAL may be deleted, or `null` if nothing may be deleted */
export function oldestToKeep(
  { backups, isShared }: WalGRepository,
  retention: Retention,
  nowMs: number,
): Backup | null {
  if (isShared) return null
  // Only full backups that have failed no restore test count. The newest one is chosen that leaves at least `fullBackups` of them, and that is at
  // least `days` old.
  const usable = backups.filter(({ type, test }) => type === 'full' && (test?.problem ?? null) === null)
  const found = usable.findLast(
    (one, i) =>
      usable.length - i >= retention.fullBackups &&
      one.stopMs <= nowMs - retention.days * DAY_MS &&
      // WAL-G deletes by LSN, and after a restore a newer backup can have a lower LSN than an older one.
      backups.every((other) => other.stopMs <= one.stopMs || firstSegment(other) > firstSegment(one)),
  )
  return found && found !== backups[0] ? found : null
}

/** Returns the number of the backup's first WAL file, in a form that can be compared as text. */
function firstSegment({ label }: Backup): string {
  return label.slice('base_'.length + 8, 'base_'.length + 24)
}

/**
 * Whether a backup has tablespaces, according to the sentinel file that WAL-G writes at its end.
 * @returns `null` if the text is not such a file
 */
export function hasTablespaces(sentinel: string): boolean | null {
  const document = parseJson(sentinel)
  if (!isObject(document)) return null
  const spec = document['Spec'] ?? document['spec']
  return isObject(spec) && Array.isArray(spec['tablespaces']) && spec['tablespaces'].length > 0
}
