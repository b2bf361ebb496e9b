import { join } from 'node:path'
import type { Timeline } from '../cluster/wal/timeline.ts'
import { withSocketFolder } from '../pg-tools/copy.ts'
import { runTool } from '../pg-tools/tool.ts'
import { parseEndOfWal, parseWalRecord, transactionEndMs } from '../pg-tools/wal-record.ts'
import type { Repository } from './core/repository.ts'
import type { Histories } from './core/timelines.ts'
import { ArchiveListing, segmentBytesOf, type WalArchive } from './core/wal-archive.ts'
import type { Span } from './core/window.ts'
import { type BackupTool, REPOSITORY_QUERY_LIMIT_MS } from './tools/port.ts'

export type ReadingTool = Pick<BackupTool, 'archive' | 'histories'>

/** What this host needs in order to read a WAL segment. */
export interface ReadingHost {
  readonly binDir: string
  readonly dataDir: string | null
}

/**
 * The search for a last commit gives up after this many failed fetches. One failure is tolerated, because the last segment before a gap is the
 * most likely to be truncated. A second failure points to a fault of the repository.
 */
const FAILED_FETCHES_MAX = 2
const CACHED_SEGMENTS_MAX = 1000

/**
 * Reads the WAL archive for the recovery window, which is the set of times to which the cluster can be restored. It caches what it has read from
 * archived files, because they never change.
 */
export class ArchiveReader {
  /** The history files are fetched again when the listing changes. */
  #histories: { readonly listingKey: string; readonly texts: Histories } | null = null
  /** The time of the last commit in each segment that was read, or `null` if the segment has none. */
  readonly #lastCommitTimes = new Map<string, number | null>()

  /**
   * @param live the timeline of the cluster, if it is known
   * @returns the archive, or the reason why it cannot be read
   */
  async read(
    tool: ReadingTool,
    repository: Repository,
    live: Timeline | null,
    signal: AbortSignal,
  ): Promise<WalArchive | string> {
    const segmentBytes = segmentBytesOf(repository.backups)
    if (segmentBytes === null) return 'the backups do not tell where their WAL begins'
    const listing = new ArchiveListing(segmentBytes)
    const outcome = await tool.archive.list(repository, (file) => listing.add(file), signal)
    if (outcome.kind === 'failed') return `the WAL archive cannot be listed: ${outcome.reason}`
    const listingKey = JSON.stringify([
      repository.database,
      repository.backups[0]?.timeline,
      live,
      listing.historyFiles,
    ])
    if (this.#histories?.listingKey !== listingKey) {
      const texts = await tool.histories(repository, live, signal)
      if (typeof texts === 'string') return `the timelines of the archive cannot be read: ${texts}`
      this.#histories = { listingKey, texts }
    }
    return { segmentBytes, runs: listing.runs, histories: this.#histories.texts }
  }

  /**
   * Finds the last commit in a span of unbroken WAL by reading that WAL. The time at which a segment was archived says nothing about its content,
   * because archiving may have lagged by hours.
   * @returns the time of that commit, or `null` if none was found
   */
  async lastCommit(
    tool: ReadingTool,
    repository: Repository,
    { lastSegments }: Pick<Span, 'lastSegments'>,
    { binDir, dataDir }: ReadingHost,
    signal: AbortSignal,
  ): Promise<number | null> {
    if (this.#lastCommitTimes.size >= CACHED_SEGMENTS_MAX) this.#lastCommitTimes.clear()
    let failures = 0
    for (const name of lastSegments) {
      const key = `${repository.database?.systemIdentifier} ${name}`
      if (!this.#lastCommitTimes.has(key))
        await withSocketFolder(async (folder) => {
          const fetched = await tool.archive.segment(repository, { name, folder, dataDir }, signal)
          const found = fetched.kind === 'done' ? await lastCommitIn(join(folder, name), binDir, signal) : undefined
          if (found !== undefined) this.#lastCommitTimes.set(key, found)
        })
      const atMs = this.#lastCommitTimes.get(key)
      if (typeof atMs === 'number') return atMs
      if (atMs === undefined && ++failures >= FAILED_FETCHES_MAX) break
    }
    return null
  }
}

/** @returns `null` if the segment has no commit, or `undefined` if it cannot be read */
async function lastCommitIn(path: string, binDir: string, signal: AbortSignal): Promise<number | null | undefined> {
  let newestMs = 0
  const onOutputLine = (line: string): boolean => {
    const record = parseWalRecord(line)
    newestMs = Math.max(newestMs, (record && transactionEndMs(record)) ?? 0)
    return true
  }
  const options = { limitMs: REPOSITORY_QUERY_LIMIT_MS, signal, env: { TZ: 'UTC' }, inBackground: true, onOutputLine }
  const outcome = await runTool([join(binDir, 'pg_waldump'), '--rmgr=Transaction', path], options)
  if (signal.aborted) return undefined
  // pg_waldump fails at the end of a segment that was switched early, so a commit that it has printed counts despite a failure.
  if (newestMs > 0) return newestMs
  return outcome.kind === 'done' || parseEndOfWal(outcome.reason) ? null : undefined
}
