/*
 * While a copy replays WAL, pgBackRest fetches the next segments in a process that detaches itself. Its spool and its lock are in the copy's own
 * pg_wal, which is empty after a restore. So the copy never gets a segment that was fetched for a member or for an earlier copy.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { removeTree } from './copy.ts'
import { walFolder } from './history-files.ts'

const folderOf = (dataDir: string): string => join(walFolder(dataDir), '.prefetch')
const lockOption = (dataDir: string): string => `--lock-path=${folderOf(dataDir)}`

/** The options with which `archive-get` fetches ahead for this copy. */
export function prefetchOptions(dataDir: string, processes: number): readonly string[] {
  return [
    '--archive-async',
    '--no-archive-missing-retry',
    '--log-level-file=off',
    `--process-max=${processes}`,
    `--spool-path=${folderOf(dataDir)}`,
    lockOption(dataDir),
  ]
}

/** Kills the processes that fetch for this copy. They only read the repository, so they may end at any point. */
export function killPrefetch(dataDir: string): void {
  const option = lockOption(dataDir)
  const killed = new Set<string>()
  // A process may start another before its signal arrives, so the search is repeated until it finds no new one.
  for (let before = -1; before < killed.size; ) {
    before = killed.size
    for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name)))
      try {
        if (!readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0').includes(option)) continue
        process.kill(Number(pid), 'SIGKILL')
        killed.add(pid)
      } catch {
        // The process has ended, or is another user's.
      }
  }
}

/** Call this when the copy's recovery has ended. */
export async function endPrefetch(dataDir: string): Promise<void> {
  killPrefetch(dataDir)
  await removeTree(folderOf(dataDir))
}
