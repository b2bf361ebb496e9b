/**
 * From PostgreSQL 19 on a promotion ends with a barrier, which every process has to accept. The archiver and the checkpointer do not accept it while
 * they run a command, so an archive that hangs would prevent every failover. The agent therefore kills a command that holds up the barrier.
 *
 * Invariant: PostgreSQL sees a killed command fail. The shell dies before the programs that it has started, because it could otherwise go on and
 * exit with 0, as in `upload | tee log`, and the segment would count as archived. The archiver logs that death as FATAL and is started again, which
 * disturbs no other process.
 */
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { SqlRow } from '../connection/sql.ts'
import type { Context } from '../context.ts'
import { childrenOfSingleThreaded, identityText, killTree, processStat } from '../processes/process-table.ts'
import type { WatchedServer } from '../processes/watched-server.ts'

/** A command that works gets this long to end, because a killed one may leave a partial file in the archive. */
const GRACE_MS = 3000

/** The archiver and the checkpointer, if they are at work while the startup process waits for a barrier. */
export const BARRIER_HOLDERS = `SELECT a.pid, a.backend_type, COALESCE(a.wait_event, 'none') AS event, CASE
    WHEN a.wait_event = 'ArchiveCommand' THEN 'archive_command'
    WHEN a.wait_event = 'ArchiveCleanupCommand' THEN 'archive_cleanup_command'
  END AS setting
FROM pg_catalog.pg_stat_get_activity(NULL) s, pg_catalog.pg_stat_get_activity(NULL) a
WHERE s.backend_type = 'startup' AND s.wait_event = 'ProcSignalBarrier'
  AND a.backend_type ~ '^(archiver|checkpointer)' AND COALESCE(a.wait_event_type, '') NOT IN ('Activity', 'Timeout')`

export class BarrierHolders {
  /** Since when each command, or each process without a command, has been seen in the way; `null`: it has been dealt with. */
  #since = new Map<string, Instant | null>()

  /** Names each holder once its grace period is over, and kills its command if it runs one. */
  killOverdueCommands(
    rows: readonly SqlRow[],
    server: Pick<WatchedServer, 'current'>,
    { clock, log }: Pick<Context, 'clock' | 'log'>,
  ): void {
    const before = this.#since
    this.#since = new Map()
    for (const row of rows) {
      const holder = processStat(Number(row['pid']))
      if (!holder || holder.parent !== server.current()?.pid) continue
      const setting = typeof row['setting'] === 'string' ? row['setting'] : null
      const [command] = setting ? childrenOfSingleThreaded(holder.pid) : []
      const key = identityText(command ?? holder)
      const since = before.has(key) ? (before.get(key) ?? null) : clock.now()
      const isDue = since !== null && elapsedMs(since, clock.now()) >= GRACE_MS
      this.#since.set(key, isDue ? null : since)
      if (!isDue) continue
      if (command) killTree(command)
      const outcome = command
        ? `Killed its ${setting} (pid ${command.pid}), which PostgreSQL will run again`
        : 'The agent cannot interrupt it'
      log.warning(
        `Recovery waits for the ${String(row['backend_type'])} (pid ${holder.pid}, wait event ${String(row['event'])}). ${outcome}`,
      )
    }
  }
}
