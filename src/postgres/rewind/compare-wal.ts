/*
 * Two timelines with the same number and the same switchpoint have identical history files, and only their WAL tells them apart. Every copy of one
 * history has the same bytes at the same LSN, while the records of two primaries differ in their timestamps, links and checksums. So this file
 * compares two pages of the segment in which the local WAL ends. The leader has that segment whenever this member could stream from it.
 */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { timelineHex } from '../../cluster/wal/timeline.ts'
import { segmentName } from '../../cluster/wal/wal-segment.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import type { WalMatch, WalQuestion } from '../../ports/postgres-recovery.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { askUpstream, type UpstreamContext } from '../connection/upstream.ts'
import { walSizes } from '../control-data.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { readPart } from '../files.ts'

const read = (offset: string, length: string): string =>
  `pg_catalog.encode(pg_catalog.pg_read_binary_file($1::text, ${offset}::bigint, ${length}::bigint, true), 'hex')`
const READ = `SELECT ${read('$2', '$3')} AS last, ${read('0', '$4')} AS first`
/** Where a page header has the LSN of its page (`xlp_pageaddr`). A recycled segment has an older one there, and the padding after a switch has 0. */
const ADDRESS_AT = 8

type Parts = UpstreamContext & { readonly dataDirectory: LocalDataDirectory }

export async function compareWal(
  parts: Parts,
  upstream: Upstream,
  { timeline, end, leader }: WalQuestion,
  signal: AbortSignal,
): Promise<WalMatch> {
  const { dataDirectory } = parts
  const control = await dataDirectory.controlData(signal)
  // Until a copy or a rewound server is consistent, its control file names a position that its WAL may not have reached.
  const isCopying = !/^0\/0+$/.test(control?.items['Backup start location'] ?? '')
  if (isCopying || (await dataDirectory.hasBackupLabel())) return 'unknown'
  const { pageBytes, segmentBytes } = walSizes(control)
  const segment = Math.floor((end - 1) / segmentBytes)
  const begin = segment * segmentBytes
  const lastAt = Math.floor((end - 1 - begin) / pageBytes) * pageBytes
  const [lastBytes, firstBytes] = [end - begin - lastAt, Math.min(pageBytes, end - begin)]
  // A promotion copies the unfinished segment into a file of the new timeline, and may rename the old file.
  const holder = leader.history.find(({ switchpoint }) => switchpoint >= begin + segmentBytes) ?? leader
  const theirFile = `pg_wal/${segmentName(timelineHex(holder.timeline), segment, segmentBytes)}`
  const [folder, ownName] = [walFolder(dataDirectory.path), segmentName(timelineHex(timeline), segment, segmentBytes)]
  // A standby that has restored this segment from a later timeline replays that file, and its own file may end earlier.
  const names = await readdir(folder).catch(() => [])
  if (names.some((name) => name > ownName && name.slice(8) === ownName.slice(8))) return 'unknown'
  const ownFile = join(folder, ownName)
  const own = await Promise.all([readPage(ownFile, lastAt, lastBytes), readPage(ownFile, 0, firstBytes)])
  if (own.every((page) => page === null)) return 'unknown'
  const question = { sql: READ, parameters: [theirFile, lastAt, lastBytes, firstBytes] }
  const row = (await askUpstream(parts, upstream, question, signal))?.[0]
  if (!row) return 'no answer'
  const matches = [comparePage(own[0], row['last'], begin + lastAt), comparePage(own[1], row['first'], begin)]
  return matches.includes('differs') ? 'differs' : (matches[0] ?? 'unknown')
}

function comparePage(own: Buffer | null, hex: unknown, address: number): WalMatch {
  const theirs = typeof hex === 'string' ? Buffer.from(hex, 'hex') : null
  if (!own || theirs?.length !== own.length || !isPageAt(own, address) || !isPageAt(theirs, address)) return 'unknown'
  return own.equals(theirs) ? 'same' : 'differs'
}

function isPageAt(page: Buffer, address: number): boolean {
  if (page.length < ADDRESS_AT + 8) return false
  return [page.readBigUInt64LE(ADDRESS_AT), page.readBigUInt64BE(ADDRESS_AT)].includes(BigInt(address))
}

/** @returns `null`: the file is missing, unreadable or too short */
async function readPage(path: string, offset: number, length: number): Promise<Buffer | null> {
  const found = await readPart(path, offset, length).catch(() => null)
  return found?.bytesRead === length ? found.buffer : null
}
