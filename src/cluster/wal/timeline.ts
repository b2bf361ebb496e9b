import type { Brand } from '../brand.ts'
import * as s from '../text/schema.ts'
import { type Lsn, parseLsn, printLsn } from './lsn.ts'

/** A timeline number: 1 for a new cluster, one more after each promotion. 0 stands for "unknown". */
export type Timeline = Brand<number, 'Timeline'>

export const UNKNOWN_TIMELINE = 0 as Timeline

export function timeline(n: number): Timeline {
  if (!Number.isInteger(n) || n < 0 || n > 0xffffffff) throw new RangeError(`not a timeline: ${n}`)
  return n as Timeline
}

/** @returns the timeline, or `null` for anything that is not a number from 1 to 2^32 - 1 (decimal text is read too). */
export function parseTimeline(value: unknown): Timeline | null {
  const n = typeof value === 'string' && /^\d+$/.test(value) ? Number(value) : value
  return typeof n === 'number' && Number.isInteger(n) && n >= 1 && n <= 0xffffffff ? (n as Timeline) : null
}

export const Timeline = s.parsed(s.integer, parseTimeline)

/**
 * A promotion skips timeline numbers that may be in use elsewhere, but begins a timeline at most this far above the server's own. A reported
 * timeline that is higher still must be a mistake in the DCS. If it were believed, no member could ever begin a timeline above it.
 */
export const MAX_SKIPPED_TIMELINES = 1000

/**
 * The content of a placeholder history file. A promotion begins the first timeline after the server's own for which PostgreSQL finds no history
 * file. So to skip timeline N, which a lost member has already used, the agent writes a history file for N with only this comment. PostgreSQL reads
 * that as a timeline without ancestors, so no standby follows N. The file is kept, because a standby that follows N+1 fetches the history files of
 * all numbers up to N+1.
 */
export const PLACEHOLDER_HISTORY = '# passed over: this number may be in use elsewhere\n'

/**
 * Says that the data began as a copy of another cluster, such as a clone. A copy has the system identifier of its source, so only its random `id`
 * keeps the two from writing to the same backup repository (src/backup/core/writers.ts).
 */
export interface CopyMark {
  readonly id: string
  /** All timelines of the copy are above this one. It is 0 if the copy continues the timeline of its source, or has been upgraded. */
  readonly forkedAbove: number
  /** The copy began as a standby cluster. Once it is promoted, its source cluster is assumed to be gone. */
  readonly isStandby?: true
  /** The copy had a major upgrade at this time, while it was not allowed to write to its backup repository. */
  readonly upgradedRefusedMs?: number
}

/**
 * Returns the highest of the server's `own` timeline and the timelines that others report (`reported`). A reported timeline that is
 * `MAX_SKIPPED_TIMELINES` or more above `own` is ignored as a mistake.
 */
export function highestCredible(own: Timeline, reported: readonly (Timeline | null | undefined)[]): Timeline {
  return reported.reduce<Timeline>(
    (most, one) => (one && one > most && one - own < MAX_SKIPPED_TIMELINES ? one : most),
    own,
  )
}

/** The highest timeline that a control file names. A standby is on that of its minimum recovery point before any checkpoint has recorded it. */
export function controlTimeline(
  control: { readonly checkpointTimeline: Timeline | null; readonly minRecoveryTimeline: Timeline | null } | null,
): Timeline {
  return timeline(Math.max(control?.checkpointTimeline ?? 0, control?.minRecoveryTimeline ?? 0))
}

/** The first 8 hexadecimal digits of a WAL file name, or the name of a history file without its ending. */
export function timelineHex(t: Timeline): string {
  return t.toString(16).toUpperCase().padStart(8, '0')
}

export function historyFileName(t: Timeline): string {
  return `${timelineHex(t)}.history`
}

/** One line of a `.history` file: `timeline` ended at `switchpoint`. */
export interface TimelineSwitch {
  readonly timeline: Timeline
  readonly switchpoint: Lsn
  readonly reason: string
  /** The LSN that the history file gives for this line. It is set only if a PITR has moved the end of this timeline back to `switchpoint`. */
  readonly writtenSwitchpoint?: Lsn
}

/** A server's timeline, with the history that led to it. */
export interface Ancestry {
  readonly timeline: Timeline
  readonly history: readonly TimelineSwitch[]
}

/**
 * Corrects the switchpoints of a history after a PITR. Suppose that timeline 2 began at 0/E00330, and a PITR along timeline 2 stops earlier, at
 * 0/800248. The new timeline 3 still names 2 as its parent, and PostgreSQL copies the lines of 2's history unchanged. So the LSNs in the file fall:
 * `1 0/E00330`, `2 0/800248`. In truth, both timelines end at 0/800248.
 *
 * Invariant: no switchpoint of the result is beyond a later one. A timeline that was undone keeps its line, and has no WAL.
 */
export function withRealEnds(lines: readonly TimelineSwitch[]): TimelineSwitch[] {
  // The lowest switchpoint among the lines that come later in the file.
  let least: Lsn | null = null
  const newestFirst = lines.toReversed().map((line) => {
    if (least !== null && least < line.switchpoint)
      return { ...line, switchpoint: least, writtenSwitchpoint: line.switchpoint }
    least = line.switchpoint
    return line
  })
  return newestFirst.toReversed()
}

/** The lines as the file has them. They identify a history, and PostgreSQL's own tools go by them. */
export function asWritten(switches: readonly TimelineSwitch[]): TimelineSwitch[] {
  return switches.map(({ writtenSwitchpoint, ...line }) => ({
    ...line,
    switchpoint: writtenSwitchpoint ?? line.switchpoint,
  }))
}

/**
 * Reads the text of a timeline history file (PostgreSQL: "parentTLI <TAB> switchpoint <TAB> reason").
 * Lines without exactly these three fields are skipped, as PostgreSQL skips comments.
 */
export function parseTimelineHistory(text: string): TimelineSwitch[] {
  const switches: TimelineSwitch[] = []
  for (const line of text.split('\n')) {
    const [id, position, reason, ...more] = line.trim().split('\t')
    const parsedId = parseTimeline(id)
    const switchpoint = parseLsn(position)
    if (parsedId !== null && switchpoint !== null && reason !== undefined && more.length === 0)
      switches.push({ timeline: parsedId, switchpoint, reason })
  }
  return withRealEnds(switches)
}

/** Selects the lines of a history that an operator needs: those around the timeline `local`, and the last one. */
export function historyExcerpt(switches: readonly TimelineSwitch[], local: Timeline): string {
  const history = asWritten(switches)
  const at = history.findIndex((line) => line.timeline >= local)
  const shown =
    history.length > 4 && at >= 0 ? [...history.slice(Math.max(at - 1, 0), at + 2), ...history.slice(-1)] : history
  return [...new Set(shown)].map((line) => `${line.timeline}\t${printLsn(line.switchpoint)}\t${line.reason}`).join('\n')
}
