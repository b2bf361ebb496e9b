import { readPitr } from '../../cluster/wal/pitr-reason.ts'
import { parseTimelineHistory, type Timeline, type TimelineSwitch } from '../../cluster/wal/timeline.ts'
import type { Backup } from './repository.ts'

/*
 * Chooses the timeline for a recovery to a given time. After a PITR the archive has two histories, and the same time can be in both. By
 * default PostgreSQL follows the newest, whatever the target is.
 *
 * Invariant: the timeline for a time is the newest one whose ancestry has no PITR that was made after that time. A failover only continues a
 * history, so its timeline serves earlier times too. If the time of a PITR is unknown, no timeline is chosen.
 */

/** The texts of the archive's history files. */
export type Histories = ReadonlyMap<Timeline, string>

export interface TimelineFacts {
  readonly histories: Histories
  readonly backups: readonly Backup[]
  /** The timeline of the cluster's leader, or `null` if it is unknown. */
  readonly live: Timeline | null
}

/**
 * Returns the timelines that the repository names, newest first. Those of the backups count too, because the archive has no history file for
 * timeline 1 or for a timeline that began before archiving did.
 */
export function knownTimelines({ histories, backups }: TimelineFacts): readonly Timeline[] {
  const all = new Set([...histories.keys(), ...backups.flatMap(({ timeline }) => timeline ?? [])])
  return [...all].sort((one, other) => other - one)
}

export function switchesOf(
  { histories }: Pick<TimelineFacts, 'histories'>,
  timeline: Timeline,
): readonly TimelineSwitch[] {
  return parseTimelineHistory(histories.get(timeline) ?? '')
}

/**
 * The backups from which PostgreSQL can reach that timeline: those taken on it, and those that ended on an ancestor before the history left that
 * ancestor. An unknown timeline or end does not rule a backup out.
 */
export function backupsLeadingTo(facts: TimelineFacts, wanted: Timeline): readonly Backup[] {
  const switches = switchesOf(facts, wanted)
  return facts.backups.filter(({ timeline, stopLsn }) => {
    const leavingSwitch = switches.find((one) => one.timeline === timeline)
    return leavingSwitch
      ? stopLsn === null || stopLsn <= leavingSwitch.switchpoint
      : timeline === null || timeline === wanted
  })
}

/**
 * @param atMs `Infinity` for the newest state
 * @returns the timeline to recover along, a text that says why the user has to choose, or `null` if the repository names no timeline
 */
export function timelineAt(facts: TimelineFacts, atMs: number): Timeline | string | null {
  const known = knownTimelines(facts)
  for (const candidate of known) {
    const switches = switchesOf(facts, candidate)
    // A timeline without a history file has no known ancestors, so it serves only times after one of its backups.
    if (switches.length === 0 && !hasBackupBy(facts, candidate, atMs)) continue
    const steps = switches.map(({ reason }, i) => {
      const next = switches[i + 1]?.timeline ?? candidate
      return { next, verdict: canServeTime(facts, next, reason, atMs) }
    })
    if (steps.some(({ verdict }) => verdict === 'no')) continue
    const unsureTimeline = steps.find(({ verdict }) => verdict === 'unknown')?.next
    if (unsureTimeline === undefined) return candidate
    const before = known.find((one) => one < unsureTimeline) ?? unsureTimeline - 1
    return `timeline ${unsureTimeline} began with a recovery to an earlier state, and it is unknown whether the cluster ran on it at that moment. Choose: --timeline ${candidate} for the data after that recovery, or --timeline ${before} for those that it left behind`
  }
  return null
}

/**
 * Whether the timeline `next` can serve the time `atMs`. One that began with a failover always can. One that began with a PITR can only if that PITR
 * was made by then.
 * @param reason from the history file. For a PITR it may give the time of the first discarded commit (`forkMs`), and when the restored server went
 * into service (`sinceMs`)
 */
function canServeTime(facts: TimelineFacts, next: Timeline, reason: string, atMs: number): 'yes' | 'no' | 'unknown' {
  const pitr = readPitr(reason)
  if (!pitr) return 'yes'
  const { forkMs, sinceMs } = pitr
  if ((sinceMs ?? forkMs ?? 0) > atMs) return 'no'
  // The cluster is on an earlier timeline than `next`. So either the restore was rolled back, or a copy of the cluster has archived `next`.
  if (facts.live !== null && facts.live < next) return 'unknown'
  // The PITR was made by `atMs` if its own time says so, if the newest state is wanted, or if a backup had ended on its timeline by then.
  if (sinceMs !== null || atMs === Number.POSITIVE_INFINITY || hasBackupBy(facts, next, atMs)) return 'yes'
  // A backup that ended on an earlier timeline at or after `atMs` shows that the PITR came later.
  const isOlderStillUsed = facts.backups.some(({ timeline, stopMs }) => (timeline ?? next) < next && stopMs >= atMs)
  return isOlderStillUsed ? 'no' : 'unknown'
}

/** Whether a backup had ended by `atMs` on that timeline or on one that descends from it. */
function hasBackupBy(facts: TimelineFacts, wanted: Timeline, atMs: number): boolean {
  return facts.backups.some(
    ({ timeline, stopMs }) =>
      timeline !== null &&
      stopMs <= atMs &&
      (timeline === wanted || switchesOf(facts, timeline).some((one) => one.timeline === wanted)),
  )
}
