import { link, readFile, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import { putFile } from '../../files/put-file.ts'
import { type Upstream, upstreamName } from '../../ports/upstream.ts'
import { askUpstream } from '../connection/ask-upstream.ts'
import type { Context } from '../context.ts'
import { dataDirectoryModes, exists, syncDirectory } from '../files.ts'

/**
 * After two promotions in quick succession, a standby that is behind may be unable to stream. With `archive_mode` on, a promotion renames the last
 * segment of the old timeline to `.partial`. Suppose that timeline N begins and ends within one segment, so that its only file is renamed. A WAL
 * sender reads the end of timeline N-1 from timeline N's file, and so can no longer serve it.
 * The newest timeline's file for that segment (the fork segment) holds the same WAL, and recovery prefers it. So the agent fetches that file from the
 * leader and puts it into the standby's `pg_wal`, as if it came from an archive. In a pause it leaves `pg_wal` alone.
 * Only the part before the last promotion is copied. That part never changes, and from there on the standby can stream. The standby's own WAL must be
 * the beginning of that part: otherwise the copy would hide the standby's diverged commits from whatever reads the newest timeline.
 */

const CHUNK_BYTES = 1024 * 1024
const READ = `SELECT pg_catalog.encode(pg_catalog.pg_read_binary_file($1::text, $2::bigint, $3::bigint, false), 'hex') AS wal`

export interface ForkSegment {
  readonly name: string
  /** The position of the segment's first byte. */
  readonly begin: Lsn
  /** The size of a WAL segment. */
  readonly bytes: number
  /** The position within this segment at which its timeline begins. */
  readonly fork: Lsn
  /** `end` is where the standby's WAL ends. `name` is the segment file with its last byte, provided that the standby has not diverged. */
  readonly own: { readonly name: string; readonly end: Lsn }
}

/**
 * Copies the leader's segment up to `fork`, and fills the rest with zeros.
 * @returns why the segment was not put into `pg_wal`; `null`: it is there now
 */
export async function fetchForkSegment(
  context: Context,
  leader: Upstream,
  { name, begin, bytes, fork, own }: ForkSegment,
  signal: AbortSignal,
): Promise<string | null> {
  const { dataDir } = context.config().postgresql
  const path = join(dataDir, 'pg_wal', name)
  if (await exists(path)) return `pg_wal has ${name}, and PostgreSQL does not replay it`
  const segment = Buffer.alloc(bytes)
  for (let offset = 0; offset < fork - begin; offset += CHUNK_BYTES) {
    const length = Math.min(CHUNK_BYTES, fork - begin - offset)
    const question = { sql: READ, parameters: [`pg_wal/${name}`, offset, length] }
    const hex = (await askUpstream(context, leader, question, signal))?.[0]?.['wal']
    if (typeof hex !== 'string' || segment.write(hex, offset, length, 'hex') !== length)
      return `pg_read_binary_file() on ${upstreamName(leader)} does not deliver ${name}`
  }
  const local = await readFile(join(dataDir, 'pg_wal', own.name)).catch(() => null)
  if (!local?.subarray(0, own.end - begin).equals(segment.subarray(0, own.end - begin)))
    return `${name} of ${upstreamName(leader)} does not continue this member's WAL`
  if (context.settings().paused) return `${name} is not fetched in a pause`
  if (!(await addFile(path, segment, (await dataDirectoryModes(dataDir)).file))) return null
  context.log.info(
    `Fetched WAL segment ${name} from ${upstreamName(leader)}, which cannot stream its earlier timelines`,
  )
  return null
}

/**
 * Creates the file only if it is missing. A rename would replace a segment that PostgreSQL has created meanwhile, and its WAL receiver would
 * confirm commits from a deleted file.
 * @returns `false`: the file is there already
 */
async function addFile(path: string, content: Uint8Array, mode: number): Promise<boolean> {
  const staged = join(dirname(path), '.matriarch-segment.tmp')
  try {
    await putFile(staged, content, mode)
    await link(staged, path)
  } catch (error) {
    if (await exists(path)) return false
    throw error
  } finally {
    await rm(staged, { force: true })
  }
  await syncDirectory(dirname(path))
  return true
}
