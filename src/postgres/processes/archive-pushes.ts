import { realpathSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { argumentsOf, killTree, processIds, processStat, workingDirectoryOf } from './process-table.ts'

/**
 * Kills the runs of `pgbackrest archive-push` that a stopped server has left behind. The asynchronous one is detached, and would go on reading
 * segments that a standby recycles or a rewind overwrites. It would also write acknowledgements into a data directory that has been replaced.
 * Nothing waits for their end, because they may hang on the repository, which must not keep the server from starting.
 */
export function killArchivePushes(dataDir: string, realDataDir = realpathSync(dataDir)): void {
  const ownPaths = [dataDir.replace(/\/+$/, ''), realDataDir]
  for (const pid of processIds()) {
    const words = argumentsOf(pid)
    if (basename(words[0] ?? '') !== 'pgbackrest') continue
    // PostgreSQL passes a relative path, and the agent an absolute one. The detached process gets the path of `pg_wal`.
    const isOfServer = words.includes('archive-push:async')
      ? words.some((word) => basename(word) === 'pg_wal' && ownPaths.includes(dirname(word)))
      : words.includes('archive-push') &&
        words.some((word) => word.startsWith('pg_wal/')) &&
        workingDirectoryOf(pid) === realDataDir
    const stat = isOfServer ? processStat(pid) : null
    if (stat) killTree(stat)
  }
}
