import { lsn, maxLsn } from '../../cluster/wal/lsn.ts'
import type { LocalPosition } from '../../ports/postgres-recovery.ts'
import { positionWhileStarting, stoppedPosition } from '../core/stopped-position.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { readLocalWal } from '../diverged/local-wal.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { replayingSegmentOf, startupProcess } from '../restore-command/calls.ts'
import type { Commands } from '../tools/command-runner.ts'
import { measureWal } from './measure-wal.ts'

interface PositionParts {
  readonly commands: Commands
  readonly dataDirectory: LocalDataDirectory
  readonly server: WatchedServer
}

/**
 * The WAL position of a standby that accepts no connections yet. Its control file lags behind replay, so once the startup process replays the last
 * segment, the end of the WAL is measured instead. The title of that process names its segment.
 */
export async function startingPosition(parts: PositionParts, signal: AbortSignal): Promise<LocalPosition | null> {
  const { dataDirectory, server } = parts
  const control = await dataDirectory.controlData(signal)
  const recorded = stoppedPosition(control)
  const postmaster = server.current()
  const startup = postmaster && startupProcess(postmaster)
  const replaying = startup && replayingSegmentOf(startup)
  if (!recorded || !replaying) return recorded
  const wal = await readLocalWal(dataDirectory, control).catch(() => null)
  const last = wal?.segments.findLast(({ timeline }) => timeline === wal.timeline)
  if (!wal || !last || replaying < last.name.slice(8)) return recorded
  const from = maxLsn(recorded.lsn, lsn(last.begin - wal.segmentBytes))
  return positionWhileStarting(recorded, { from, end: await measureWal(parts, from, signal) })
}
