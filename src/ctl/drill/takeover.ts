import { mergedEvents } from '../../diagnostics/incidents/events.ts'
import { reasonWords, takeoverPhases } from '../../diagnostics/incidents/reasons.ts'
import { findIncidents } from '../../diagnostics/incidents/stories.ts'
import type { ClusterState } from '../../diagnostics/status/state.ts'
import type { Session } from '../session.ts'
import { readJournals } from '../why/journals.ts'
import type { Takeover } from './report.ts'

const JOURNAL_MS = 3000

/**
 * Asks the journals about the change of leader since `before`, whose time is by a member's clock.
 * @returns `null` unless they have exactly one such change
 */
export async function takeoverSince(session: Session, before: ClusterState): Promise<Takeover | null> {
  const { journals } = await readJournals(session, before.members, before.at, JOURNAL_MS)
  const [story, second] = findIncidents(mergedEvents(journals)).filter(
    ({ leaders, anchor }) => leaders !== null && anchor.at >= before.at,
  )
  if (!story || second || story.leaders?.before !== before.lockOwner) return null
  return { wasRequested: story.request !== null, why: reasonWords(story), phases: takeoverPhases(story) }
}
