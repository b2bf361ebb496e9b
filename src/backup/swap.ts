/*
 * The file operations of `matriarchctl restore`. The backup is recovered beside the data directory, and two renames then exchange the directories.
 * The replaced data are kept, and an exchange that was interrupted can be completed or undone.
 */

import { existsSync } from 'node:fs'
import { copyFile, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { syncDirectory } from '../files/sync.ts'
import { removeTree, signalCopy, tablespacesOf } from '../pg-tools/copy.ts'
import { COPY_MARK } from '../pg-tools/copy-mark.ts'
import { type Clock, pollUntil } from '../ports/clock.ts'
import { prepareRestoredWal } from './restored-wal.ts'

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
  return (await isMountPoint(dataDir))
    ? `${dataDir} is a disk of its own and cannot be renamed: restore by hand, as docs/backups.md says`
    : null
}

export async function isMountPoint(path: string): Promise<boolean> {
  const [own, above] = await Promise.all([stat(path), stat(dirname(path))])
  return own.dev !== above.dev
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
  await prepareRestoredWal(restoreStagingDir(dataDir), nowMs)
  await syncDirectory(restoreStagingDir(dataDir))
  await rename(dataDir, beforeRestoreDir(dataDir))
  await rename(restoreStagingDir(dataDir), dataDir)
  await syncDirectory(dirname(dataDir))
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
