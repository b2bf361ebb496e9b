/*
 * Finds with pg_waldump where this member's WAL really ends. Neither the control file nor a restarted standby shows that reliably, and an election
 * must not underrate a member's WAL or overlook damage in it.
 */
import { type Lsn, maxLsn, printLsn } from '../../cluster/wal/lsn.ts'
import { walEnd } from '../../cluster/wal/wal-end.ts'
import { parseEndOfWal, recordEnd, type WalRecord } from '../../pg-tools/wal-record.ts'
import type { LastChange, MeasuredWal } from '../../ports/postgres-recovery.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import type { Commands, RunResult } from '../tools/command-runner.ts'
import { endOfRecords, endOfWrittenPages, type LocalWal, readLocalWal, runsFrom } from './local-wal.ts'
import type { SegmentRun } from './waldump.ts'
import { readWal, readWalRecord, type WalQuery } from './waldump.ts'

interface WalParts {
  readonly commands: Commands
  readonly dataDirectory: LocalDataDirectory
}

type RecordFilter = Pick<WalQuery, 'resourceManager' | 'onRecord'>

/**
 * Reads `pg_wal` as recovery would, without changing it.
 *
 * A crash can tear only the last record, because PostgreSQL syncs a segment before it writes the next. So a valid record in a segment after the first
 * unreadable record shows damage: recovery would stop at the unreadable record, without an error.
 * @param replayed where the reading begins, such as a running standby's replay position; `null`: where recovery of the stopped server begins
 * @returns `null`: it could not be measured, for example because recovery will fetch WAL from an archive
 */
export async function measureWal(
  parts: WalParts,
  replayed: Lsn | null,
  signal: AbortSignal,
): Promise<MeasuredWal | null> {
  // A standby accepts connections only after a RUNNING_XACTS record without subtransaction overflow. This says whether such a record was read, and is
  // `null` if there was no RUNNING_XACTS record at all.
  let hasCompleteSnapshot: boolean | null = null
  const onRecord = ({ description }: WalRecord): void => {
    if (description.includes('RUNNING_XACTS')) hasCompleteSnapshot ||= !/subxid ov/.test(description)
  }
  const read = await readToEnd(parts, replayed, { resourceManager: 'Standby', onRecord }, signal)
  if (!read) return null
  const { wal, end, beyond } = read
  const damage =
    beyond === null ? null : `pg_wal cannot be read after ${printLsn(end)}, but goes on at ${printLsn(beyond)}`
  return {
    lsn: walEnd(end),
    timeline: wal.timeline,
    damage,
    // The pages of a torn last record are looked for only in undamaged WAL, because gigabytes of pages may follow damage.
    pagesEnd: damage === null ? await endOfWrittenPages(wal, end) : end,
    opensAsStandby: hasCompleteSnapshot ?? true,
  }
}

/** Finds the end of a stopped server's WAL without pg_waldump. @returns `null`: the files cannot be read in time */
export async function measureByLengths({ dataDirectory }: WalParts, signal: AbortSignal): Promise<MeasuredWal | null> {
  const control = await dataDirectory.controlData(signal)
  const wal = control && (await readLocalWal(dataDirectory, control).catch(() => null))
  const end = wal && (await endOfRecords(wal, signal).catch(() => null))
  if (!wal || end === null) return null
  return { lsn: walEnd(end), timeline: wal.timeline, damage: null, pagesEnd: end, opensAsStandby: false }
}

/**
 * The value that the OID counter will have after the recovery of a crashed primary.
 * @param atCheckpoint its value at the last checkpoint
 * @returns `null`: the WAL is unreadable or damaged
 */
export async function nextOidInWal(parts: WalParts, atCheckpoint: number, signal: AbortSignal): Promise<number | null> {
  let nextOid = atCheckpoint
  const onRecord = ({ description }: WalRecord): void => {
    const found = /^(?:NEXTOID|CHECKPOINT_SHUTDOWN .*; oid) (\d+)/.exec(description)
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
  readonly runs: readonly SegmentRun[]
  readonly end: Lsn
  /** Where a valid record begins in a segment after `end`, which shows damage; `null`: nowhere. */
  readonly beyond: Lsn | null
}

async function readToEnd(
  { commands, dataDirectory }: WalParts,
  replayed: Lsn | null,
  filter: RecordFilter,
  signal: AbortSignal,
): Promise<ReadWal | null> {
  const control = await dataDirectory.controlData(signal)
  // With a `backup_label`, recovery begins elsewhere than the control file says, and needs WAL that `pg_wal` may lack.
  if (!control?.redoLsn || (await dataDirectory.hasBackupLabel())) return null
  const wal = await readLocalWal(dataDirectory, control).catch(() => null)
  if (!wal) return null
  const reader = new WalReader(commands, wal, signal)
  // A standby has already replayed the WAL up to its minimum recovery point, so the reading can begin there.
  const isStandby = control.clusterState.endsWith('in recovery') || control.clusterState === 'in archive recovery'
  const from = replayed ?? maxLsn(control.redoLsn, isStandby ? control.minRecoveryLsn : null)
  // The last checkpoint record must be readable. Otherwise the WAL may be encrypted, or pg_waldump of another version, and its end cannot be found.
  const [atCheckpoint] = runsFrom(wal, control.checkpointLsn ?? from)
  if (!atCheckpoint || !(await reader.firstRecord(atCheckpoint, atCheckpoint.from))) return null
  const runs = runsFrom(wal, from)
  const end = await reader.endOf(runs, from, filter)
  if (end === null) return null
  const beyond = await reader.recordBeyond(runs, end)
  return signal.aborted ? null : { wal, reader, runs, end, beyond }
}

/** Reads the local WAL with pg_waldump, one run at a time. A run is a series of consecutive segments of one timeline. */
class WalReader {
  readonly #commands: Commands
  readonly #wal: LocalWal
  readonly #signal: AbortSignal

  constructor(commands: Commands, wal: LocalWal, signal: AbortSignal) {
    this.#commands = commands
    this.#wal = wal
    this.#signal = signal
  }

  /** Where the unbroken WAL that begins at `from` ends. Returns `null` if pg_waldump failed for another reason than the WAL. */
  async endOf(runs: readonly SegmentRun[], from: Lsn, filter: RecordFilter): Promise<Lsn | null> {
    let end = from
    for (const [i, run] of runs.entries()) {
      if (run.from > end) break
      const { code, stderr } = await this.#read(run, { from: run.from, ...filter })
      // pg_waldump reports the end of the WAL as an error.
      const stop = parseEndOfWal(stderr)
      // A run of segments without a valid record need not be the end of the WAL: the last part of a timeline may hold only the tail of a record.
      if (code === 0 || (stop?.lastValid === null && runs[i + 1]?.from === run.to)) {
        end = run.to
        continue
      }
      if (stop?.lastValid === null) break
      const record = stop && (await this.firstRecord(run, stop.lastValid))
      return record && maxLsn(end, recordEnd(record, this.#wal))
    }
    return end
  }

  /** Finds the last complete record. pg_waldump has to print every record for that, so the search goes backwards, one segment at a time. */
  async lastRecord(runs: readonly SegmentRun[]): Promise<LastChange | null> {
    for (const run of runs.toReversed())
      for (const { begin } of run.segments.toReversed()) {
        let last = null as WalRecord | null
        const onRecord = (record: WalRecord): void => {
          last = record
        }
        const { code, stderr } = await this.#read(run, { from: maxLsn(begin, run.from), onRecord })
        if (code !== 0 && !parseEndOfWal(stderr)) return null
        if (last) return { begin: last.lsn, end: recordEnd(last, this.#wal) }
      }
    return null
  }

  /** Where a valid record begins in a segment after `end`; `null`: nowhere. */
  async recordBeyond(runs: readonly SegmentRun[], end: Lsn): Promise<Lsn | null> {
    for (const run of runs)
      for (const { begin } of run.segments.filter((segment) => segment.begin >= end)) {
        const record = await this.firstRecord(run, maxLsn(begin, run.from))
        if (record) return record.lsn
      }
    return null
  }

  firstRecord(run: SegmentRun, from: Lsn): Promise<WalRecord | null> {
    return readWalRecord(this.#commands, { path: this.#wal.path, run }, from, this.#signal)
  }

  #read(run: SegmentRun, query: WalQuery): Promise<RunResult> {
    return readWal(this.#commands, { path: this.#wal.path, run }, query, this.#signal)
  }
}
