import { type Lsn, lsn, maxLsn, parseLsn, printLsn } from '../cluster/lsn.ts'
import { walEnd } from '../cluster/wal-end.ts'
import type { LastChange, MeasuredWal } from '../ports/postgres-recovery.ts'
import type { Commands } from './command-runner.ts'
import { C_LOCALE } from './control-data.ts'
import type { LocalDataDirectory } from './data-directory.ts'
import { endOfWrittenPages, type LocalWal, readLocalWal, runsFrom, type SegmentRun } from './diverged/local-wal.ts'

const DEFAULT_PAGE_BYTES = 8192
const PAGE_HEADER_BYTES = 24
const SEGMENT_HEADER_BYTES = 40
const ALIGNMENT_BYTES = 8

interface WalParts {
  readonly commands: Commands
  readonly dataDirectory: LocalDataDirectory
}

/** The records to print. pg_waldump 12 has no `--quiet`. It verifies every record, whichever it prints. */
interface Interest {
  readonly resourceManager: string
  readonly onRecord: (line: string) => void
}

/** pg_waldump names the last valid record when the next one is invalid. */
const STOPPED_AFTER = /error in WAL record at ([0-9A-F]+\/[0-9A-F]+)/
const FOUND_NONE = /could not find a valid record after/

/**
 * Reads `pg_wal` as recovery would, without changing it.
 *
 * A crash can tear only the last record, because PostgreSQL syncs a segment before it writes the next. So a valid record in a
 * segment after the end shows damage: recovery would stop early and say nothing.
 * @param replayed how far a running standby is; `null`: where recovery of the stopped server begins
 * @returns `null`: it could not be measured, for example because recovery will fetch WAL from an archive
 */
export async function measureWal(
  parts: WalParts,
  replayed: Lsn | null,
  signal: AbortSignal,
): Promise<MeasuredWal | null> {
  // Whether a snapshot of the running transactions was complete; `null`: none was read.
  let hasCompleteSnapshot: boolean | null = null
  const onRecord = (line: string): void => {
    if (line.includes('RUNNING_XACTS')) hasCompleteSnapshot ||= !/subxid ov/.test(line)
  }
  const read = await readToEnd(parts, replayed, { resourceManager: 'Standby', onRecord }, signal)
  if (!read) return null
  const { wal, end, beyond, pageBytes } = read
  const damage =
    beyond === null ? null : `pg_wal cannot be read after ${printLsn(end)}, but goes on at ${printLsn(beyond)}`
  return {
    lsn: walEnd(end),
    timeline: wal.timeline,
    damage,
    // Damage is no torn record, and gigabytes of pages may follow it.
    pagesEnd: damage === null ? await endOfWrittenPages(wal, end, pageBytes) : end,
    opensAsStandby: hasCompleteSnapshot ?? true,
  }
}

/** The OID counter where the recovery of a crashed primary will end. @returns `null`: the WAL is unreadable or damaged */
export async function nextOidInWal(parts: WalParts, atCheckpoint: number, signal: AbortSignal): Promise<number | null> {
  let nextOid = atCheckpoint
  const onRecord = (line: string): void => {
    const found = /desc: (?:NEXTOID|CHECKPOINT_SHUTDOWN .*; oid) (\d+)/.exec(line)
    if (found) nextOid = Number(found[1])
  }
  const read = await readToEnd(parts, null, { resourceManager: 'XLOG', onRecord }, signal)
  return read?.beyond === null ? nextOid : null
}

/** The last complete record of a stopped server. @returns `null`: the WAL is unreadable or damaged */
export async function lastWalRecord(parts: WalParts, signal: AbortSignal): Promise<LastChange | null> {
  const redo = (await parts.dataDirectory.controlData(signal))?.redoLsn ?? null
  const read = await readToEnd(parts, redo, { resourceManager: 'XLOG', onRecord: () => {} }, signal)
  return read?.beyond === null ? read.reader.lastRecord(read.runs) : null
}

interface ReadWal {
  readonly wal: LocalWal
  readonly reader: WalReader
  readonly pageBytes: number
  readonly runs: readonly SegmentRun[]
  readonly end: Lsn
  /** Where a valid record begins after the end. */
  readonly beyond: Lsn | null
}

async function readToEnd(
  { commands, dataDirectory }: WalParts,
  replayed: Lsn | null,
  interest: Interest,
  signal: AbortSignal,
): Promise<ReadWal | null> {
  const control = await dataDirectory.controlData(signal)
  if (!control?.redoLsn || (await dataDirectory.hasBackupLabel())) return null
  const wal = await readLocalWal(dataDirectory, control).catch(() => null)
  if (!wal) return null
  const pageBytes = Number(control.items['WAL block size']) || DEFAULT_PAGE_BYTES
  const reader = new WalReader(commands, wal, pageBytes, signal)
  const isStandby = control.clusterState.endsWith('in recovery') || control.clusterState === 'in archive recovery'
  const from = replayed ?? maxLsn(control.redoLsn, isStandby ? control.minRecoveryLsn : null)
  // With encrypted WAL, or a pg_waldump of another version, finding no record proves nothing.
  const [atCheckpoint] = runsFrom(wal, control.checkpointLsn ?? from)
  if (!atCheckpoint || !(await reader.firstRecord(atCheckpoint, atCheckpoint.from))) return null
  const runs = runsFrom(wal, from)
  const end = await reader.endOf(runs, from, interest)
  if (end === null) return null
  const beyond = await reader.recordBeyond(runs, end)
  return signal.aborted ? null : { wal, reader, pageBytes, runs, end, beyond }
}

interface WalRecordSize {
  readonly begin: Lsn
  readonly bytes: number
  /** A segment switch, which takes up the rest of its segment. */
  readonly isSwitch?: boolean
}

class WalReader {
  readonly #commands: Commands
  readonly #wal: LocalWal
  readonly #pageBytes: number
  readonly #signal: AbortSignal

  constructor(commands: Commands, wal: LocalWal, pageBytes: number, signal: AbortSignal) {
    this.#commands = commands
    this.#wal = wal
    this.#pageBytes = pageBytes
    this.#signal = signal
  }

  /** @returns `null`: pg_waldump failed for another reason than the WAL */
  async endOf(runs: readonly SegmentRun[], from: Lsn, { resourceManager, onRecord }: Interest): Promise<Lsn | null> {
    let end = from
    for (const [i, run] of runs.entries()) {
      if (run.from > end) break
      const { code, stderr } = await this.#dump(run, run.from, ['-r', resourceManager], onRecord)
      // The rest of a timeline may hold only the tail of a record.
      if (code === 0 || (FOUND_NONE.test(stderr) && runs[i + 1]?.from === run.to)) {
        end = run.to
        continue
      }
      if (FOUND_NONE.test(stderr)) break
      const last = parseLsn(STOPPED_AFTER.exec(stderr)?.[1])
      const record = last === null ? null : await this.firstRecord(run, last)
      return record && maxLsn(end, recordEnd(record, this.#pageBytes, this.#wal.segmentBytes))
    }
    return end
  }

  /** Prints every record, so it goes back only as many segments as it must. */
  async lastRecord(runs: readonly SegmentRun[]): Promise<LastChange | null> {
    for (const run of runs.toReversed())
      for (const { begin } of run.segments.toReversed()) {
        let last = ''
        const { code, stderr } = await this.#dump(run, maxLsn(begin, run.from), [], (line) => {
          if (line.startsWith('rmgr: ')) last = line
        })
        if (code !== 0 && !STOPPED_AFTER.test(stderr) && !FOUND_NONE.test(stderr)) return null
        const record = parseRecordSize(last)
        if (record) return { begin: record.begin, end: recordEnd(record, this.#pageBytes, this.#wal.segmentBytes) }
      }
    return null
  }

  /** Where a valid record begins in a segment after `end`; `null`: nowhere. */
  async recordBeyond(runs: readonly SegmentRun[], end: Lsn): Promise<Lsn | null> {
    for (const run of runs)
      for (const { begin } of run.segments.filter((segment) => segment.begin >= end)) {
        const record = await this.firstRecord(run, maxLsn(begin, run.from))
        if (record) return record.begin
      }
    return null
  }

  async firstRecord(run: SegmentRun, from: Lsn): Promise<WalRecordSize | null> {
    return parseRecordSize((await this.#dump(run, from, ['-n', '1'])).stdout)
  }

  #dump(
    { segments, to }: SegmentRun,
    from: Lsn,
    options: readonly string[],
    onOutputLine?: (line: string) => void,
  ): ReturnType<Commands['tool']> {
    const names = [segments.findLast(({ begin }) => begin <= from)?.name ?? '', segments.at(-1)?.name ?? '']
    const args = ['-p', this.#wal.path, '-s', printLsn(from), '-e', printLsn(to), ...options, ...names]
    return this.#commands.tool('pg_waldump', args, {
      env: C_LOCALE,
      signal: this.#signal,
      ...(onOutputLine && { onOutputLine }),
    })
  }
}

function parseRecordSize(printed: string): WalRecordSize | null {
  const match = /len \(rec\/tot\):\s*\d+\/\s*(\d+),.*?\blsn: ([0-9A-F/]+),/.exec(printed)
  const begin = parseLsn(match?.[2])
  const isSwitch = /^rmgr: XLOG .*desc: SWITCH/.test(printed)
  return match && begin !== null ? { begin, bytes: Number(match[1]), isSwitch } : null
}

/** Where a record ends, as PostgreSQL reports positions: after the page headers within it, and aligned. */
export function recordEnd({ begin, bytes, isSwitch }: WalRecordSize, pageBytes: number, segmentBytes: number): Lsn {
  let at: number = begin
  let left = bytes
  for (let room = pageBytes - (at % pageBytes); left > room; room = pageBytes - (at % pageBytes)) {
    left -= room
    at += room
    at += at % segmentBytes === 0 ? SEGMENT_HEADER_BYTES : PAGE_HEADER_BYTES
  }
  const unit = isSwitch ? segmentBytes : ALIGNMENT_BYTES
  return lsn(Math.ceil((at + left) / unit) * unit)
}
