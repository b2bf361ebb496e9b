/**
 * Computes the recovery window, which is the set of times to which the cluster can be restored, from the contents of the repository. Along each
 * timeline history, the archived segments form unbroken "runs". A run that has all the WAL of a backup is a "span", and the spans make up the window.
 *
 * Invariant: a time is in the window only if a sound backup (see `soundBackups`) ended before it, the archive has every segment from the start of
 * that backup to a later commit, and each of those segments is of the timeline that PostgreSQL reads it from.
 *
 * test/acceptance/long/recovery-window.test.ts compares the window with real restores, after changes of primary and archive failures.
 */

import { type Lsn, lsn } from '../../cluster/wal/lsn.ts'
import { readPitr } from '../../cluster/wal/pitr-reason.ts'
import type { RecoveryWindow, WindowGap, WindowInterval } from '../../cluster/wal/recovery-window.ts'
import { historyFileName, type Timeline, timelineHex } from '../../cluster/wal/timeline.ts'
import { segmentName, segmentNumber } from '../../cluster/wal/wal-segment.ts'
import type { Backup } from './repository.ts'
import { damagedSegments, soundBackups } from './sound.ts'
import { switchesOf } from './timelines.ts'
import { type ArchivedRun, mergeRuns, type WalArchive } from './wal-archive.ts'

/** Unbroken WAL, and the backups from which it can be replayed. */
export interface Span {
  readonly fromMs: number
  /** Oldest first. */
  readonly backups: readonly Backup[]
  /**
   * - `open`: the primary goes on archiving here.
   * - `stalled`: nothing is missing, but the primary's newer WAL does not arrive.
   * - `gap`: WAL is missing or damaged.
   * - `restore`: the cluster was taken back to an earlier state, and left this history.
   * - `expired`: retention has deleted the WAL between two backups.
   */
  readonly end: 'open' | 'stalled' | 'gap' | 'restore' | 'expired'
  /** The WAL that is missing after the span. */
  readonly missing: string | null
  /** The segments in which to search for the span's last commit, newest first. */
  readonly lastSegments: readonly string[]
  /** The span has no commit after this time. */
  readonly archivedMs: number
}

type Ending = Pick<Span, 'end' | 'missing'>

/** What is known of the primary. */
export interface PrimaryArchiveState {
  /** If it is `null`, the newest timeline in the archive is used. */
  readonly timeline: Timeline | null
  readonly isArchiving: boolean
}

/** How many segments at the end of a span are searched for its last commit. A bulk load can fill several segments without a commit. */
const SEARCHED_FOR_COMMIT = 8

/** The WAL that a recovery to the timeline `tip` reads. The segment in which a timeline begins is read from that timeline. */
class RecoveryPath {
  /** The ranges of consecutive segments that the archive has along this history, without the damaged ones. */
  readonly runs: readonly ArchivedRun[]
  readonly #segmentBytes: number
  /** The newest segment that is known to have been finished. */
  readonly #lastFinished: number
  /** Each timeline of the history, oldest first, with the number of its first segment and the LSN at which it was left. */
  readonly #timelines: readonly { readonly timeline: Timeline; readonly first: number; readonly endLsn: number }[]

  constructor(archive: WalArchive, tip: Timeline, damaged: readonly string[]) {
    const switches = switchesOf(archive, tip)
    this.#segmentBytes = archive.segmentBytes
    this.#timelines = [...switches.map(({ timeline }) => timeline), tip].map((timeline, i) => ({
      timeline,
      first: Math.floor((switches[i - 1]?.switchpoint ?? 0) / this.#segmentBytes),
      endLsn: switches[i]?.switchpoint ?? Number.POSITIVE_INFINITY,
    }))
    const archived = this.#timelines.flatMap(({ timeline, first, endLsn }) =>
      (archive.runs.get(timeline) ?? []).flatMap((run) =>
        within(run, first, Math.floor(endLsn / this.#segmentBytes) - 1),
      ),
    )
    this.#lastFinished = Math.max(archived.at(-1)?.last ?? -1, (this.#timelines.at(-1)?.first ?? 0) - 1)
    // Each damaged segment splits its run in two, unless this history reads that segment from another timeline.
    this.runs = damaged.reduce((runs, name) => {
      const number = segmentNumber(name, this.#segmentBytes) ?? 0
      if (this.name(number) !== name) return runs
      return runs.flatMap((run) => [...within(run, 0, number - 1), ...within(run, number + 1, run.last)])
    }, mergeRuns(archived))
  }

  /** The file name of the segment with this number, on the timeline that the recovery reads it from. */
  name(number: number): string {
    const part = this.#timelines.findLast(({ first }) => first <= number)
    return segmentName(part ? timelineHex(part.timeline) : '', number, this.#segmentBytes)
  }

  firstOf(timeline: Timeline): number {
    return this.#timelines.find((part) => part.timeline === timeline)?.first ?? 0
  }

  /** Returns the backup's first and last segment, or `null` if the backup is on an abandoned branch or the tool does not report them. */
  segmentsOf({ timeline, start, stopLsn }: Backup): readonly [number, number] | null {
    const part = this.#timelines.find((one) => one.timeline === timeline)
    if (!part || !start || stopLsn === null || stopLsn > part.endLsn) return null
    return [Math.floor(start.lsn / this.#segmentBytes), Math.floor((stopLsn - 1) / this.#segmentBytes)]
  }

  /** The run of consecutive segments that has all of the backup's own WAL. */
  runOf(backup: Backup): ArchivedRun | undefined {
    const own = this.segmentsOf(backup)
    return own ? this.runs.find(({ first, last }) => first <= own[0] && own[1] <= last) : undefined
  }

  /** Returns the first and last of the segments that are missing after a run, or `null` if the run reaches the end. */
  holeAfter(run: ArchivedRun): readonly [number, number] | null {
    const next = this.runs.find(({ first }) => first > run.last)
    return run.last >= this.#lastFinished ? null : [run.last + 1, next ? next.first - 1 : this.#lastFinished]
  }

  rangeText([first, last]: readonly [number, number]): string {
    return first === last ? this.name(first) : `${this.name(first)} to ${this.name(last)}`
  }
}

/** The part of a run between two segment numbers. The result is empty if there is none. */
function within(run: ArchivedRun, first: number, last: number): readonly ArchivedRun[] {
  const cut = { ...run, first: Math.max(run.first, first), last: Math.min(run.last, last) }
  return cut.first <= cut.last ? [cut] : []
}

/**
 * Returns the newest timeline up to `upTo` of which the archive has WAL or a history file. A history file that only marks its timeline ID as skipped
 * does not count.
 */
function newestTimeline(archive: WalArchive, upTo: number | null): Timeline | null {
  const { runs, histories } = archive
  const known = [...runs.keys(), ...histories.keys()].filter((timeline) => upTo === null || timeline <= upTo)
  return known.sort((a, b) => b - a).find((one) => runs.has(one) || switchesOf(archive, one).length > 0) ?? null
}

/** Returns everything that can be restored, oldest first. Each time is reached along the timeline that `timelineAt` (timelines.ts) chooses for it. */
export function spansOf(archive: WalArchive, all: readonly Backup[], primary: PrimaryArchiveState): readonly Span[] {
  const spans: Span[] = []
  let tip = newestTimeline(archive, primary.timeline)
  // The newest span is `open` only if archiving works, and the archive has reached the primary's timeline.
  const isLive = primary.isArchiving && (primary.timeline ?? tip) === tip
  let ending: Ending = { end: isLive ? 'open' : 'stalled', missing: null }
  // Each round covers the time from one PITR of the cluster to the next, along the timeline that was the newest then.
  while (tip !== null) {
    const switches = switchesOf(archive, tip)
    const lastPitrIndex = switches.findLastIndex(({ reason }) => readPitr(reason) !== null)
    const firstTimeline: Timeline = switches[lastPitrIndex + 1]?.timeline ?? tip
    const path = new RecoveryPath(archive, tip, damagedSegments(all))
    const pitr = readPitr(switches[lastPitrIndex]?.reason ?? '')
    // A PITR that was made by hand does not record its time, so the end of the first backup after it is used instead.
    const sinceMs = pitr ? (pitr.sinceMs ?? all.find(({ timeline }) => (timeline ?? 0) >= firstTimeline)?.stopMs) : 0
    if (sinceMs !== undefined)
      spans.unshift(...spansAlong(path, all, { first: path.firstOf(firstTimeline), sinceMs, ending }))
    // This is how the next, older round ends. If no PITR began this history, then the history file of its first timeline is missing.
    ending = pitr ? { end: 'restore', missing: null } : withoutHistory(firstTimeline)
    tip = newestTimeline(archive, firstTimeline - 1)
  }
  return spans
}

/**
 * Returns the spans that a recovery along the timeline `followed` can reach, oldest first. `present` is the timeline that the recovery is meant to
 * arrive at. If it is a later one, its history file is reported as missing.
 */
export function spansTo(
  archive: WalArchive,
  all: readonly Backup[],
  { followed, present }: { readonly followed: Timeline; readonly present: Timeline | null },
): readonly Span[] {
  const ending: Ending =
    present !== null && present > followed ? withoutHistory(present) : { end: 'open', missing: null }
  return spansAlong(new RecoveryPath(archive, followed, damagedSegments(all)), all, { first: 0, sinceMs: 0, ending })
}

/** The archive lacks the history file of `timeline`, so no recovery gets there from an earlier timeline. */
function withoutHistory(timeline: Timeline): Ending {
  return { end: 'gap', missing: historyFileName(timeline) }
}

/**
 * Makes a span of each range of consecutive segments that has all the WAL of at least one sound backup.
 * @param era the first segment and the first time to cover, and how the span ends that reaches the newest segment
 */
function spansAlong(
  path: RecoveryPath,
  all: readonly Backup[],
  era: { readonly first: number; readonly sinceMs: number; readonly ending: Ending },
): readonly Span[] {
  const backups = soundBackups(all).filter(({ hasErrors }) => !hasErrors)
  const byRun = new Map<ArchivedRun | undefined, Backup[]>()
  for (const backup of backups) {
    const run = path.runOf(backup)
    const inRun = byRun.get(run) ?? []
    inRun.push(backup)
    byRun.set(run, inRun)
  }
  const bounds = backups.map((backup) => path.segmentsOf(backup))
  const [starts, stops] = [new Set(bounds.map((one) => one?.[0])), new Set(bounds.map((one) => one?.[1]))]
  return path.runs.flatMap((run): Span[] => {
    const own = byRun.get(run) ?? []
    const [oldest] = own
    if (!oldest || run.last + 1 < era.first) return []
    const hole = path.holeAfter(run)
    // A hole from the end of one backup to the start of another is what retention leaves, and is no fault.
    const isExpired = hole !== null && stops.has(hole[0] - 1) && starts.has(hole[1] + 1)
    const searched = Math.min(SEARCHED_FOR_COMMIT, run.last - run.first + 1)
    return [
      {
        // The time is rounded up, because pgBackRest and the listings report whole seconds.
        fromMs: Math.floor(Math.max(oldest.stopMs, era.sinceMs) / 1000) * 1000 + 1000,
        backups: own,
        ...(hole ? { end: isExpired ? 'expired' : 'gap', missing: path.rangeText(hole) } : era.ending),
        lastSegments: Array.from({ length: searched }, (_, i) => path.name(run.last - i)),
        archivedMs: run.archivedMs + 1000,
      },
    ]
  })
}

/** Whether a backup leads to the end of the archive. If none does, only a new backup protects what is written now. */
export function reachesEnd(spans: readonly Span[]): boolean {
  const end = spans.at(-1)?.end
  return end === 'open' || end === 'stalled'
}

/**
 * Returns the last whole second that can be restored. It is before the last commit, because PostgreSQL knows that it has reached a target time only
 * when it reads a commit after that time.
 */
export function lastRestorableMs(commitMs: number): number {
  return Math.floor((commitMs - 1) / 1000) * 1000
}

/** @param lastCommits the time of the last commit of each span that has ended */
export function recoveryWindow(spans: readonly Span[], lastCommits: ReadonlyMap<Span, number>): RecoveryWindow {
  const intervals: WindowInterval[] = []
  const gaps: WindowGap[] = []
  for (const [i, span] of spans.entries()) {
    const { fromMs, end, missing } = span
    if (end === 'expired') continue
    const commitMs = lastCommits.get(span)
    const untilMs = commitMs === undefined ? null : lastRestorableMs(commitMs)
    if (untilMs === null || untilMs >= fromMs) intervals.push({ fromMs, untilMs, isOpen: end === 'open' })
    if (missing !== null) gaps.push({ fromMs: untilMs, untilMs: spans[i + 1]?.fromMs ?? null, missing })
  }
  return { intervals, gaps, unknown: null }
}

/** How far a restore test replays. */
export interface ReplayGoal {
  readonly timeline: Timeline
  readonly lsn: Lsn
  /** The segment that contains this LSN. */
  readonly segment: string
}

/**
 * Returns how far a restore test replays, which is to the start of the newest segment. Segments that earlier tests could not replay are not treated
 * as gaps here, so that a new test can show them to be good.
 * @param member the member that runs the test. The copy must not replay further than this member, or it could create a tablespace in a folder
 * that the member is about to use
 */
export function replayGoal(
  archive: WalArchive,
  backup: Backup,
  member: { readonly timeline: Timeline | null; readonly replayedLsn: Lsn | null },
): ReplayGoal | { readonly obstacle: string } {
  const timeline = newestTimeline(archive, member.timeline)
  const path = timeline === null ? null : new RecoveryPath(archive, timeline, [])
  const run = path?.runOf(backup)
  if (timeline === null || !path || !run)
    return { obstacle: `the archive has no WAL that leads from the backup ${backup.label} to the present` }
  const hole = path.holeAfter(run)
  if (hole) return { obstacle: `the archive lacks WAL ${path.rangeText(hole)}, after the backup ${backup.label}` }
  const last = Math.min(run.last, Math.floor((member.replayedLsn ?? Number.POSITIVE_INFINITY) / archive.segmentBytes))
  return { timeline, lsn: lsn(last * archive.segmentBytes), segment: path.name(last) }
}
