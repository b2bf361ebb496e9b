/* Condenses a backup tool's listing of the WAL archive into runs of consecutive segments for each timeline. A gap between runs ends a PITR. */
import { parseTimeline, type Timeline } from '../../cluster/wal/timeline.ts'
import { segmentNumber } from '../../cluster/wal/wal-segment.ts'
import type { Backup } from './repository.ts'
import type { Histories } from './timelines.ts'

/** A file of the WAL archive, as a tool lists it. */
export interface ArchivedFile {
  /** The name has no folder, and includes what the tool appends, such as a checksum or the extension of its compression. */
  readonly name: string
  readonly bytes: number
  readonly archivedMs: number
}

/** Consecutive segments, by their numbers from the beginning of the WAL. */
export interface ArchivedRun {
  readonly first: number
  readonly last: number
  /** When the last of the segments was archived. Nothing in them is newer, but all of it may be much older. */
  readonly archivedMs: number
}

/** What a repository has of a cluster's WAL. */
export interface WalArchive {
  readonly segmentBytes: number
  /** The runs of each timeline, in ascending order. */
  readonly runs: ReadonlyMap<Timeline, readonly ArchivedRun[]>
  readonly histories: Histories
}

/** Without compression, WAL-G before 3.0.9 ends its names in a dot. */
const SEGMENT_FILE = /^[0-9A-F]{24}(?:-[0-9a-f]{40})?(?:\.([a-z0-9]{2,4})?)?$/
const HISTORY_FILE = /^[0-9A-F]{8}\.history(?:\.(?:[a-z0-9]{2,4})?)?$/
/** The possible values of `wal_segment_size`. The default comes first, so that it wins if several fit. */
const SEGMENT_SIZES = [16, 1, 2, 4, 8, 32, 64, 128, 256, 512, 1024].map((megabytes) => megabytes * 2 ** 20)

/** The names of WAL segments and history files begin with their timeline. Any other name gives `null`. */
export function timelineOfFile(name: string): Timeline | null {
  return parseTimeline(Number.parseInt(/^[0-9A-F]{8}/.exec(name)?.[0] ?? '', 16))
}

/**
 * Takes the listing of an archive file by file, and keeps only ranges of consecutive segments. So a large archive needs little memory, and does not
 * block the event loop for long.
 */
export class ArchiveListing {
  /** The name and time of each history file. */
  readonly historyFiles: string[] = []
  readonly #segmentBytes: number
  readonly #runs = new Map<Timeline, ArchivedRun[]>()

  constructor(segmentBytes: number) {
    this.#segmentBytes = segmentBytes
  }

  add({ name, bytes, archivedMs }: ArchivedFile): void {
    const timeline = timelineOfFile(name)
    if (timeline === null || bytes === 0) return
    if (HISTORY_FILE.test(name)) this.historyFiles.push(`${name} ${archivedMs}`)
    const found = SEGMENT_FILE.exec(name)
    const number = found && segmentNumber(name, this.#segmentBytes)
    // An uncompressed file that is smaller than a segment is truncated, and is left out. Only a restore test finds a truncated compressed file.
    if (number === null || (found?.[1] === undefined && bytes < this.#segmentBytes)) return
    const runs = this.#runs.get(timeline) ?? []
    this.#runs.set(timeline, runs)
    append(runs, { first: number, last: number, archivedMs })
  }

  get runs(): WalArchive['runs'] {
    return new Map([...this.#runs].map(([timeline, runs]) => [timeline, mergeRuns(runs)]))
  }
}

/** Sorts the runs, and merges those that touch or overlap. */
export function mergeRuns(runs: readonly ArchivedRun[]): readonly ArchivedRun[] {
  const all: ArchivedRun[] = []
  for (const run of runs.toSorted((a, b) => a.first - b.first)) append(all, run)
  return all
}

/** Extends the last run with `run` if that begins within it or right after it, and otherwise adds `run` as a new one. */
function append(runs: ArchivedRun[], run: ArchivedRun): void {
  const before = runs.at(-1)
  if (!before || run.first < before.first || run.first > before.last + 1) runs.push(run)
  else
    runs[runs.length - 1] = {
      first: before.first,
      last: Math.max(before.last, run.last),
      archivedMs: Math.max(before.archivedMs, run.archivedMs),
    }
}

/**
 * No tool reports `wal_segment_size`, but it follows from a backup's first LSN and the name of that segment.
 * @returns `null` if no backup records them, or if the backups contradict each other
 */
export function segmentBytesOf(backups: readonly Backup[]): number | null {
  const starts = backups.flatMap(({ start }) => start ?? [])
  const fits = (bytes: number): boolean =>
    starts.every(({ segment, lsn }) => segmentNumber(segment, bytes) === Math.floor(lsn / bytes))
  return starts.length === 0 ? null : (SEGMENT_SIZES.find(fits) ?? null)
}

/**
 * Leaves out the segments that have overtaken one which the primary has yet to archive. Parallel archiving makes such holes, which are no gaps.
 * @param unarchived the oldest segment that the primary had not archived before the listing began, if that is known
 */
export function withoutEarlyArrivals(archive: WalArchive, unarchived: string | undefined): WalArchive {
  const number = segmentNumber(unarchived, archive.segmentBytes)
  const timeline = timelineOfFile(unarchived ?? '')
  if (number === null || timeline === null) return archive
  const runs = new Map(archive.runs)
  const inOrder = runs.get(timeline)?.filter(({ first }) => first <= number) ?? []
  if (inOrder.length > 0) runs.set(timeline, inOrder)
  else runs.delete(timeline)
  return { ...archive, runs }
}
