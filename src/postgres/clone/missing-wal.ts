import { link, readFile, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { type Lsn, lsn, parseLsn, printLsn } from '../../cluster/wal/lsn.ts'
import type { WalSearch } from '../../cluster/wal/missing-wal.ts'
import { type Ancestry, type Timeline, timelineHex } from '../../cluster/wal/timeline.ts'
import { segmentName } from '../../cluster/wal/wal-segment.ts'
import { putFile } from '../../files/put-file.ts'
import type { WalSearchRequest } from '../../ports/postgres-data.ts'
import { type Upstream, upstreamName } from '../../ports/upstream.ts'
import { upstreamKeywords } from '../connection/credentials.ts'
import { failureText, nullableText } from '../connection/sql.ts'
import { askAsStandby, askUpstream, UpstreamQueries } from '../connection/upstream.ts'
import type { Context } from '../context.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { dataDirectoryModes, errorText, exists, readText, syncDirectory } from '../files.ts'
import { fetchFromArchive } from '../restore-command/fetch.ts'
import { configuredValue } from '../tools/binary-facts.ts'
import { spansFrom } from '../wal/fork.ts'
import { type LocalWal, readLocalWal } from '../wal/local-wal.ts'

/*
 * A standby that needs WAL which no longer exists can never catch up, and needs a new copy. That is costly, so WAL counts as missing only if each
 * server and archive that could have it answers that it does not. A server says so with the SQLSTATE `REMOVED`. A restore_command fails alike for a
 * missing file and for an outage. So it must fail for the segment, then deliver another file that is known to be archived, and then fail for the
 * segment again.
 */

type Parts = Context & { readonly dataDirectory: LocalDataDirectory }

const ANSWER_LIMIT_MS = 5000
/** `undefined_file`: "requested WAL segment ... has already been removed". */
const REMOVED = '58P01'
const LAST_ARCHIVED = 'SELECT last_archived_wal AS name FROM pg_stat_archiver'

interface Segment {
  readonly name: string
  readonly timeline: Timeline
  readonly begin: Lsn
}

/**
 * Asks the sources and the archive for the WAL that this standby needs next. The only file that it may write is the segment that
 * `fetchForkSegment` fetches.
 */
export async function searchWal(parts: Parts, request: WalSearchRequest, signal: AbortSignal): Promise<WalSearch> {
  try {
    return await search(parts, request, signal)
  } catch (error) {
    return { kind: 'unknown', reason: errorText(error) }
  }
}

/**
 * Finds the position from which the standby needs WAL, and asks the servers for the segment there:
 * - If a server has it, the standby can stream. The exception is a segment in which a new timeline begins, which the agent may have to fetch.
 * - If a server gives no clear answer, the result is `unknown`.
 * - If all have removed it, the archive is asked. If that delivers it, the next segment is searched for too, and otherwise the result is `removed`.
 */
async function search(
  parts: Parts,
  { leader, upstream, end }: WalSearchRequest,
  signal: AbortSignal,
): Promise<WalSearch> {
  const { config, commands, dataDirectory } = parts
  const ancestry = await new UpstreamQueries(parts).historyOf(leader, signal)
  if (typeof ancestry === 'string') return { kind: 'unknown', reason: `${upstreamName(leader)}: ${ancestry}` }
  const control = await dataDirectory.controlData(signal)
  const wal = await readLocalWal(dataDirectory, control)
  const restoreCommand = await configuredValue('restore_command', config(), commands, signal)
  const delay = await configuredValue('recovery_min_apply_delay', config(), commands, signal)
  if (!wal || !control?.redoLsn || restoreCommand === null || delay === null)
    return { kind: 'unknown', reason: 'its control file or its configuration cannot be read' }
  // A starting standby has no known end of its WAL. It needs the first segment of its recovery that pg_wal lacks.
  const from = end ?? firstAbsent(wal, ancestry, (await backupStart(dataDirectory.path)) ?? control.redoLsn)
  // The record that replay waits for may begin in one segment and end in the next, so both are searched for.
  for (const at of [from, lsn(from + wal.segmentBytes)]) {
    const segment = segmentAt(at, ancestry, wal.segmentBytes)
    const askForSegment = (one: Segment) => askSources(parts, upstream ? [upstream, leader] : [leader], one, signal)
    const sourceAnswer = await askForSegment(segment)
    // A string means that all sources have removed the segment. Otherwise a source offers it, or the outcome is unknown.
    if (typeof sourceAnswer !== 'string') {
      // The archive has delivered the first segment, and nothing shows that the second is missing, so the standby can go on.
      if (at !== from) return { kind: 'archived' }
      // The WAL receiver asks for the timeline that replay is on, which may end within the segment.
      const spans = spansFrom(ancestry, from)
      const timeline = spans[0]?.timeline ?? segment.timeline
      const fork = spans.find((span) => span.timeline === segment.timeline)?.from
      if (sourceAnswer.kind !== 'offered' || end === null || timeline === segment.timeline || !fork) return sourceAnswer
      // If the source has this segment only for the newer timeline, it cannot stream the older one, so the agent fetches the newer file.
      const olderAnswer = await askForSegment({ ...segment, timeline })
      if (typeof olderAnswer !== 'string') return olderAnswer
      const bytes = wal.segmentBytes
      const last = spansFrom(ancestry, lsn(end - 1))[0]?.timeline ?? timeline
      const own = { name: segmentName(timelineHex(last), Math.floor((end - 1) / bytes), bytes), end }
      const failure = await fetchForkSegment(parts, leader, { ...segment, fork, bytes, own }, signal)
      return failure === null ? { kind: 'archived' } : { kind: 'unknown', reason: `${olderAnswer}, and ${failure}` }
    }
    const archive = restoreCommand === '' ? null : await askArchive(parts, restoreCommand, leader, segment, signal)
    if (archive === true) continue
    // An upper bound for the WAL that this standby has in pg_wal.
    const bound = {
      timeline: wal.segments.at(-1)?.timeline ?? wal.timeline,
      lsn: lsn(wal.segments.reduce((most, { begin }) => Math.max(most, begin + wal.segmentBytes), 0)),
    }
    // The standby cannot even become consistent without this segment.
    const blocksStart = end === null && segment.begin + wal.segmentBytes <= (control.minRecoveryLsn ?? 0)
    return {
      kind: 'removed',
      said: sourceAnswer,
      whyArchiveMayHaveIt: archive,
      isDelayed: delay !== '0',
      blocksStart,
      bound,
    }
  }
  return { kind: 'archived' }
}

/** After a copy or a rewind `backup_label` says where recovery begins, until PostgreSQL has read the checkpoint there. */
async function backupStart(dataDir: string): Promise<Lsn | null> {
  return parseLsn(/^START WAL LOCATION: (\S+)/m.exec((await readText(join(dataDir, 'backup_label'))) ?? '')?.[1])
}

/**
 * Names the segment file with this position. If a timeline ends within the segment, that is the next timeline's file, because only it is complete.
 */
function segmentAt(position: Lsn, ancestry: Ancestry, segmentBytes: number): Segment {
  const begin = lsn(position - (position % segmentBytes))
  const timeline = spansFrom(ancestry, lsn(begin + segmentBytes - 1))[0]?.timeline ?? ancestry.timeline
  return { name: segmentName(timelineHex(timeline), begin / segmentBytes, segmentBytes), timeline, begin }
}

/** The first position, in steps of a segment from `start`, whose segment is not in pg_wal. */
function firstAbsent({ segments, segmentBytes }: LocalWal, ancestry: Ancestry, start: Lsn): Lsn {
  const present = new Set(segments.map(({ name }) => name))
  let at = start
  while (present.has(segmentAt(at, ancestry, segmentBytes).name)) at = lsn(at + segmentBytes)
  return at
}

/**
 * Asks each source for the segment as the WAL receiver does, but without a slot.
 * @returns the error text of the last source, if all have removed the segment
 */
async function askSources(
  parts: Parts,
  sources: readonly Upstream[],
  { begin, timeline }: Segment,
  signal: AbortSignal,
): Promise<WalSearch | string> {
  const config = parts.config()
  const sql = `START_REPLICATION PHYSICAL ${printLsn(begin)} TIMELINE ${timeline}`
  let sourceAnswer = ''
  for (const source of sources) {
    const name = upstreamName(source)
    const keywords = upstreamKeywords(source, config.postgresql.replication, config)
    if (!keywords) return { kind: 'unknown', reason: `${name} has no address` }
    const answer = await askAsStandby(parts, keywords, sql, signal, ANSWER_LIMIT_MS)
    if (answer.kind === 'rows') return { kind: 'unknown', reason: `timeline ${timeline} of ${name} has ended` }
    if (answer.kind === 'unreachable' && answer.ownCause === 'sends WAL') return { kind: 'offered', by: name }
    sourceAnswer = `${name}: ${failureText(answer)}`
    if (answer.kind !== 'error' || answer.sqlState !== REMOVED) return { kind: 'unknown', reason: sourceAnswer }
  }
  return sourceAnswer
}

/** @returns `true`: the archive has the segment; `null`: the archive lacks it; else why this standby's agent cannot tell */
async function askArchive(
  parts: Parts,
  command: string,
  leader: Upstream,
  { name }: Segment,
  signal: AbortSignal,
): Promise<true | string | null> {
  const first = await tryRestore(parts, command, name, signal)
  if (first !== false) return first
  const [row] = (await askUpstream(parts, leader, { sql: LAST_ARCHIVED }, signal)) ?? []
  const archivedFile = row && nullableText(row, 'name')
  if (!archivedFile || !/^[0-9A-F]{8}[0-9A-Za-z.]*$/.test(archivedFile))
    return `${upstreamName(leader)} names no file that it has archived`
  // A file that the leader is known to have archived shows whether restore_command works at all.
  const knownFileResult = await tryRestore(parts, command, archivedFile, signal)
  if (knownFileResult !== true)
    return (
      knownFileResult || `restore_command also fails for ${archivedFile}, which ${upstreamName(leader)} has archived`
    )
  return (await tryRestore(parts, command, name, signal)) || null
}

/** @returns whether restore_command delivers the file, or why it is broken */
async function tryRestore(parts: Parts, command: string, name: string, signal: AbortSignal): Promise<boolean | string> {
  const fetched = await fetchFromArchive(parts, { command, name }, exists, signal)
  return fetched.kind === 'broken' ? fetched.reason : fetched.kind === 'delivered'
}

/*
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

interface ForkSegment {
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
