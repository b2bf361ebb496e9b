import type { JsonObject } from '../../cluster/text/json.ts'
import { namesText } from '../../cluster/text/quantities.ts'
import { printSeconds } from '../../cluster/text/timestamp.ts'
import { consideredIn } from './considered.ts'
import { divergedWalIn, lostCommitLines } from './diverged-commits.ts'
import { incidentDurations } from './durations.ts'
import { isStep, type JournalEvent, textOf } from './events.ts'
import type { Incident } from './incident.ts'
import {
  decidingRule,
  isCleanHandover,
  isLockRegainedUnexplained,
  isRunningPrimaryAdopted,
  isSiteDemotion,
  reasonWords,
} from './reasons.ts'
import { duration, stepWords } from './step-words.ts'

/* Prints an incident for `matriarchctl why`, as text or as JSON. */

const TITLES: Readonly<Record<Incident['kind'], string>> = {
  failover: 'Failover',
  switchover: 'Switchover',
  demotion: 'Demotion',
  crash: 'PostgreSQL had ended',
  restart: 'Restart of PostgreSQL',
  start: 'Start of the agent',
  refusal: 'Refused',
  bootstrap: 'New cluster',
  shutdown: 'Shutdown',
  upgrade: 'Major upgrade',
  restore: 'Restore',
  stall: 'Stall',
  leaderless: 'Leader lost, no failover',
  outage: 'Outage',
  promotion: 'Promotion of the site',
  rejoin: 'Rejoin of the site',
  pause: 'Pause',
  resume: 'Resume',
}

/** Returns the heading: what happened, when, and to which member. */
export function incidentTitle(incident: Incident): string {
  const { from, leaders, subject, outage } = incident
  // The title of an outage says "after", because the only known time is that of the last journal record, and the members went down later.
  const when = `${outage ? 'after' : incident.isSeenLate ? 'before' : 'at'} ${printSeconds(from)}`
  // An outage that ended with the same leader, and without `matriarchctl recover`, is titled with the members that were down.
  if (outage && !incident.request?.isRecovery && (!leaders || leaders.after === subject))
    return `Outage ${when}: ${namesText(outage.members)}`
  if (isStep(incident.anchor, 'saw', 'pause')) return `${titleOf(incident)} ${when}`
  const who = leaders
    ? leaders.before === null
      ? leaders.after
      : `${leaders.before} -> ${leaders.after}${leaders.before === leaders.after ? ' again' : ''}`
    : subject
  return `${titleOf(incident)} ${when}: ${who}`
}

/** Special cases have a title of their own, and all others that of their kind. */
function titleOf(incident: Incident): string {
  if (incident.request?.isRecovery) return 'Disaster recovery'
  if (incident.outage) return 'Outage and failover'
  if (isStep(incident.anchor, 'saw', 'backend crashed')) return 'Crash of a PostgreSQL process'
  if (isSiteDemotion(incident)) return 'Demotion of the site'
  if (isLockRegainedUnexplained(incident)) return 'Leader lock lost and taken again'
  if (isCleanHandover(incident)) return 'Handover after a clean shutdown'
  return isRunningPrimaryAdopted(incident) ? 'Leader lock taken by a running primary' : TITLES[incident.kind]
}

interface Step {
  readonly at: number
  readonly member: string
  readonly text: string
}

/** Returns the steps in order. A step that a member repeats is shown once. */
function steps(incident: Incident): Step[] {
  const lastTexts = new Map<string, string>()
  return incident.events.flatMap((event) => {
    const text = isRedundant(event, incident) ? null : stepWords(event)
    const topic = `${event.member} ${event.kind} ${event.what}`
    if (text === null || lastTexts.get(topic) === text) return []
    lastTexts.set(topic, text)
    return [{ at: event.at, member: event.member, text }]
  })
}

/** Whether the event adds nothing to the rest of the incident's timeline. */
function isRedundant(event: JournalEvent, { leaders }: Incident): boolean {
  const { kind, member } = event
  // That a member sees itself as the new leader is no news.
  if (isStep(event, 'saw', 'leader')) return textOf(event.detail.to) === member
  // The verdicts of the members that lost the election decided nothing, and their results already say that they lost.
  return kind === 'considered' && leaders !== null && member !== leaders.after && member !== leaders.before
}

/** @param cost the lines of cost.ts, for which the dashboard's page has no room */
export function incidentText(incident: Incident, cost: readonly string[] = []): string {
  const rule = decidingRule(incident)
  const width = Math.max(0, ...incident.events.map(({ member }) => member.length))
  const considered = consideredIn(incident)
  const { askedBy } = incident
  const lines = [
    incidentTitle(incident),
    ...cost,
    `  Why: ${reasonWords(incident)}`,
    ...lostCommitLines(incident),
    ...(askedBy === null ? [] : [`  Asked by: ${askedBy}`]),
    ...(rule ? [`  Rule: ${rule.rule} at ${rule.member} ("${rule.text}")`] : []),
    ...(considered.length > 0 ? ['  Considered:'] : []),
    ...considered.map(
      ({ by, member, words, rule }) =>
        `    ${member} ${words}${rule ? ` [rule ${rule}]` : ''}${by === member ? '' : ` (as ${by} saw it)`}`,
    ),
    ...incidentDurations(incident).map(
      ({ what, ms, isLimit }) => `  ${isLimit ? 'Up to' : 'Took'} ${duration(ms)}: ${what}`,
    ),
    '  Timeline:',
    ...steps(incident).map(({ at, member, text }) => `    ${clockTime(at)}  ${member.padEnd(width)}  ${text}`),
  ]
  return `${lines.join('\n')}\n`
}

/** Returns the incident as JSON, with times in ISO 8601. */
export function incidentDocument(incident: Incident): JsonObject {
  return {
    kind: incident.kind,
    from: new Date(incident.from).toISOString(),
    until: new Date(incident.until).toISOString(),
    subject: incident.subject,
    leader_before: incident.leaders?.before ?? null,
    leader_after: incident.leaders?.after ?? null,
    why: reasonWords(incident),
    diverged_wal: divergedWalIn(incident),
    asked_by: incident.askedBy,
    rule: decidingRule(incident),
    considered: consideredIn(incident).map((one) => ({ ...one })),
    took: incidentDurations(incident).map((one) => ({ ...one })),
    timeline: steps(incident).map(({ at, member, text }) => ({ at: new Date(at).toISOString(), member, text })),
  }
}

/** `HH:MM:SS.mmm`, local time. */
function clockTime(at: number): string {
  const milliseconds = String(Math.floor(at) % 1000).padStart(3, '0')
  return `${printSeconds(at).slice(11)}.${milliseconds}`
}
