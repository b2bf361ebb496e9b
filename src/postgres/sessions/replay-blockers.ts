// A query on a standby can block WAL replay, and with it a promotion. This file has the SQL that terminates such sessions or resumes a paused replay,
// and the signal that makes the startup process notice at once.

import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import type { SqlRow } from '../connection/sql.ts'
import type { Context } from '../context.ts'
import {
  childrenOfSingleThreaded,
  identityText,
  killTree,
  processStat,
  signalProcess,
} from '../processes/process-table.ts'
import type { WatchedServer } from '../processes/watched-server.ts'

/** A terminated session usually exits within the first of these waits. */
const WAKE_AFTER_MS = [20, 80, 200]

/**
 * Terminates the sessions that the startup process may be waiting for. PostgreSQL names them only for a lock; for the other recovery
 * conflicts these are the sessions with a snapshot or an open transaction. Version 12 has no wait event for a snapshot conflict.
 * Version 19 has renamed the wait for a pinned buffer. pg_blocking_pids() knows nothing of the startup process.
 *
 * From 19 on a promotion ends with a barrier, which every process has to accept. A process does not accept it while it waits for a silent client,
 * in the middle of a login or with a result that the client does not read. A fresh login is spared, because it will probably end by itself.
 */
export const TERMINATE_REPLAY_BLOCKERS = `SELECT a.pid, s.pid AS startup, pg_catalog.pg_terminate_backend(a.pid) AS terminated
FROM pg_catalog.pg_stat_get_activity(NULL) s, pg_catalog.pg_stat_get_activity(NULL) a
WHERE s.backend_type = 'startup' AND a.pid <> pg_catalog.pg_backend_pid()
  AND CASE
    WHEN s.wait_event = 'ProcSignalBarrier' THEN a.backend_type IN ('client backend', 'walsender')
      AND ((a.state = 'starting' AND a.backend_start < pg_catalog.now() - interval '2 s') OR a.wait_event = 'ClientWrite')
    WHEN a.backend_type <> 'client backend' THEN false
    WHEN s.wait_event_type = 'Lock' THEN a.pid IN (
      SELECT held.pid FROM pg_catalog.pg_locks held JOIN pg_catalog.pg_locks wanted USING (locktype, database, relation)
      WHERE wanted.pid = s.pid AND NOT wanted.granted AND held.granted)
    WHEN s.wait_event = 'RecoveryConflictSnapshot' THEN a.backend_xmin IS NOT NULL
    WHEN s.wait_event IN ('RecoveryConflictTablespace', 'BufferPin', 'BufferCleanup') THEN a.xact_start IS NOT NULL
    ELSE s.wait_event IS NULL AND pg_catalog.current_setting('server_version_num')::int < 130000 AND a.backend_xmin IS NOT NULL
  END`

/**
 * Except for a lock, the startup process polls for the end of a conflict, and sleeps for up to 1 s each time. A signal ends that sleep.
 * SIGUSR1 only makes a PostgreSQL process check its flags, of which none is set.
 */
export async function wakeStartup(
  pid: number,
  server: Pick<WatchedServer, 'current' | 'watchSignal'>,
  clock: Clock,
): Promise<void> {
  for (const ms of WAKE_AFTER_MS) {
    await clock.sleep(ms, server.watchSignal)
    const postmaster = server.watchSignal.aborted ? null : server.current()
    if (!postmaster || processStat(pid)?.parent !== postmaster.pid) return
    signalProcess(pid, 'SIGUSR1')
  }
}

/** A DBA who has raised `max_standby_streaming_delay` above its default has chosen to let replay wait for queries. */
export const DELAY_IS_NOT_RAISED = `(SELECT setting::int BETWEEN 0 AND boot_val::int
  FROM pg_catalog.pg_settings WHERE name = 'max_standby_streaming_delay')`

/** Resumes a paused replay. From version 13 on a promotion does that by itself. */
export const RESUME_PAUSED_REPLAY = `SELECT pg_catalog.pg_wal_replay_resume()
WHERE CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_is_wal_replay_paused() END`

/*
 * From PostgreSQL 19 on a promotion ends with a barrier, which every process has to accept. The archiver and the checkpointer do not accept it while
 * they run a command, so an archive that hangs would prevent every failover. The agent therefore kills a command that holds up the barrier.
 *
 * Invariant: PostgreSQL sees a killed command fail. The shell dies before the programs that it has started, because it could otherwise go on and
 * exit with 0, as in `upload | tee log`, and the segment would count as archived. The archiver logs that death as FATAL and is started again, which
 * disturbs no other process.
 */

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
