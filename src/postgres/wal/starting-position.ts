import { lsn, maxLsn } from '../../cluster/wal/lsn.ts'
import type { LocalPosition } from '../../ports/postgres-recovery.ts'
import { stoppedPosition } from '../core/stopped-position.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { readLocalWal } from '../diverged/local-wal.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { segmentOf, startupProcess } from '../restore-command/calls.ts'
import type { Commands } from '../tools/command-runner.ts'
import { measureWal } from './measure-wal.ts'

interface PositionParts {
  readonly commands: Commands
  readonly dataDirectory: LocalDataDirectory
  readonly server: WatchedServer
}

/**
 * How far a standby is that accepts no connections yet. Its control file lags behind its replay, which may have passed the leader's
 * fork. So once the replay has reached the last segment, the end of the WAL counts.
 */
export async function startingPosition(parts: PositionParts, signal: AbortSignal): Promise<LocalPosition | null> {
  const { dataDirectory, server } = parts
  const control = await dataDirectory.controlData(signal)
  const recorded = stoppedPosition(control)
  const postmaster = server.current()
  const startup = postmaster && startupProcess(postmaster)
  const replaying = startup && segmentOf(startup)
  if (!recorded || !replaying) return recorded
  const wal = await readLocalWal(dataDirectory, control).catch(() => null)
  const last = wal?.segments.findLast(({ timeline }) => timeline === wal.timeline)
  if (!wal || !last || replaying < last.name.slice(8)) return recorded
  const from = maxLsn(recorded.lsn, lsn(last.begin - wal.segmentBytes))
  const end = await measureWal(parts, from, signal)
  return end && end.lsn > from ? { timeline: end.timeline, lsn: end.lsn, inRecovery: true } : recorded
}
