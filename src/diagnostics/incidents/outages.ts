import { isStep, type JournalEvent, textOf } from './events.ts'
import { type Incident, type IncidentKind, incidentAt } from './incident.ts'
import { isLeading, isLockAcquisition, isLockLoss, isPromotion, isStoreSilent, loserOf } from './lock-events.ts'
import { isHealthyCycleResult, isNotable, roleInCycle } from './notable.ts'

/**
 * When all hosts lose power, no journal records a cause: there is only a gap, followed by starts, crashes and an
 * election. This file merges those into one incident for `matriarchctl why`.
 */

/** The kinds of incident that members produce while they come back one by one. */
const RESTART_INCIDENT_KINDS: readonly IncidentKind[] = ['start', 'crash', 'leaderless', 'refusal']
/** A replica that starts within this time after the primary is back still belongs to the outage. */
const LATE_REPLICA_MS = 30_000

/**
 * Finds a period in which no agent wrote its journal and which the agent start `firstStart` ended. Returns the start of each agent after that period, or
 * an empty list if there was no such period. The leader's agent must be among them, because otherwise the leader may have served its clients all the
 * time.
 */
function startsAfterSilence(events: readonly JournalEvent[], firstStart: JournalEvent): readonly JournalEvent[] {
  const members = new Set(events.filter(({ at }) => at < firstStart.at).map(({ member }) => member))
  const starts = [...members].flatMap((member) => {
    const start = events.find(
      (one) => one.member === member && one.at >= firstStart.at && isStep(one, 'did', 'start agent'),
    )
    return start?.previous && start.previous.until < firstStart.at ? [start] : []
  })
  if (starts.length < members.size || !starts.includes(firstStart)) return []
  const leader = leaderAmong(starts, lastLeaderAfter(events, firstStart))
  if (!leader) return []
  // PostgreSQL keeps running without its agent in a pause, and otherwise until the lease ends. So this was an outage only if the leader's new agent
  // found PostgreSQL stopped.
  const firstObservation = events.find(
    (one) =>
      one.member === leader.member &&
      one.at >= leader.at &&
      (isStep(one, 'saw', 'PostgreSQL is not running') || isHealthyCycleResult(one) || isLockAcquisition(one)),
  )
  return firstObservation && isStep(firstObservation, 'saw', 'PostgreSQL is not running') ? starts : []
}

/** Returns the agent start of the member `name`, if that member was the leader in its last journalled cycle before the start. */
function leaderAmong(starts: readonly JournalEvent[], name: string | null): JournalEvent | undefined {
  return starts.find(({ member, previous }) => member === name && previous && roleInCycle(previous) === 'leads')
}

/**
 * Returns the member that led last, according to the first read of the DCS after the agent start `start`. Returns `null` if no journal has such a
 * read. The last cycles before the outage cannot tell who led, because a later leader's journal may be missing or may have lost its end.
 */
function lastLeaderAfter(events: readonly JournalEvent[], start: JournalEvent): string | null {
  for (const event of events.slice(events.indexOf(start))) {
    if (isStep(event, 'saw', 'last leader')) return textOf(event.detail.member)
    // Agents up to release 5.3 do not journal the step `last leader`, so the last leader is inferred from other steps.
    if (isStep(event, 'saw', 'PostgreSQL is not running') && event.detail.holdsLock === true) return event.member
    if (isLockLoss(event) || isLockAcquisition(event)) return loserOf(event)
  }
  return null
}

/** Reports a power cut of all members as one incident, which includes the failover that may have ended it. */
export function withOutages(incidents: readonly Incident[], events: readonly JournalEvent[]): readonly Incident[] {
  const agentStarts = events.filter((event) => isStep(event, 'did', 'start agent'))
  return agentStarts.reduce((all, start) => withOutageEndedBy(start, all, events), incidents)
}

function withOutageEndedBy(
  firstStart: JournalEvent,
  all: readonly Incident[],
  events: readonly JournalEvent[],
): readonly Incident[] {
  const starts = startsAfterSilence(events, firstStart)
  if (starts.length === 0) return all
  // The outage is dated from the last cycle that any member had journalled. It ends when a member leads again.
  const from = Math.max(...starts.map(({ previous }) => previous?.until ?? 0))
  const leaderBack = events.find(
    (one) => one.at >= firstStart.at && (isPromotion(one) || isLeading(one) || isLedByOther(one, starts)),
  )
  const backAt = leaderBack?.at ?? Number.POSITIVE_INFINITY
  const leaderChange = all.find(({ leaders, anchor }) => leaders && anchor.at >= firstStart.at && anchor.at <= backAt)
  // The outage absorbs the change of leader, and the starts, crashes and DCS failures until the primary was back. A later start of an agent belongs
  // to it only if that agent was down during the outage.
  const absorbed = all.filter(
    (one) =>
      one === leaderChange ||
      ((RESTART_INCIDENT_KINDS.includes(one.kind) || isStoreSilent(one.anchor)) &&
        one.from >= firstStart.at &&
        one.from <= backAt) ||
      (one.kind === 'start' && starts.includes(one.anchor) && one.from <= backAt + LATE_REPLICA_MS),
  )
  const meanwhile = events.filter(({ at }) => at >= firstStart.at && at <= backAt)
  const merged = [...new Set([...meanwhile, ...absorbed.flatMap((part) => part.events)])]
    .filter(({ at }) => at >= firstStart.at)
    .sort((one, other) => one.at - other.at)
  const leader = leaderAmong(starts, lastLeaderAfter(events, firstStart)) ?? firstStart
  // If the outage ended with a change of leader, the incident takes over the fields of that change, including its kind.
  const incident: Incident = {
    ...incidentAt('outage', leader),
    ...leaderChange,
    from,
    until: merged.findLast((one) => isNotable(one) && !isStoreSilent(one))?.at ?? firstStart.at,
    events: merged,
    outage: {
      members: starts.map(({ member }) => member).sort(),
      gaps: starts.map(({ member, previous, at }) => ({ member, from: previous?.until ?? from, until: at })),
      startedAt: firstStart.at,
      backAt: leaderBack?.at ?? null,
    },
  }
  return [...all.filter((one) => !absorbed.includes(one)), incident]
}

/** Whether the event shows that a member whose journal cannot be read has taken over. */
function isLedByOther(event: JournalEvent, starts: readonly JournalEvent[]): boolean {
  const leader = isStep(event, 'saw', 'leader') ? textOf(event.detail.to) : null
  return leader !== null && !starts.some(({ member }) => member === leader)
}
