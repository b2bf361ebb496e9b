// Finds the WAL that an archive lacks. This module is pure, and shares no code with the product's recovery window.

/** The number of segments of 16 MB in one unit of an LSN's upper half. */
const SEGMENTS_A_LOG = 256
const SEGMENT_BYTES = 2 ** 24

export interface Archive {
  /** The names of the repository's WAL files, which may go on after the name of the segment. */
  readonly files: readonly string[]
  /** The newest segment that the primary has finished. */
  readonly last: string
  /** The history file of that segment's timeline. */
  readonly history: string
}

const hex = (value: number): string => value.toString(16).toUpperCase().padStart(8, '0')
const partOf = (name: string, part: number): number => Number.parseInt(name.slice(8 * part, 8 * part + 8), 16)
const numberOf = (name: string): number => partOf(name, 1) * SEGMENTS_A_LOG + partOf(name, 2)

/** PostgreSQL archives a `.backup` file under the name of the segment in which a backup began. */
function backupStarts({ files }: Archive): readonly number[] {
  return files.filter((name) => name.endsWith('.backup')).map(numberOf)
}

/** The segments that a recovery from the oldest backup to `last` would not find. It reads a segment from the newest timeline that has begun by then. */
export function missingSegments(archive: Archive): readonly string[] {
  const { files, last, history } = archive
  const starts = backupStarts(archive)
  if (starts.length === 0) throw new Error('the archive has no WAL of a backup')
  const ends = [...history.matchAll(/^(\d+)\t(\w+)\/(\w+)/gm)].map(([, timeline, high = '', low = '']) => ({
    timeline: Number(timeline),
    segment: Number.parseInt(high, 16) * SEGMENTS_A_LOG + Math.floor(Number.parseInt(low, 16) / SEGMENT_BYTES),
  }))
  const present = new Set(files.flatMap((name) => /^\w{24}(?=-)/.exec(name) ?? []))
  const first = Math.min(...starts)
  return Array.from({ length: numberOf(last) - first + 1 }, (_, i) => {
    const number = first + i
    const timeline = ends.find(({ segment }) => segment > number)?.timeline ?? partOf(last, 0)
    return hex(timeline) + hex(Math.floor(number / SEGMENTS_A_LOG)) + hex(number % SEGMENTS_A_LOG)
  }).filter((name) => !present.has(name))
}

/** @param reported each gap of the recovery window, which begins with the name of its first segment and lasts until the next backup */
export function unreportedSegments(archive: Archive, reported: readonly string[]): readonly string[] {
  const starts = backupStarts(archive)
  const gaps = reported.filter((gap) => /^\w{24}/.test(gap)).map(numberOf)
  const isReported = (number: number): boolean =>
    gaps.some((gap) => gap <= number && !starts.some((start) => gap < start && start <= number))
  return missingSegments(archive).filter((name) => !isReported(numberOf(name)))
}
