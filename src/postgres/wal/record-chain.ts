/*
 * Follows the lengths of WAL records through the pages of `pg_wal`, for when pg_waldump cannot. That finds pages that are
 * missing or older than their successors, but checks no checksum.
 */
import { createReadStream } from 'node:fs'
import { join } from 'node:path'
import { type Lsn, lsn } from '../../cluster/wal/lsn.ts'
import { type LocalWal, runsFrom } from '../diverged/local-wal.ts'

const CHUNK_BYTES = 1 << 20
const RECORD_HEADER_BYTES = 24
const HAS_CONTINUATION = 1
const HAS_LONG_HEADER = 2
const XLOG_SWITCH = 0x40

const aligned = (bytes: number): number => Math.ceil(bytes / 8) * 8

/** Where the records end that follow each other without a gap, from the segment of the last checkpoint on. */
export async function endOfRecords(wal: LocalWal, signal: AbortSignal): Promise<Lsn> {
  const { segmentBytes, knownEnd } = wal
  const segments = runsFrom(wal, knownEnd).flatMap((run) => run.segments)
  for (let begin = knownEnd - (knownEnd % segmentBytes); ; begin += segmentBytes) {
    const segment = segments.findLast((one) => one.begin === begin)
    const end = segment ? await endInSegment(wal, segment.name, begin, signal) : begin
    if (end < begin + segmentBytes) return lsn(end)
  }
}

async function endInSegment(wal: LocalWal, name: string, begin: number, signal: AbortSignal): Promise<number> {
  const chunks: AsyncIterable<Buffer> = createReadStream(join(wal.path, name), { highWaterMark: CHUNK_BYTES, signal })
  let address = begin
  for await (const chunk of chunks)
    for (let at = 0; at + wal.pageBytes <= chunk.length; at += wal.pageBytes) {
      const used = usedBytes(chunk.subarray(at, at + wal.pageBytes), address)
      if (used === 'switch') return begin + wal.segmentBytes
      if (used < wal.pageBytes) return address + used
      address += wal.pageBytes
    }
  return address
}

/** How far records fill a page. After a `switch` record the rest of the segment stays empty. */
function usedBytes(page: Buffer, address: number): number | 'switch' {
  if (page.readBigUInt64LE(8) !== BigInt(address)) return 0
  const flags = page.readUInt16LE(2)
  let at = (flags & HAS_LONG_HEADER ? 40 : 24) + (flags & HAS_CONTINUATION ? aligned(page.readUInt32LE(16)) : 0)
  while (at < page.length) {
    const length = page.readUInt32LE(at)
    if (length < RECORD_HEADER_BYTES) return at
    const [info = 0, resourceManager] = page.subarray(at + 16, at + 18)
    if (resourceManager === 0 && (info & 0xf0) === XLOG_SWITCH) return 'switch'
    at += aligned(length)
  }
  return page.length
}
