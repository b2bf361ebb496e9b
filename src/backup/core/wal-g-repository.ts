/*
 * Parses WAL-G's list of backups and its sentinel files, and decides which backups the retention settings let the agent delete.
 */
import * as v from 'valibot'
import type { Retention } from '../../cluster/settings/backup-plan.ts'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { epochMs, parseTimestamp } from '../../cluster/text/timestamp.ts'
import { Lsn } from '../../cluster/wal/lsn.ts'
import { BACKUPS_MAX, type Backup, backupStart, parseTest, type Repository } from './repository.ts'
import { timelineOfFile } from './wal-archive.ts'

/** A name is `base_` and the first WAL file. A delta backup adds `_D_` and the first WAL file of its base. */
const NAME = /^base_[0-9A-F]{24}\w{0,60}$/
const DAY_MS = 86_400_000

type ListedBackup = s.Output<typeof ListedBackup>
export const ListedBackup = s.lazy(() => {
  const time = s.parsed(s.text, (text) => {
    const at = typeof text === 'string' ? parseTimestamp(text) : null
    return at && epochMs(at)
  })
  return s.snakeCase({
    label: s.named('backup_name', v.pipe(s.text, v.regex(NAME))),
    startMs: s.named('start_time', time),
    stopMs: s.named('finish_time', time),
    pgVersion: s.number,
    systemIdentifier: s.or(s.text, 'None'),
    uncompressedSize: s.or(s.number, 0),
    compressedSize: s.or(s.number, 0),
    startLsn: s.orNull(Lsn),
    finishLsn: s.orNull(Lsn),
  })
})

/** The results of restore tests by the name of the backup, as `printTest` writes them. */
export type TestResults = Readonly<Record<string, string>>

export interface WalGRepository extends Repository {
  /** WAL-G's storage prefix also has backups with another system identifier, which `backups` leaves out. */
  readonly isShared: boolean
}

/**
 * Parses `wal-g backup-list --json --detail`. The storage prefix is taken to belong to the system identifier of its newest backup.
 * @returns `null` if the text is not such a list, or if any entry cannot be read
 */
export function parseWalGRepository(text: string, tests: TestResults): WalGRepository | null {
  // The system identifier is put in quotes first, because it has more digits than a JavaScript number can hold.
  const listed = s.read(v.array(ListedBackup), parseList(text.replace(/("system_identifier":)\s*(\d+)/g, '$1"$2"')))
  if (!listed) return null
  const all = listed.toSorted((a, b) => a.stopMs - b.stopMs)
  const newest = all.at(-1)
  const own = all.filter(({ systemIdentifier }) => systemIdentifier === newest?.systemIdentifier)
  return {
    backups: withWholeSizes(own.slice(-BACKUPS_MAX).map((one) => backupOf(one, tests))),
    database: newest ? databaseOf(newest) : null,
    problem: null,
    isShared: own.length < all.length,
  }
}

/**
 * Reads `wal-g backup-list --json`. It leaves out names of another form, which go into no command.
 * @returns `null` if the text is not such a list
 */
export function backupNames(text: string): readonly string[] | null {
  const listed = s.read(v.array(s.object({ backup_name: s.text })), parseList(text))
  return listed?.map((one) => one.backup_name).filter((name) => NAME.test(name)) ?? null
}

/** Some versions of WAL-G print nothing for an empty list. */
function parseList(text: string): unknown {
  return parseJson(text.trim() || '[]')
}

function backupOf(listed: ListedBackup, tests: TestResults): Backup {
  const { label, startMs, stopMs } = listed
  const segment = firstSegment(label)
  return {
    label,
    type: label.includes('_D_') ? 'incremental' : 'full',
    startMs,
    stopMs,
    bytes: listed.uncompressedSize,
    storedBytes: listed.compressedSize,
    timeline: timelineOfFile(segment),
    ...backupStart(segment, listed.startLsn),
    stopLsn: listed.finishLsn,
    hasErrors: false,
    test: parseTest(tests[label]),
  }
}

function databaseOf({ systemIdentifier, pgVersion }: ListedBackup): Repository['database'] {
  const major = Math.floor(pgVersion / 10_000)
  return { systemIdentifier, version: major >= 10 ? String(major) : `${major}.${Math.floor(pgVersion / 100) % 100}` }
}

function firstSegment(label: string): string {
  return label.slice('base_'.length, 'base_'.length + 24)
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
      backups.every((other) => other.stopMs <= one.stopMs || walPosition(other) > walPosition(one)),
  )
  return found && found !== backups[0] ? found : null
}

/** The name of the backup's first segment without its timeline, which can be compared as text. */
function walPosition({ label }: Backup): string {
  return firstSegment(label).slice(8)
}

export const Sentinel = s.lazy(() => {
  const spec = s.orNull(s.object({ tablespaces: s.listOf(s.json) }))
  return s.object({ Spec: spec, spec })
})

/**
 * Whether a backup has tablespaces, according to the sentinel file that WAL-G writes at its end.
 * @returns `null` if the text is not such a file
 */
export function hasTablespaces(sentinel: string): boolean | null {
  const document = s.read(Sentinel, parseJson(sentinel))
  return document && Boolean((document.Spec ?? document.spec)?.tablespaces.length)
}
