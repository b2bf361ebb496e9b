import { type Lsn, lsn, maxLsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import { parseEndOfWal, recordEnd, type WalRecord } from '../../pg-tools/wal-record.ts'
import type { LastChange, LocalPosition } from '../../ports/postgres-recovery.ts'
import type { Context } from '../context.ts'
import { walSizes } from '../control-data.ts'
import { positionWhileStarting, stoppedPosition } from '../core/stopped-position.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { replayingSegmentOf, startupProcess } from '../restore-command/calls.ts'
import type { Commands } from '../tools/command-runner.ts'
import { readLocalWal } from '../wal/local-wal.ts'
import { measureWal } from '../wal/measure-wal.ts'
import { readWal, readWalRecord } from '../wal/waldump.ts'

/**
 * Returns the LSN at which the shutdown checkpoint record ends, which shows whether a cleanly stopped server has WAL past the leader's fork point. It
 * is 0 if the record is unreadable, or something was written after it.
 */
export async function shutdownCheckpointEnd(
  { commands, log }: Pick<Context, 'commands' | 'log'>,
  dataDirectory: Pick<LocalDataDirectory, 'path' | 'controlData'>,
  { timeline, lsn }: Pick<LocalPosition, 'timeline' | 'lsn'>,
  signal: AbortSignal,
): Promise<Lsn> {
  const records: WalRecord[] = []
  const query = { from: lsn, limit: 2, onRecord: (record: WalRecord) => records.push(record) }
  const { stderr } = await readWal(commands, { dataDir: dataDirectory.path, timeline }, query, signal)
  const control = await dataDirectory.controlData(signal)
  const [record, next] = records
  const isLast = !next && parseEndOfWal(stderr)?.lastValid === lsn && stderr.includes('invalid record length')
  if (control && record?.lsn === lsn && isLast) return recordEnd(record, walSizes(control))
  log.error(
    `Failed to find the end of the shutdown checkpoint: ${[...records.map((one) => one.description), stderr].join('\n')}`,
  )
  return ZERO_LSN
}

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

/*
 * A former primary's WAL after the fork point may hold only records that change no data, such as its shutdown checkpoint. The position of its last
 * real change shows whether a rewind loses anything.
 */

/**
 * The WAL records that a server writes by itself when it shuts down and when it recovers from a crash. With archiving it also switches to a new
 * segment, so that up to 16 MB lie between the last change of data and the end of the WAL.
 */
const BOOKKEEPING: Readonly<Record<string, RegExp>> = {
  XLOG: /^(checkpoint|switch|end_of_recovery|parameter_change|fpw_change)/i,
  Standby: /^running_xacts/i,
}

/** A server that shuts down writes fewer bookkeeping records in a row than this. */
const RECORDS_MAX = 20

/**
 * Finds the last record that changes data, going back from the shutdown checkpoint.
 * @returns `null`: a record on the way cannot be read, or the search has reached its limit
 */
export async function findLastChange(
  commands: Commands,
  dataDir: string,
  { timeline, lsn }: LocalPosition,
  signal: AbortSignal,
): Promise<LastChange | null> {
  let at = lsn
  let end = lsn
  for (let i = 0; i < RECORDS_MAX; i += 1) {
    const record = await readWalRecord(commands, { dataDir, timeline }, at, signal)
    if (!record) return null
    if (!isBookkeeping(record)) return { begin: record.lsn, end }
    end = record.lsn
    at = record.previous
  }
  return null
}

function isBookkeeping({ resourceManager, description }: WalRecord): boolean {
  return BOOKKEEPING[resourceManager]?.test(description) ?? false
}
