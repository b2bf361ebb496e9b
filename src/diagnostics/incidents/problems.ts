import type { ProblemCode } from '../../cluster/reports/member-problem.ts'
import { isStep, type JournalEvent, textOf } from './events.ts'
import type { Incident, IncidentKind } from './incident.ts'
import { causesOf } from './leader-changes.ts'

/** These problems can cost a member its role or stop its server. */
const DISABLING: readonly ProblemCode[] = ['raft_storage', 'disk_full', 'data_unusable', 'cannot_start']
/** The kinds of incident that `matriarchctl why` explains by such a problem. */
const EXPLAINABLE_KINDS: readonly IncidentKind[] = ['failover', 'demotion', 'leaderless', 'crash']

/** The texts of the problems with these codes, if the event is a member's list of problems. */
export function reportedTexts(event: JournalEvent, wanted: readonly ProblemCode[]): readonly string[] {
  if (!isStep(event, 'saw', 'problems')) return []
  const { codes, texts } = event.detail
  if (!Array.isArray(codes) || !Array.isArray(texts)) return []
  return texts.flatMap((text, i) => (wanted.some((code) => code === codes[i]) ? (textOf(text) ?? []) : []))
}

/**
 * Adds to an incident the problems that its member had at the time. A problem is journalled when it begins, which may be long before the member
 * loses its role for it.
 */
export function withStandingProblems(
  incidents: readonly Incident[],
  events: readonly JournalEvent[],
): readonly Incident[] {
  return incidents.map((incident) => {
    if (!EXPLAINABLE_KINDS.includes(incident.kind)) return incident
    const last = events.findLast(
      (one) =>
        one.member === incident.subject &&
        one.at < incident.from &&
        (isStep(one, 'saw', 'problems') || isStep(one, 'did', 'start agent')),
    )
    const isNew = last && reportedTexts(last, DISABLING).length > 0 && !incident.events.includes(last)
    return isNew ? { ...incident, events: [last, ...incident.events] } : incident
  })
}

/** Returns a sentence for each disabling problem that the incident's member reported. */
export function problemWords(incident: Incident): readonly string[] {
  if (!EXPLAINABLE_KINDS.includes(incident.kind) || incident.request) return []
  const own = causesOf(incident).filter(({ member }) => member === incident.subject)
  const texts = own.map((event) => reportedTexts(event, DISABLING)).findLast((found) => found.length > 0) ?? []
  return texts.map((text) => `${incident.subject} reported: ${text}.`)
}
