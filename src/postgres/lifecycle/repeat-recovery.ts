import type { SqlSessions } from '../connection/sql-sessions.ts'
import type { Context } from '../context.ts'
import { IDLE_MS, type Idleness, isHung, nextIdleness } from '../monitoring/hung-recovery.ts'
import { processStat, signalProcess, startingProcesses, waitsForEvent } from '../processes/process-table.ts'
import type { WatchedServer } from '../processes/watched-server.ts'

interface Parts extends Pick<Context, 'clock' | 'log'> {
  readonly server: WatchedServer
  readonly sql: Pick<SqlSessions, 'serverVersion'>
}

/**
 * Ends the checkpointer of a primary whose crash recovery hangs (hung-recovery.ts), so that PostgreSQL begins that recovery again.
 * @param before what the last call has returned
 */
export function repeatIfHung({ clock, log, server, sql }: Parts, before: Idleness | null): Idleness | null {
  const postmaster = sql.serverVersion >= 180000 ? server.current() : null
  // Only a primary is checked, because a standby's startup process may wait for WAL. postmaster.pid still says `ready` during the recovery that a
  // postmaster runs by itself after the crash of a backend.
  if (!postmaster || server.role !== 'primary' || server.pidFile()?.status !== 'ready') return before
  const { startup, checkpointer } = startingProcesses(postmaster.pid)
  const processes = [startup, checkpointer].map((pid) => (pid !== null && waitsForEvent(pid) ? processStat(pid) : null))
  const idleness = nextIdleness(before, processes, clock.now())
  if (checkpointer === null || !isHung(idleness, clock.now())) return idleness
  log.warning(
    `Crash recovery has done nothing for ${IDLE_MS / 1000} s. The agent ends the checkpointer, so that PostgreSQL begins it again.`,
  )
  signalProcess(checkpointer, 'SIGQUIT')
  return null
}
