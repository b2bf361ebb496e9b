/*
 * PostgreSQL 18 can overlook a checkpointer that dies at the very beginning of a restart after a crash, as on a full disk. The startup
 * process then waits for ever for its end-of-recovery checkpoint, also after the disk has room again.
 *
 * Invariant: crash recovery counts as hung only if the startup process and the checkpointer have both waited for an event, without
 * using the CPU, at every sample in `IDLE_MS`. In a working crash recovery one of them always computes or waits for the disk.
 */
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Context } from '../context.ts'
import type { ProcessStat } from '../processes/process-table.ts'
import { processStat, signalProcess, startingProcesses, waitsForEvent } from '../processes/process-table.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'

export const IDLE_MS = 10_000

export interface Idleness {
  /** Changes when a process works or is replaced. */
  readonly mark: string
  readonly since: Instant
}

/**
 * Tracks since when both processes have been idle.
 * @param processes the startup process and the checkpointer; `null` for one that is missing or waits for no event
 * @returns `null` if they are not idle
 */
export function nextIdleness(
  before: Idleness | null,
  processes: readonly (Pick<ProcessStat, 'pid' | 'state' | 'cpuMs'> | null)[],
  now: Instant,
): Idleness | null {
  if (!processes.every((one) => one?.state === 'S')) return null
  const fingerprint = processes.map((one) => `${one?.pid} ${one?.cpuMs}`).join()
  return before?.mark === fingerprint ? before : { mark: fingerprint, since: now }
}

/**
 * Outside a pause, the agent cures a hung recovery by ending the checkpointer, so that it begins again. Where `/proc/PID/wchan` cannot be read,
 * no process counts as idle, and the hang goes unnoticed.
 */
export function isHung(idleness: Idleness | null, now: Instant): boolean {
  return idleness !== null && elapsedMs(idleness.since, now) >= IDLE_MS
}

interface Parts extends Pick<Context, 'clock' | 'log'> {
  readonly server: WatchedServer
  readonly sql: Pick<SqlSessions, 'serverVersion'>
}

/**
 * Ends the checkpointer of a primary whose crash recovery hangs, so that PostgreSQL begins that recovery again.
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
