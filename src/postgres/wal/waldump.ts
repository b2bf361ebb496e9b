import { type Lsn, printLsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import { LEAST_SEGMENT_BYTES } from '../../cluster/wal/wal-segment.ts'
import { isSegmentSwitch, parseWalRecord, SEGMENT_HEADER_BYTES, type WalRecord } from '../../pg-tools/wal-record.ts'
import type { ControlData, ShutdownPositions } from '../../ports/postgres-data.ts'
import { C_LOCALE } from '../control-data.ts'
import type { Commands, RunResult } from '../tools/command-runner.ts'

export interface Segment {
  readonly name: string
  readonly timeline: Timeline
  readonly begin: Lsn
}

/** What one run of pg_waldump can read: consecutive segments of one timeline. */
export interface SegmentRun {
  readonly segments: readonly Segment[]
  readonly from: Lsn
  readonly to: Lsn
}

/** A timeline of a data directory, or certain segments of a WAL directory. */
export type WalSource =
  | { readonly dataDir: string; readonly timeline: Timeline }
  | { readonly path: string; readonly run: SegmentRun }

export interface WalQuery {
  readonly from: Lsn
  readonly limit?: number
  /** The records to report. pg_waldump 12 has no `--quiet`. It verifies every record, whichever it prints. */
  readonly resourceManager?: string
  readonly onRecord: (record: WalRecord) => void
}

/** Runs pg_waldump on this member's WAL. */
export function readWal(
  commands: Commands,
  source: WalSource,
  { from, limit, resourceManager, onRecord }: WalQuery,
  signal: AbortSignal,
): Promise<RunResult> {
  const filters = [...(limit ? ['-n', String(limit)] : []), ...(resourceManager ? ['-r', resourceManager] : [])]
  return commands.tool('pg_waldump', ['-s', printLsn(from), ...filters, ...sourceArguments(source, from)], {
    env: { ...C_LOCALE, TZ: 'UTC', ...('dataDir' in source && { PGDATA: source.dataDir }) },
    signal,
    onOutputLine: (line) => {
      const record = parseWalRecord(line)
      if (record) onRecord(record)
    },
  })
}

function sourceArguments(source: WalSource, from: Lsn): readonly string[] {
  if ('dataDir' in source) return ['-t', String(source.timeline)]
  const { segments, to } = source.run
  // Without file names pg_waldump takes the segment size from any file in the directory, and fails on a preallocated one.
  const names = [segments.findLast(({ begin }) => begin <= from)?.name ?? '', segments.at(-1)?.name ?? '']
  return ['-p', source.path, '-e', printLsn(to), ...names]
}

/** The first valid record at or after `from`. */
export async function readWalRecord(
  commands: Commands,
  source: WalSource,
  from: Lsn,
  signal: AbortSignal,
): Promise<WalRecord | null> {
  const records: WalRecord[] = []
  await readWal(commands, source, { from, limit: 1, onRecord: (record) => records.push(record) }, signal)
  return records[0] ?? null
}

/**
 * Where a cleanly stopped primary ended. Archiving makes it switch the segment before the
 * shutdown checkpoint; a standby that has everything before that switch has all data.
 * @returns `null` when it was not shut down cleanly, or the record before its checkpoint is needed and cannot be found
 */
export async function shutdownPositions(
  commands: Commands,
  dataDir: string,
  control: ControlData | null,
  signal: AbortSignal,
): Promise<ShutdownPositions | null> {
  if (control?.clusterState !== 'shut down') return null
  const { checkpointLsn: checkpoint, checkpointTimeline: timeline } = control
  if (checkpoint === null || timeline === null) return null
  // The record after a segment switch is the first of its segment, so a checkpoint further inside follows no switch. Its record need not be checked
  // either, because PostgreSQL writes `shut down` into the control file only after it has flushed that record.
  if (checkpoint % LEAST_SEGMENT_BYTES > SEGMENT_HEADER_BYTES) return { checkpoint, previous: checkpoint }
  const record = await readWalRecord(commands, { dataDir, timeline }, checkpoint, signal)
  if (!record || !isShutdownCheckpoint(record) || record.lsn !== checkpoint) return null
  const before = await readWalRecord(commands, { dataDir, timeline }, record.previous, signal)
  return { checkpoint, previous: before && isSegmentSwitch(before) ? before.lsn : checkpoint }
}

function isShutdownCheckpoint({ resourceManager, description }: WalRecord): boolean {
  const text = description.toLowerCase()
  return resourceManager === 'XLOG' && text.startsWith('checkpoint') && text.endsWith('shutdown')
}
