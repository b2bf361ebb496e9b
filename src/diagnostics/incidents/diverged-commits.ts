import {
  type DivergedWal,
  divergedCommitsText,
  parseDivergedWal,
  savedWalText,
  UNACKNOWLEDGED,
} from '../../cluster/wal/diverged-wal.ts'
import { isStep, type JournalEvent } from './events.ts'
import type { Incident } from './incident.ts'

/*
 * A former primary may have commits that its successor lacks, and saves that diverged WAL before it is rewound. This file tells `matriarchctl
 * why` which incident lost them, and whether any client had seen them succeed.
 */

/** Different hosts timestamp the commits and the change of leader, and their clocks may differ by this much. */
const CLOCK_SKEW_MS = 5000

function reportOf(event: JournalEvent): DivergedWal | null {
  return isStep(event, 'did', 'save diverged WAL') ? parseDivergedWal(event.detail) : null
}

function canLoseCommits({ leaders, kind }: Incident): boolean {
  return leaders !== null || kind === 'restore'
}

/** Attaches each report of diverged WAL to the failover that lost the commits. The old primary may write the report days later. */
export function withDivergedCommits(
  incidents: readonly Incident[],
  events: readonly JournalEvent[],
): readonly Incident[] {
  const saves = events.flatMap((event) => {
    const report = reportOf(event)
    if (!report) return []
    const before = incidents.filter((one) => canLoseCommits(one) && one.from <= event.at)
    const since = before.filter(({ anchor }) => anchor.at >= (report.last_commit_at ?? 0) - CLOCK_SKEW_MS)
    // The cause is the last incident in which this member lost the lead. A replica has none: for it, the cause is the first change of leader after
    // its last diverged commit, or the latest change if that time is unknown.
    const causeForReplica = report.last_commit_at === null ? since.at(-1) : since[0]
    return [
      { event, report, cause: since.findLast(({ leaders }) => leaders?.before === event.member) ?? causeForReplica },
    ]
  })
  return incidents.map((incident) => {
    const own = saves.filter(({ cause }) => cause === incident)
    if (own.length === 0) return incident
    const unacknowledgedSaves = own.filter(
      ({ event, report }) =>
        didCommitsAwaitStandby(event, report, events) && wereSuccessorsSynchronous(event, report, incidents),
    )
    return {
      ...incident,
      events: [...new Set([...incident.events, ...own.map(({ event }) => event)])],
      unacknowledged: unacknowledgedSaves.map(({ event }) => event),
    }
  })
}

/** Whether the member's journal shows that commits waited for a standby, from before the first diverged commit to the end of the timeline. */
function didCommitsAwaitStandby(save: JournalEvent, report: DivergedWal, events: readonly JournalEvent[]): boolean {
  const { first_commit_at: firstAt, timeline, read_error: readError } = report
  if (firstAt === null || readError !== null) return false
  const waitStates = events.flatMap((event) =>
    isStep(event, 'saw', 'commits wait for a standby') &&
    event.member === save.member &&
    event.detail.timeline === timeline
      ? [{ at: event.at, doWait: event.detail.doWait === true }]
      : [],
  )
  const inForce = waitStates.findLastIndex(({ at }) => at <= firstAt)
  return inForce >= 0 && waitStates.slice(inForce).every(({ doWait }) => doWait)
}

/**
 * Whether every later leader was elected as a synchronous standby. A manual failover or a restore can lose commits that a standby had
 * confirmed, and so can a change of leader whose cause no journal records.
 */
function wereSuccessorsSynchronous(save: JournalEvent, report: DivergedWal, incidents: readonly Incident[]): boolean {
  const changes = incidents.filter((one) => canLoseCommits(one) && one.from <= save.at)
  // The change by which this member became the leader before its first diverged commit. All later changes are checked.
  const own = changes.findLastIndex(
    ({ leaders, anchor }) => leaders?.after === save.member && anchor.at <= (report.first_commit_at ?? 0),
  )
  const since = changes.slice(own + 1)
  return (
    since.length > 0 &&
    since.every(({ anchor }) => isStep(anchor, 'asked', 'acquire lock') && anchor.detail.asSynchronous === true)
  )
}

/** `unacknowledged` is true if the journals prove that no client saw these commits succeed. False does not prove the opposite. */
type ReportedWal = DivergedWal & { readonly member: string; readonly unacknowledged: boolean }

/** Returns the reports of diverged WAL in an incident. If a member saved the same WAL several times, its last report counts. */
export function divergedWalIn({ events, unacknowledged = [] }: Incident): readonly ReportedWal[] {
  const reports = events.flatMap((event) => {
    const report = reportOf(event)
    return report ? [{ ...report, member: event.member, unacknowledged: unacknowledged.includes(event) }] : []
  })
  return [...new Map(reports.map((one) => [`${one.member} ${one.directory}`, one])).values()]
}

export function lostCommitLines(incident: Incident): readonly string[] {
  return divergedWalIn(incident).map((one) =>
    one.unacknowledged
      ? `  Not acknowledged on ${one.member}: ${divergedCommitsText(one)}. ${UNACKNOWLEDGED} ${savedWalText(one)}`
      : `  Lost on ${one.member}: ${divergedCommitsText(one)}. ${savedWalText(one)}`,
  )
}
