/*
 * The file operations of `matriarchctl restore`. The backup is recovered beside the data directory, and two renames then exchange the directories.
 * The replaced data are kept, and an exchange that was interrupted can be completed or undone.
 */
import { existsSync } from 'node:fs'
import { copyFile, readFile, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import * as v from 'valibot'
import { parseJson } from '../cluster/text/json.ts'
import * as s from '../cluster/text/schema.ts'
import { withInServiceTime } from '../cluster/wal/pitr-reason.ts'
import { historyFileName, type Timeline } from '../cluster/wal/timeline.ts'
import { syncDirectory } from '../files/sync.ts'
import { writeFile } from '../files/write.ts'
import { removeTree, signalCopy, tablespacesOf } from '../pg-tools/copy.ts'
import { COPY_MARK } from '../pg-tools/copy-mark.ts'
import { newestHistoryFile, walFolder } from '../pg-tools/history-files.ts'
import { type Clock, pollUntil } from '../ports/clock.ts'

/** The directory that keeps the data which a restore has replaced, so that the restore can be undone. */
export function beforeRestoreDir(dataDir: string): string {
  return `${dataDir}.before-restore`
}

/** The directory in which the backup is recovered before it replaces the data directory. */
export function restoreStagingDir(dataDir: string): string {
  return `${dataDir}.restored`
}

/**
 * Checks the data directory before anything is written.
 * @returns the reason why it cannot be replaced by restored data, or `null` if it can
 */
export async function swapObstacle(dataDir: string): Promise<string | null> {
  const replacedDir = beforeRestoreDir(dataDir)
  if (existsSync(replacedDir)) return `${replacedDir} is there from an earlier restore: move it away or delete it first`
  const restoredDir = restoreStagingDir(dataDir)
  if (existsSync(restoredDir))
    return `${restoredDir} is left from a restore that was interrupted. End what still works in it and delete it: pkill -f ${restoredDir}; rm -r ${restoredDir}*`
  if (existsSync(tablespacesOf(restoredDir)))
    return `the tablespaces of the cluster may be in ${tablespacesOf(restoredDir)} since an earlier restore. Do not delete it: restore by hand, as docs/backups.md says`
  // A data directory on another device than its parent is a mount point.
  const [own, above] = await Promise.all([stat(dataDir), stat(dirname(dataDir))])
  return own.dev === above.dev
    ? null
    : `${dataDir} is a disk of its own and cannot be renamed: restore by hand, as docs/backups.md says`
}

/**
 * After a restore, these configuration files are copied from the replaced data directory, so that the present settings stay. The restored directory's
 * own versions must all go, because they turn archiving off.
 */
const CONFIGURATION_FILES = [
  'postgresql.conf',
  'postgresql.auto.conf',
  'postgresql.base.conf',
  'postgresql.parameters.accepted',
  'pg_hba.conf',
  'pg_ident.conf',
  'pg_hosts.conf',
  'patroni.dynamic.json',
  COPY_MARK,
] as const

/** Replaces the data directory with the restored one. No server may run on either. PostgreSQL has already synced its own files. */
export async function swapIn(dataDir: string, nowMs: number): Promise<void> {
  for (const name of CONFIGURATION_FILES) {
    const [from, to] = [join(dataDir, name), join(restoreStagingDir(dataDir), name)]
    if (existsSync(from)) await copyFile(from, to).then(() => syncDirectory(to))
    else await rm(to, { force: true })
  }
  // WAL-G leaves the segments that it has prefetched in this folder.
  await removeTree(join(walFolder(restoreStagingDir(dataDir)), '.wal-g'))
  await queueHistoryForArchiving(restoreStagingDir(dataDir), nowMs)
  await syncDirectory(restoreStagingDir(dataDir))
  await rename(dataDir, beforeRestoreDir(dataDir))
  await rename(restoreStagingDir(dataDir), dataDir)
  await syncDirectory(dirname(dataDir))
}

/**
 * Marks the history file of the restored timeline for archiving. PostgreSQL archives that file only when the timeline begins, and the restored
 * server had archiving turned off then. Without the file in the archive, a later copy would follow the abandoned timeline and lack everything
 * written since. The next restore would also begin a timeline with the same number, whose WAL the archive refuses.
 *
 * The file also gets the present time, from which a later restore knows which times belong to the abandoned timeline.
 */
export async function queueHistoryForArchiving(restored: string, nowMs: number): Promise<void> {
  const newest = await newestHistoryFile(restored)
  if (newest === null) return
  const path = join(walFolder(restored), newest)
  await writeFile(path, withInServiceTime(await readFile(path, 'latin1'), nowMs), { encoding: 'latin1', flush: true })
  await writeFile(join(walFolder(restored), 'archive_status', `${newest}.ready`), '', { mode: 0o600, flush: true })
  await syncDirectory(join(walFolder(restored), 'archive_status'))
}

/**
 * Completes a `swapIn` that was interrupted between its two renames.
 * @returns whether the restored data is in place
 */
export async function completeSwap(dataDir: string): Promise<boolean> {
  if (!existsSync(beforeRestoreDir(dataDir))) return false
  if (!existsSync(dataDir)) {
    await rename(restoreStagingDir(dataDir), dataDir)
    await syncDirectory(dirname(dataDir))
  }
  return !existsSync(restoreStagingDir(dataDir))
}

/**
 * Deletes the copy of an interrupted restore. A copy that has tablespaces, or whose server does not stop, is left for `swapObstacle` to
 * report.
 */
export async function removeInterrupted(dataDir: string, clock: Clock, signal: AbortSignal): Promise<void> {
  const copy = restoreStagingDir(dataDir)
  if (existsSync(tablespacesOf(copy))) return
  signalCopy(copy, 'SIGQUIT')
  // SIGQUIT stops the copy's postmaster at once. The signal 0 only tests whether that process still exists.
  if (await pollUntil(clock, { everyMs: 100, limitMs: 30_000, signal }, () => !signalCopy(copy, 0)))
    await removeTree(copy)
}

/**
 * Undoes a restore by putting the replaced data directory back.
 * @returns whether there was anything to put back
 */
export async function swapBack(dataDir: string): Promise<boolean> {
  if (!existsSync(beforeRestoreDir(dataDir))) return false
  if (existsSync(dataDir)) await rename(dataDir, restoreStagingDir(dataDir))
  await rename(beforeRestoreDir(dataDir), dataDir)
  await syncDirectory(dirname(dataDir))
  return true
}

/**
 * This file lies beside the data directory while `matriarchctl restore` runs. If the command is interrupted, the file tells the next run that the
 * leftover directories and the cluster's pause come from a restore.
 */
type RestoreMarker = s.Output<typeof RestoreMarker>
const RestoreMarker = s.lazy(() =>
  s.object({
    pid: v.pipe(s.number, v.gtValue(0)),
    /** The options that say what is restored. */
    target: s.text,
    /** The restore itself has paused the cluster. */
    hasPaused: s.flag,
    /** The restore has already resumed the cluster, so a pause that the next run finds is the DBA's. */
    hasResumed: v.fallback(v.optional(s.boolean), false),
  }),
)

export function restoreMarkerFile(dataDir: string): string {
  return `${dataDir}.restoring`
}

export async function readRestoreMarker(dataDir: string): Promise<RestoreMarker | null> {
  return s.read(RestoreMarker, parseJson(await readFile(restoreMarkerFile(dataDir), 'utf8').catch(() => '')))
}

export function writeRestoreMarker(dataDir: string, note: Omit<RestoreMarker, 'pid'>): Promise<void> {
  return writeFile(restoreMarkerFile(dataDir), JSON.stringify({ ...note, pid: process.pid }), { flush: true })
}

export function removeRestoreMarker(dataDir: string): Promise<void> {
  return rm(restoreMarkerFile(dataDir), { force: true })
}

/** Whether the restore that wrote this file still runs, in another process. */
export function isRunning({ pid }: RestoreMarker): boolean {
  try {
    return pid !== process.pid && process.kill(pid, 0)
  } catch {
    return false
  }
}

/**
 * Copies the history file of the backup's timeline into the restored data, from the data directory that they will replace. If the repository was set
 * up while the cluster was on timeline N, it may lack N's history file: the leader archives that file afterwards only with pgBackRest, and only since
 * Matriarch 5.3. Without it, the history of the timeline that the restore begins would omit N's ancestors, and pg_rewind could rewind neither a
 * replica nor a standby cluster to the restored server. If the archive has the file, PostgreSQL prefers that one.
 */
export async function carryHistory(timeline: Timeline, fromDataDir: string, toDataDir: string): Promise<void> {
  const fileIn = (dataDir: string): string => join(dataDir, 'pg_wal', historyFileName(timeline))
  const [from, to] = [fileIn(fromDataDir), fileIn(toDataDir)]
  if (existsSync(from) && !existsSync(to)) await copyFile(from, to)
}
