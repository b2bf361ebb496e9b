import { randomBytes } from 'node:crypto'
import { open, readdir, rm, stat, statfs, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { SEGMENT_NAME, segmentStart } from '../../cluster/wal/wal-segment.ts'
import { onFile } from '../../files/write.ts'
import { withFile } from '../files.ts'

/** `pg_wal` and its file system. Needs no running server. */
export interface WalDisk {
  readonly freeBytes: number
  readonly totalBytes: number
  readonly segmentBytes: number
  /** The position at which each segment file begins. Recycled files lie beyond the end of the WAL. */
  readonly segments: readonly number[]
}

/** The space of the file system that holds the path; `null`: the file system does not report it. */
export async function readSpace(path: string): Promise<Pick<WalDisk, 'freeBytes' | 'totalBytes'> | null> {
  const found = await statfs(path).catch(() => null)
  return found?.blocks ? { freeBytes: found.bavail * found.bsize, totalBytes: found.blocks * found.bsize } : null
}

/** @returns `null`: there is no WAL, or it cannot be read */
export async function readWalDisk(directory: string): Promise<WalDisk | null> {
  try {
    const [space, names] = await Promise.all([readSpace(directory), readdir(directory)])
    const files = names.filter((name) => SEGMENT_NAME.test(name)).sort()
    const segmentBytes = (await stat(join(directory, files.at(-1) ?? 'none'))).size
    // A copy or a restore may be writing the segment file, so that its size is not yet the segment size.
    if (!space || segmentBytes < 2 ** 20 || !Number.isInteger(Math.log2(segmentBytes))) return null
    const segments = files.map((name) => segmentStart(name, segmentBytes))
    return { ...space, segmentBytes, segments }
  } catch {
    return null
  }
}

/** Where the oldest segment that waits for the archiver begins. Unlike `pg_stat_archiver`, the files survive a crash. */
export async function firstUnarchived(directory: string, { segmentBytes, segments }: WalDisk): Promise<number | null> {
  const names = await readdir(join(directory, 'archive_status')).catch(() => [])
  const present = new Set(segments)
  const waiting = names
    .filter((name) => /^[0-9A-F]{24}\.ready$/.test(name))
    .map((name) => segmentStart(name, segmentBytes))
  return least(waiting.filter((position) => present.has(position)))
}

/** `Math.min` cannot take the files of a large `pg_wal` as arguments. */
export function least(positions: readonly number[]): number | null {
  return positions.length === 0 ? null : positions.reduce((one, other) => Math.min(one, other))
}

/*
 * On a full WAL disk PostgreSQL crashes, and cannot finish its recovery either. The reserve is a filler file in `pg_wal`, whose space the agent then
 * gives back.
 */

/** pg_basebackup and pg_rewind do not copy files with this prefix. */
export const RESERVE_FILE = 'pgsql_tmp.matriarch_reserve'
/** The size of the reserve in WAL segments. Each half is enough for a promotion or for the checkpoint that ends crash recovery. */
export const RESERVE_SEGMENTS = 4
const CHUNK_BYTES = 2 ** 20

/** The size of the file in `pg_wal` that is given back when the disk is full; 0: there is none. */
export async function reserveBytes(directory: string): Promise<number> {
  return (await stat(join(directory, RESERVE_FILE)).catch(() => null))?.size ?? 0
}

export async function makeReserve(directory: string, bytes: number): Promise<void> {
  await shrinkReserve(directory, 0)
  await withFile(open(join(directory, RESERVE_FILE), 'wx', 0o640), async (file) => {
    // The bytes are random, because zeros would take no room on a file system that compresses.
    for (let written = 0; written < bytes; written += CHUNK_BYTES)
      await onFile(directory, file.writeFile(randomBytes(CHUNK_BYTES)))
  })
}

export function shrinkReserve(directory: string, bytes: number): Promise<void> {
  const path = join(directory, RESERVE_FILE)
  return bytes === 0 ? rm(path, { force: true }) : truncate(path, bytes)
}
