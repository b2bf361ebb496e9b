/*
 * The agent reads a server's WAL without the server's help, to find where it ends, and to save diverged WAL before a rewind discards it. For that,
 * this file lists the segments in `pg_wal`, and the timeline history, from the files alone. A file's name does not prove its content, because
 * PostgreSQL recycles old segments under future names.
 */

import { createReadStream } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { type Lsn, lsn, maxLsn } from '../../cluster/wal/lsn.ts'
import { type Ancestry, controlTimeline, historyFileName, type Timeline, timeline } from '../../cluster/wal/timeline.ts'
import { segmentStart } from '../../cluster/wal/wal-segment.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import type { WalSizes } from '../../pg-tools/wal-record.ts'
import type { ControlData } from '../../ports/postgres-data.ts'
import { walSizes } from '../control-data.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { readPart } from '../files.ts'
import { spansFrom } from './fork.ts'
import type { Segment, SegmentRun } from './waldump.ts'

/** The WAL directory of a stopped server. */
export interface LocalWal extends Ancestry, WalSizes {
  readonly path: string
  /** Segments that PostgreSQL has only preallocated or recycled are left out. */
  readonly segments: readonly Segment[]
  readonly historyFiles: readonly string[]
  /** The control file shows that the WAL reaches at least this position. */
  readonly knownEnd: Lsn
}

/** Works without a control file too: a damaged data directory is a common reason for a new copy. @returns `null`: it has no WAL */
export async function readLocalWal(
  dataDirectory: Pick<LocalDataDirectory, 'path' | 'timelineHistory'>,
  control: ControlData | null,
): Promise<LocalWal | null> {
  const path = walFolder(dataDirectory.path)
  const names = (await readdir(path)).sort()
  // Only the names of whole segments match, so `.partial` files, history files and backup labels are left out.
  const files = names.filter((name) => /^[0-9A-F]{8}000[0-9A-F]{5}00000[0-9A-F]{3}$/.test(name))
  if (!control && files.length === 0) return null
  const segmentBytes = Number(control?.items['Bytes per WAL segment']) || (await stat(join(path, files[0] ?? ''))).size
  const { pageBytes } = walSizes(control)
  const knownEnd = maxLsn(control?.checkpointLsn, control?.minRecoveryLsn)
  const segments: Segment[] = []
  for (const name of files) {
    const begin = lsn(segmentStart(name, segmentBytes))
    // A segment that begins before `knownEnd` needs no check. A later one counts only if its first page was written under its present name.
    if (begin < knownEnd || (await isWritten(join(path, name), begin)))
      segments.push({ name, timeline: timeline(Number.parseInt(name.slice(0, 8), 16)), begin })
  }
  const recorded = controlTimeline(control) || timeline(1)
  const ancestryOf = async (one: Timeline): Promise<Ancestry> => ({
    timeline: one,
    history: (await dataDirectory.timelineHistory(one))?.switches ?? [],
  })
  // The control file of a standby learns of a timeline switch only with the next restartpoint. So the timeline of the newest segment counts instead
  // of the recorded one, if it forked from that one at or after `knownEnd`.
  const newest = await ancestryOf(segments.at(-1)?.timeline ?? recorded)
  const hasSwitched = newest.history.some((line) => line.timeline === recorded && line.switchpoint >= knownEnd)
  const own = hasSwitched ? newest : await ancestryOf(recorded)
  const historyFiles = [...own.history, own]
    .map((line) => historyFileName(line.timeline))
    .filter((name) => names.includes(name))
  return { ...own, path, pageBytes, segmentBytes, segments, historyFiles, knownEnd }
}

/** Returns the LSN of the first page at or after `from` that was not written, that is, the end of the unbroken pages. */
export async function endOfWrittenPages(wal: LocalWal, from: Lsn): Promise<Lsn> {
  const { pageBytes } = wal
  const segments = runsFrom(wal, from).flatMap((run) => run.segments)
  for (let page = lsn(Math.ceil(from / pageBytes) * pageBytes); ; page = lsn(page + pageBytes)) {
    const offset = page % wal.segmentBytes
    const segment = segments.findLast(({ begin }) => begin === page - offset)
    if (!segment || !(await isWritten(join(wal.path, segment.name), page, offset))) return page
  }
}

/** A recycled segment has a new name and old content. `xlp_pageaddr`, at byte 8 of the page header, reveals that. */
async function isWritten(path: string, page: Lsn, offset = 0): Promise<boolean> {
  const header = await readPart(path, offset, 16).catch(() => null)
  // An unreadable segment counts as written, because it may hold commits. pg_waldump will say why it cannot be read.
  return header === null || new BigUint64Array(header.buffer.buffer)[1] === BigInt(page)
}

/**
 * The segments that hold this server's WAL from a position on, in order. They are grouped into runs of consecutive segments of one timeline, because
 * one call of pg_waldump can read no more than that.
 */
export function runsFrom(wal: LocalWal, start: Lsn): readonly SegmentRun[] {
  // A span is the range of this server's WAL on one timeline. The last one has no end.
  const spans = spansFrom(wal, start)
  return spans.flatMap((span, i) => {
    const end = span.to ?? Number.POSITIVE_INFINITY
    const within = wal.segments.filter(({ begin }) => begin + wal.segmentBytes > span.from && begin < end)
    const own = within.filter((one) => one.timeline === span.timeline)
    // A promotion with archiving renames the last segment to `.partial`. The first segment of the next timeline is a copy of it, and is read instead.
    const copy = within.find((one) => spans.slice(i + 1).some((later) => later.timeline === one.timeline))
    const runs: { segments: Segment[]; from: Lsn; to: Lsn }[] = []
    for (const segment of copy && copy.begin !== own.at(-1)?.begin ? [...own, copy] : own) {
      const to = lsn(Math.min(end, segment.begin + wal.segmentBytes))
      const run = runs.at(-1)
      if (run?.to === segment.begin && run.segments[0]?.timeline === segment.timeline) {
        run.segments.push(segment)
        run.to = to
      } else runs.push({ segments: [segment], from: maxLsn(span.from, segment.begin), to })
    }
    return runs
  })
}

/*
 * Follows the lengths of WAL records through the pages of `pg_wal`, for when pg_waldump cannot. That finds pages that are
 * missing or older than their successors, but checks no checksum.
 */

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
