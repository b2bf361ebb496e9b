import { later } from '../../../src/cluster/time.ts'
import { type Timeline, timeline } from '../../../src/cluster/wal/timeline.ts'
import type { StartOutcome } from '../../../src/ports/postgres.ts'
import { overdueStart, startLimitMs } from '../../../src/postgres/core/start-role.ts'
import type { Limit } from '../engine/call.ts'
import { askServer, type Local, waitUntil } from './context.ts'

/** Launches the server with the files as they are, and waits until it accepts connections or the wait ends. */
export async function startServer(
  local: Local,
  timeoutMs: number | null,
  signal: AbortSignal,
  isWaitOver = (): boolean => false,
): Promise<StartOutcome> {
  const { server, clock } = local
  if (server.postmaster === null && !server.launch()) return 'failed'
  const deadline = later(clock.now(), startLimitMs(timeoutMs, null))
  await waitUntil(local, () => server.postmaster?.phase !== 'starting' || isWaitOver(), { deadline, signal })
  if (server.postmaster === null) return 'failed'
  if (server.postmaster.phase === 'ready') return 'running'
  if (signal.aborted || server.postmaster.phase !== 'starting') return 'failed'
  return isWaitOver() ? 'starting' : overdueStart(timeoutMs, true)
}

export async function takeCheckpoint(local: Local, limit: Limit): Promise<boolean> {
  const { postmaster } = local.server
  if (postmaster?.phase !== 'ready') return false
  let done = false
  postmaster.checkpoint(() => {
    done = true
    local.server.changed()
  })
  await waitUntil(local, () => done || postmaster.phase !== 'ready', limit)
  return done
}

export async function promoteServer(
  local: Local,
  waitMs: number,
  signal: AbortSignal,
  begins: Timeline,
): Promise<boolean> {
  const { server, clock } = local
  // The new timeline must get the number `begins`. A real agent makes PostgreSQL skip the lower numbers by writing placeholder history files for
  // them.
  if (server.files) server.files.newestTimeline = timeline(Math.max(server.files.newestTimeline, begins - 1))
  server.postmaster?.promote()
  return waitUntil(local, () => server.isWritable, { signal, deadline: later(clock.now(), waitMs) })
}

export function reloadServer(local: Local): void {
  local.server.postmaster?.reload()
}

/** `pg_isready`. */
export async function isReady(local: Local, signal: AbortSignal): Promise<'accepting' | 'rejecting' | 'no answer'> {
  if (local.server.postmaster === null) return 'no answer'
  const deadline = later(local.clock.now(), 3000)
  const answered = await askServer(local, { signal, deadline }, 2, () => true)
  if (answered) return 'accepting'
  return local.server.postmaster?.process.isRunning ? 'rejecting' : 'no answer'
}
