/*
 * A former primary's WAL after the fork point may hold only records that change no data, such as its shutdown checkpoint. The position of its last
 * real change shows whether a rewind loses anything.
 */
import type { WalRecord } from '../../pg-tools/wal-record.ts'
import type { LastChange, LocalPosition } from '../../ports/postgres-recovery.ts'
import type { Commands } from '../tools/command-runner.ts'
import { readWalRecord } from '../wal/waldump.ts'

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
