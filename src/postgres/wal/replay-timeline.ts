/**
 * Finds the timeline of a standby's replay in `pg_wal`. PostgreSQL itself tells it only to a new replication connection, and a failover must
 * not depend on a login or a free WAL sender.
 *
 * Invariant: the last replayed record was read from a file in `pg_wal` that has its segment number. The newest such file gives the answer,
 * unless a file of an older timeline has other WAL for the same positions. The server may then have replayed either.
 */

import { open, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import { historyFileName, parseTimelineHistory, type Timeline, timeline } from '../../cluster/wal/timeline.ts'
import { segmentName } from '../../cluster/wal/wal-segment.ts'

const PAGE_BYTES = 8192

/** @returns `null` if the files allow more than one answer. It throws if a file cannot be read. */
export async function replayTimeline(
  walDirectory: string,
  replayed: Lsn,
  segmentBytes: number,
): Promise<Timeline | null> {
  const segmentStart = replayed - 1 - ((replayed - 1) % segmentBytes)
  const pattern = new RegExp(`^${segmentName('[0-9A-F]{8}', segmentStart / segmentBytes, segmentBytes)}$`)
  const [newest, ...older] = (await readdir(walDirectory))
    .filter((name) => pattern.test(name))
    .sort()
    .toReversed()
  if (newest === undefined) return null
  const newestTimeline = timelineOf(newest)
  const history =
    newestTimeline === 1
      ? []
      : parseTimelineHistory(await readFile(join(walDirectory, historyFileName(newestTimeline)), 'utf8'))
  for (const name of older) {
    const fork = Math.max(segmentStart, history.find((ended) => ended.timeline === timelineOf(name))?.switchpoint ?? 0)
    if (fork >= replayed) continue
    const [inNewest, inOlder] = await Promise.all([
      embeddedLsnAt(join(walDirectory, newest), fork - segmentStart),
      embeddedLsnAt(join(walDirectory, name), fork - segmentStart),
    ])
    // The answer is ambiguous if the older file has real WAL past the fork. It then stores the same LSN there as the
    // newest file, or at least a plausible one. The latter covers a newest file that a WAL receiver has only begun, and
    // that does not reach the fork yet.
    if (inOlder === inNewest || (inOlder >= segmentStart && inOlder <= fork + 8)) return null
  }
  // The first segment of a timeline begins with a copy of its parent's WAL.
  return history.find(({ switchpoint }) => switchpoint >= replayed)?.timeline ?? newestTimeline
}

const timelineOf = (file: string): Timeline => timeline(Number.parseInt(file.slice(0, 8), 16))

/**
 * Reads the LSN that is stored in the WAL at `offset`: `xl_prev` of a record, or `xlp_pageaddr` of a page. It shows whether the file has real WAL
 * there. Where a file has no such WAL, it has zeros or what was written before the file was recycled.
 */
async function embeddedLsnAt(path: string, offset: number): Promise<bigint> {
  const file = await open(path)
  try {
    const isAtPageEnd = (offset + 8) % PAGE_BYTES === 0
    const { buffer } = await file.read(Buffer.alloc(8), 0, 8, offset + (isAtPageEnd ? 16 : 8))
    return buffer.readBigUInt64LE()
  } finally {
    await file.close()
  }
}
