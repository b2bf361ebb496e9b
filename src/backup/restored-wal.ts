// Prepares `pg_wal` of restored data that are to become a member's, so that the new timeline has its whole history, also in the archive.
import { existsSync } from 'node:fs'
import { copyFile, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { withInServiceTime } from '../cluster/wal/pitr-reason.ts'
import { historyFileName, type Timeline } from '../cluster/wal/timeline.ts'
import { syncDirectory } from '../files/sync.ts'
import { writeFile } from '../files/write.ts'
import { removeTree } from '../pg-tools/copy.ts'
import { newestHistoryFile, walFolder } from '../pg-tools/history-files.ts'

/**
 * Copies the history file of the backup's timeline into the restored data, from the data directory that they will replace. If the repository was set
 * up while the cluster was on timeline N, it may lack N's history file: the leader archives that file afterwards only with pgBackRest.
 * Without it, the history of the timeline that the restore begins would omit N's ancestors, and pg_rewind could rewind neither a
 * replica nor a standby cluster to the restored server. If the archive has the file, PostgreSQL prefers that one.
 */
export async function carryHistory(timeline: Timeline, fromDataDir: string, toDataDir: string): Promise<void> {
  const fileIn = (dataDir: string): string => join(walFolder(dataDir), historyFileName(timeline))
  const [from, to] = [fileIn(fromDataDir), fileIn(toDataDir)]
  if (existsSync(from) && !existsSync(to)) await copyFile(from, to)
}

/** Call this when the recovery has ended and its server is stopped. */
export async function prepareRestoredWal(restored: string, nowMs: number): Promise<void> {
  // WAL-G leaves the segments that it has prefetched in this folder.
  await removeTree(join(walFolder(restored), '.wal-g'))
  await queueHistoryForArchiving(restored, nowMs)
}

/**
 * Marks the history file of the restored timeline for archiving. PostgreSQL archives that file only when the timeline begins, and the restored
 * server had archiving turned off then. Without the file in the archive, a later copy would follow the abandoned timeline and lack everything
 * written since. The next restore would also begin a timeline with the same number, whose WAL the archive refuses.
 *
 * The file also gets the present time, from which a later restore knows which times belong to the abandoned timeline.
 */
async function queueHistoryForArchiving(restored: string, nowMs: number): Promise<void> {
  const newest = await newestHistoryFile(restored)
  if (newest === null) return
  const path = join(walFolder(restored), newest)
  await writeFile(path, withInServiceTime(await readFile(path, 'latin1'), nowMs), { encoding: 'latin1', flush: true })
  await writeFile(join(walFolder(restored), 'archive_status', `${newest}.ready`), '', { mode: 0o600, flush: true })
  await syncDirectory(join(walFolder(restored), 'archive_status'))
}
