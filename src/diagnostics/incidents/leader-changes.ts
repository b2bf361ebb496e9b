import { askerIn } from './asker.ts'
import { isStep, type JournalEvent, textOf } from './events.ts'
import type { Incident, Request } from './incident.ts'
import { isLockAcquisition, isLockLoss, isRelease, isStoreSilent, lastLeaderIn, loserOf } from './lock-events.ts'
import { isHealthyCycleResult, isNotable, roleInCycle, wasFollowing } from './notable.ts'

/*
 * Finds the failovers and switchovers in the members' merged journals, for `matriarchctl why`. Each acquisition of the leader lock makes one
 * incident, which reaches back to its first cause and forward to its consequences. Any journal may be missing or may have lost its end in a crash, so
 * what the other members saw fills in.
 */

/** Events up to this long after the lock was taken belong to the change of leader, such as the promotion and the replicas' rejoining. */
const CONSEQUENCE_MS = 60_000
/** A check of the candidates up to this long before a switchover or failover request was accepted belongs to that request. */
const CANDIDATE_CHECK_MS = 3000
/**
 * A release of the lock may be journalled up to this long after the successor's acquisition, because it is journalled only when the DCS has
 * answered.
 */
const RELEASE_MS = 5000
/** A switchover or failover request is carried out at once or not at all, so one that is older than this has not caused a change of leader. */
const REQUEST_MS = 180_000

/** A member acquired the lock. The event is from its own journal, or from another member's if its own cannot be read. */
interface Acquisition {
  readonly at: number
  readonly member: string
  readonly event: JournalEvent
}

/**
 * Returns the events that can have caused an incident. After the successor took the lock, only the cycle in which the former leader
 * released it counts. What the former leader did when it came back is no cause.
 */
export function causesOf({ events, leaders, anchor }: Incident): readonly JournalEvent[] {
  if (!leaders) return events
  const release = events.find(
    (one) => one.member === leaders.before && isRelease(one) && one.at <= anchor.at + RELEASE_MS,
  )
  return events.filter(
    ({ at, member, cycle }) => at <= anchor.at || (member === release?.member && cycle === release.cycle),
  )
}

/** Lists the acquisitions by time: those that members journalled themselves, and those that only other members saw. */
function acquisitionsIn(events: readonly JournalEvent[]): readonly Acquisition[] {
  const selfReported = events.filter(isLockAcquisition).map((event) => ({ at: event.at, member: event.member, event }))
  const seen = events.flatMap((event): Acquisition[] => {
    const member = isStep(event, 'saw', 'leader') ? textOf(event.detail.to) : null
    const isKnown = selfReported.some((one) => one.member === member && Math.abs(one.at - event.at) < CONSEQUENCE_MS)
    return member === null || isKnown || isLeaderFoundAtStart(events, event) ? [] : [{ at: event.at, member, event }]
  })
  const all = [...selfReported, ...seen].sort((one, other) => one.at - other.at)
  return all.filter((one, i) => selfReported.includes(one) || !isSameAcquisition(all[i - 1], one, events))
}

/**
 * Whether two events report the same acquisition of the lock, as several members may see it. The later event is a new acquisition only if the
 * member that journalled it saw that leader lose the key in between.
 */
function isSameAcquisition(
  previous: Acquisition | undefined,
  { at, member, event }: Acquisition,
  events: readonly JournalEvent[],
): boolean {
  if (previous?.member !== member) return false
  // The clocks of two hosts differ, so a margin is added if the two events come from different journals.
  const since = previous.at + (previous.event.member === event.member ? 0 : RELEASE_MS)
  return !events.some((one) => one.member === event.member && one.at > since && one.at <= at && loserOf(one) === member)
}

/** Whether the event only records the leader that an agent found at its start, which is no change of leader. */
function isLeaderFoundAtStart(events: readonly JournalEvent[], sighting: JournalEvent): boolean {
  const preceding = events.findLast(
    (event) =>
      event.member === sighting.member &&
      event.at < sighting.at &&
      (isStep(event, 'did', 'start agent') || isStep(event, 'saw', 'leader') || isLockAcquisition(event)),
  )
  return preceding !== undefined && isStep(preceding, 'did', 'start agent')
}

/** Returns an incident for each acquisition of the lock, even by the same member. It ends after `CONSEQUENCE_MS`, or when another incident begins. */
export function leaderChanges(events: readonly JournalEvent[]): Incident[] {
  const origins = acquisitionsIn(events).map((one, i, all) => originOf(one, all[i - 1] ?? null, events))
  return origins.map(({ acquisition, former, request, askedBy, from }, i): Incident => {
    const next = origins[i + 1]
    const limit = Math.min(acquisition.at + CONSEQUENCE_MS, next ? next.from - 1 : Number.POSITIVE_INFINITY)
    const untilNext = events.filter(({ at }) => at >= from && at <= limit)
    const other = untilNext.find(
      (event) => event.at > acquisition.at && beginsOtherIncident(event, acquisition.member, former),
    )
    const within = untilNext.filter((event) => !other || event.at < other.at)
    const until = Math.max(within.findLast(isNotable)?.at ?? 0, acquisition.at)
    const incidentEvents = within.filter(({ at }) => at <= until)
    const isBootstrap = incidentEvents.some((event) => isStep(event, 'did', 'win initialize'))
    return {
      kind: isBootstrap ? 'bootstrap' : request?.action === 'switchover' ? 'switchover' : 'failover',
      from,
      until,
      subject: former ?? acquisition.member,
      leaders: { before: former, after: acquisition.member },
      anchor: acquisition.event,
      request,
      askedBy,
      isJournalMissing: former !== null && !events.some(({ member }) => member === former),
      events: incidentEvents,
    }
  })
}

interface Origin extends Pick<Incident, 'request' | 'askedBy' | 'from'> {
  readonly acquisition: Acquisition
  readonly former: string | null
}

/** A change of leader begins at the request for it, or else at its first cause. */
function originOf(acquisition: Acquisition, previous: Acquisition | null, events: readonly JournalEvent[]): Origin {
  const before = events.filter(({ at }) => at > (previous?.at ?? -1) && at <= acquisition.at)
  const former = formerLeader(before, acquisition, previous)
  // The new leader journals the switchover or failover request in the cycle in which it takes the lock, so the rest of that cycle is searched too.
  const { cycle, member } = acquisition.event
  const restOfCycle = events.filter((one) => one.cycle === cycle && one.member === member && one.at > acquisition.at)
  const asked = requestIn([...before, ...restOfCycle], acquisition.member, former)
  return {
    acquisition,
    // `matriarchctl recover` replaces the DCS, so nothing tells who led while the host on which it ran was down or cut off.
    former: asked?.request.isRecovery ? null : former,
    request: asked?.request ?? null,
    askedBy: asked?.askedBy ?? null,
    from: Math.min(asked?.from ?? firstCause(before, former, previous)?.at ?? acquisition.at, acquisition.at),
  }
}

/** The first fault of the former leader since it was last healthy, or the beginning of a bootstrap. */
function firstCause(
  before: readonly JournalEvent[],
  former: string | null,
  previous: Acquisition | null,
): JournalEvent | undefined {
  const lastHealthy = before.findLast((event) => event.member === former && isHealthyCycleResult(event))
  // If a crash has erased the end of the former leader's journal, the journal may show that member only as a replica. Its faults as a replica did
  // not cause this change of leader.
  const isSeenAsReplica =
    lastHealthy !== undefined && previous?.member !== former && roleInCycle({ rule: lastHealthy.what }) === 'follows'
  const possibleCauses = isSeenAsReplica ? before.filter((event) => !isPossibleOnReplica(event)) : before
  // A bootstrap is not the cause of this change if the DCS has had a leader since, even if no journal shows that leader taking the lock.
  const leaderSeenAt = before.findLast((event) => isStep(event, 'saw', 'last leader'))?.at ?? 0
  return possibleCauses.find(
    (event) =>
      event.at >= (lastHealthy?.at ?? 0) &&
      (isStep(event, 'did', 'win initialize') ? event.at >= leaderSeenAt : isCause(event, former)),
  )
}

/**
 * Finds the request that caused a change of leader, in the former leader's journal or in that of a member in the election. The second is needed
 * because the former leader's agent is often stopped right after a switchover, and then its journal cannot be read.
 */
function requestIn(
  events: readonly JournalEvent[],
  successor: string,
  former: string | null,
): { readonly request: Request; readonly askedBy: string | null; readonly from: number } | null {
  // A request that the leader has given up has caused no change, even if that leader was lost a moment later.
  const before = events.slice(events.findLastIndex((one) => one.member === former && isDismissedRequest(one)) + 1)
  const accepted = before.findLast((event) => isStep(event, 'did', 'accept request') && event.member === former)
  // If `matriarchctl recover` ran afterwards, the hosts were lost during the switchover, which therefore did not cause this change.
  if (
    accepted &&
    isStep(accepted, 'did', 'accept request') &&
    !before.some((one) => isRecovery(one) && one.at > accepted.at)
  ) {
    const { action, candidate } = accepted.detail
    // The leader checks the candidates (an event of the kind `considered`) just before it accepts the request, so the incident begins there.
    const candidateCheck = before.find(
      ({ kind, member, at }) =>
        kind === 'considered' && member === accepted.member && at >= accepted.at - CANDIDATE_CHECK_MS,
    )
    const kind = action === 'switchover' ? 'switchover' : 'failover'
    const askedBy = switchoverAsker(before, accepted.at)
    const request = { at: accepted.at, action: kind, candidate: textOf(candidate) } as const
    return { request, askedBy, from: candidateCheck?.at ?? accepted.at }
  }
  // Otherwise the newest request counts that any member saw and that fits this change of leader. One that names the leader is a switchover.
  const lastAt = before.at(-1)?.at ?? 0
  for (const event of before.toReversed()) {
    if (!isStep(event, 'saw', 'failover request') || event.at < lastAt - REQUEST_MS) continue
    const leader = textOf(event.detail.leader)
    const candidate = textOf(event.detail.member)
    if ((leader !== null && leader !== former) || (candidate !== null && candidate !== successor)) continue
    const first = before.find((one) => isLockLoss(one) && one.at >= event.at - REQUEST_MS)
    const askedBy = switchoverAsker(before, event.at)
    const action = leader === null ? 'failover' : 'switchover'
    const request = { at: event.at, action, candidate, isRecovery: isRecovery(event) } as const
    return { request, askedBy: request.isRecovery ? null : askedBy, from: Math.min(event.at, first?.at ?? event.at) }
  }
  return null
}

/** Whether the leader has removed a request for a stated reason, without carrying it out. */
function isDismissedRequest(event: JournalEvent): boolean {
  return isStep(event, 'did', 'dismiss request') && event.detail.because !== null
}

/** Whether the event is the failover request that `matriarchctl recover` writes. */
function isRecovery(event: JournalEvent): boolean {
  return isStep(event, 'saw', 'failover request') && event.detail.recovery === true
}

/** Names the client that requested a switchover or failover. Returns `null` for a switchover that was scheduled long before. */
function switchoverAsker(before: readonly JournalEvent[], at: number): string | null {
  const isChangeRequest = (request: string): boolean => ['POST /switchover', 'POST /failover'].includes(request)
  return askerIn(before, { from: at - REQUEST_MS, until: Number.POSITIVE_INFINITY }, isChangeRequest)
}

/**
 * Whether the event begins a separate incident while the replicas are still joining the new `leader`. That is any trouble of the new leader, a new
 * request or restart, or an agent that stops or starts. The `former` leader's release of the lock and its return still belong to this incident.
 */
function beginsOtherIncident(event: JournalEvent, leader: string, former: string | null): boolean {
  if (loserOf(event) === leader) return true
  // The member was a healthy replica a cycle earlier, so this is not the demotion of the former leader.
  if (isStep(event, 'did', 'demote') && wasFollowing(event)) return true
  if (event.member === leader && (isStoreSilent(event) || isStep(event, 'did', 'demote'))) return true
  if (isStep(event, 'did', 'stop PostgreSQL for shutdown')) return event.member !== former || !isRelease(event)
  if (isStep(event, 'did', 'restart') || isStep(event, 'did', 'accept request')) return true
  if (isStep(event, 'decided', 'refuse request') || isDismissedRequest(event)) return true
  if (isStep(event, 'saw', 'PostgreSQL is not running'))
    return event.member === leader && event.detail.holdsLock === true
  const isAgentOrGuardEvent = isStep(event, 'did', 'start agent') || isStep(event, 'saw', 'lease guard struck')
  return isAgentOrGuardEvent && event.member !== former
}

/**
 * Returns the last member that was seen to lose the leader key, or else the winner of the previous change of leader. An observed loss is preferred,
 * because another member may have led between two known acquisitions without its own acquisition being in any journal.
 */
function formerLeader(
  before: readonly JournalEvent[],
  { event }: Acquisition,
  previous: Acquisition | null,
): string | null {
  const seen = isStep(event, 'saw', 'leader') ? textOf(event.detail.from) : null
  return seen ?? before.map(lastLeaderIn).findLast((member) => member !== null) ?? previous?.member ?? null
}

/** Whether a replica could have journalled this fault too, so that it does not show that the member was the leader. */
function isPossibleOnReplica(event: JournalEvent): boolean {
  const isShutdown = isStep(event, 'did', 'stop PostgreSQL for shutdown') && !isRelease(event)
  return isShutdown || isStep(event, 'saw', 'store unreachable')
}

/** Whether the event can have cost the `former` leader its lock. */
function isCause(event: JournalEvent, former: string | null): boolean {
  if (isStep(event, 'did', 'revoke leader key') || isStep(event, 'saw', 'leader key revoked'))
    return event.detail.leader === former
  if (loserOf(event) !== null) return loserOf(event) === former
  if (event.member !== former) return false
  if (isStep(event, 'saw', 'PostgreSQL is not running')) return event.detail.holdsLock === true
  return (
    isStep(event, 'did', 'demote') ||
    isStep(event, 'did', 'stop PostgreSQL for shutdown') ||
    isStep(event, 'saw', 'lease guard struck') ||
    isRelease(event) ||
    isStoreSilent(event)
  )
}
