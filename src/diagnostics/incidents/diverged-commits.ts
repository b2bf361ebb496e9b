import { type DivergedWal, divergedCommitsText, parseDivergedWal, savedWalText } from '../../cluster/diverged-wal.ts'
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
    return [{ event, cause: since.findLast(({ leaders }) => leaders?.before === event.member) ?? ofReplica }]
  })
  return stories.map((story) => {
    const late = saves.filter(({ event, cause }) => cause === story && !story.events.includes(event))
    return late.length === 0 ? story : { ...story, events: [...story.events, ...late.map(({ event }) => event)] }
  })
}

/** The reports of a story. Of a save that was repeated, the last counts. */
export function divergedWalIn({ events }: Story): readonly (DivergedWal & { readonly member: string })[] {
  const reports = events.flatMap((event) => {
    const report = reportOf(event)
    return report ? [{ ...report, member: event.member }] : []
  })
  return [...new Map(reports.map((one) => [`${one.member} ${one.directory}`, one])).values()]
}

export function lostCommitLines(story: Story): readonly string[] {
  return divergedWalIn(story).map((one) => `  Lost on ${one.member}: ${divergedCommitsText(one)}. ${savedWalText(one)}`)
}
