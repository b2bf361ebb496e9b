import { type Lsn, printLsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import { parseWalRecord, type WalRecord } from '../../pg-tools/wal-record.ts'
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
