/** Parses the output of pg_waldump, in the C locale and with `TZ=UTC`. Versions differ in wording and in the padding of LSNs. */
import { type Lsn, lsn, parseLsn } from '../cluster/wal/lsn.ts'

const PAGE_HEADER_BYTES = 24
/** The header of a segment's first page, which the first record follows. */
export const SEGMENT_HEADER_BYTES = 40
const ALIGNMENT_BYTES = 8

const RECORD =
  /^rmgr: (\S+) +len \(rec\/tot\): +\d+\/ *(\d+), tx: +(\d+), lsn: ([^\s,]+), prev ([^\s,]+),.*? desc: (.*)$/s
const TRANSACTION_END = /^(?:COMMIT|ABORT)(?:_PREPARED \d+:)? (\S+) ([\d:]{8}\.\d{3})/

export interface WalRecord {
  readonly resourceManager: string
  readonly lsn: Lsn
  readonly previous: Lsn
  readonly bytes: number
  readonly xid: number
  readonly description: string
}

/** Reads `rmgr: XLOG  len … lsn: 0/02000028, prev 0/01FFF6B8, desc: CHECKPOINT_SHUTDOWN redo …; shutdown`. */
export function parseWalRecord(line: string): WalRecord | null {
  const [, resourceManager = '', bytes, xid, at, before, description = ''] = RECORD.exec(line) ?? []
  const [lsn, previous] = [parseLsn(at), parseLsn(before)]
  if (lsn === null || previous === null) return null
  return { resourceManager, lsn, previous, bytes: Number(bytes), xid: Number(xid), description: description.trim() }
}

export function isSegmentSwitch({ resourceManager, description }: Partial<WalRecord>): boolean {
  return resourceManager === 'XLOG' && /^switch$/i.test(description ?? '')
}

/** Returns the time of a commit or rollback, or `null` if the record is neither. */
export function transactionEndMs({ description }: WalRecord): number | null {
  const found = TRANSACTION_END.exec(description)
  return (found && Date.parse(`${found[1]}T${found[2]}Z`)) || null
}

export interface WalSizes {
  readonly pageBytes: number
  readonly segmentBytes: number
}

/**
 * Returns the LSN at which a record ends, as PostgreSQL reports it. That includes the page headers within the record and the alignment. A
 * segment switch takes up the rest of its segment.
 */
export function recordEnd(
  record: Pick<WalRecord, 'lsn' | 'bytes'> & Partial<WalRecord>,
  { pageBytes, segmentBytes }: WalSizes,
): Lsn {
  let at: number = record.lsn
  let left = record.bytes
  for (let room = pageBytes - (at % pageBytes); left > room; room = pageBytes - (at % pageBytes)) {
    left -= room
    at += room
    at += at % segmentBytes === 0 ? SEGMENT_HEADER_BYTES : PAGE_HEADER_BYTES
  }
  const unit = isSegmentSwitch(record) ? segmentBytes : ALIGNMENT_BYTES
  return lsn(Math.ceil((at + left) / unit) * unit)
}

/**
 * Parses pg_waldump's error at an invalid record. The message is the same for damage and for the end of the WAL.
 * @returns the last valid record, if there was one, or `null` if the error has another cause
 */
export function parseEndOfWal(error: string): { readonly lastValid: Lsn | null } | null {
  if (error.includes('could not find a valid record after')) return { lastValid: null }
  const lastValid = parseLsn(/error in WAL record at ([0-9A-F]+\/[0-9A-F]+)/.exec(error)?.[1])
  return lastValid === null ? null : { lastValid }
}
