import {
  type DivergedWal,
  divergedCommitsText,
  parseDivergedWal,
  savedWalText,
} from '../../cluster/wal/diverged-wal.ts'
import { isStep, type JournalEvent } from './events.ts'
import type { Story } from './story.ts'

/** The commits and the change of the leader are timed by different hosts. */
const CLOCK_SKEW_MS = 5000

function reportOf(event: JournalEvent): DivergedWal | null {
  return isStep(event, 'did', 'save diverged WAL') ? parseDivergedWal(event.detail) : null
}

/** The old primary may come back days later. What it finds then belongs to the failover that lost the commits. */
export function withDivergedCommits(stories: readonly Story[], events: readonly JournalEvent[]): readonly Story[] {
  const saves = events.flatMap((event) => {
    const report = reportOf(event)
    if (!report) return []
    const before = stories.filter(({ leaders, kind, from }) => (leaders || kind === 'restore') && from <= event.at)
    const since = before.filter(({ anchor }) => anchor.at >= (report.last_commit_at ?? 0) - CLOCK_SKEW_MS)
    const ofReplica = report.last_commit_at === null ? since.at(-1) : since[0]
    return [{ event, report, cause: since.findLast(({ leaders }) => leaders?.before === event.member) ?? ofReplica }]
  })
  return stories.map((story) => {
    const own = saves.filter(({ cause }) => cause === story)
    if (own.length === 0) return story
    const waiting = own.filter(
      ({ event, report }) => didWait(event, report, events) && wereElected(event, report, stories),
    )
    return {
      ...story,
      events: [...new Set([...story.events, ...own.map(({ event }) => event)])],
      unacknowledged: waiting.map(({ event }) => event),
    }
  })
}

/** By its own journal, the member's commits waited for a standby from before the first of these to the end of that timeline. */
function didWait(save: JournalEvent, report: DivergedWal, events: readonly JournalEvent[]): boolean {
  const { first_commit_at: firstAt, timeline, read_error: readError } = report
  if (firstAt === null || readError !== null) return false
  const notes = events.flatMap((event) =>
    isStep(event, 'saw', 'commits wait for a standby') &&
    event.member === save.member &&
    event.detail.timeline === timeline
      ? [{ at: event.at, doWait: event.detail.doWait === true }]
      : [],
  )
  const inForce = notes.findLastIndex(({ at }) => at <= firstAt)
  return inForce >= 0 && notes.slice(inForce).every(({ doWait }) => doWait)
}

/**
 * Every leader since the member's own was elected as a synchronous standby. A manual failover or a restore can lose commits that a
 * standby had confirmed, and so can a change of which no journal tells how it came about.
 */
function wereElected(save: JournalEvent, report: DivergedWal, stories: readonly Story[]): boolean {
  const changes = stories.filter(({ leaders, kind, from }) => (leaders || kind === 'restore') && from <= save.at)
  const own = changes.findLastIndex(
    ({ leaders, anchor }) => leaders?.after === save.member && anchor.at <= (report.first_commit_at ?? 0),
  )
  const since = changes.slice(own + 1)
  return (
    since.length > 0 &&
    since.every(({ anchor }) => isStep(anchor, 'asked', 'acquire lock') && anchor.detail.asSynchronous === true)
  )
}

/** `unacknowledged`: the settings at the time show that. False does not say that they were acknowledged. */
type ToldWal = DivergedWal & { readonly member: string; readonly unacknowledged: boolean }

export const UNACKNOWLEDGED =
  'No client was told that they succeeded, unless its session turned synchronous_commit off or its wait was cancelled: they were still waiting for a synchronous standby.'

/** The reports of a story. Of a save that was repeated, the last counts. */
export function divergedWalIn({ events, unacknowledged = [] }: Story): readonly ToldWal[] {
  const reports = events.flatMap((event) => {
    const report = reportOf(event)
    return report ? [{ ...report, member: event.member, unacknowledged: unacknowledged.includes(event) }] : []
  })
  return [...new Map(reports.map((one) => [`${one.member} ${one.directory}`, one])).values()]
}

export function lostCommitLines(story: Story): readonly string[] {
  return divergedWalIn(story).map((one) =>
    one.unacknowledged
      ? `  Not acknowledged on ${one.member}: ${divergedCommitsText(one)}. ${UNACKNOWLEDGED} ${savedWalText(one)}`
      : `  Lost on ${one.member}: ${divergedCommitsText(one)}. ${savedWalText(one)}`,
  )
}
