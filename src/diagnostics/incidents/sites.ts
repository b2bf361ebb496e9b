// Finds two incidents of a whole site in the members' journals, for `matriarchctl why`: the promotion of a standby cluster, and a rejoin, in which
// all members replace their data by a copy of the partner site. A promotion keeps the leader and a rejoin replaces it, so by the leader lock alone
// the first would be no incident, and the second a failover.
import { isStep, type JournalEvent } from './events.ts'
import { type Incident, incidentAt } from './incident.ts'
import { isNotable } from './notable.ts'

/** What the members do within this time after a promotion belongs to it. */
const FOLLOW_MS = 30_000

/** The results of a cycle that show a member to be in a standby cluster, and in a primary cluster. */
const IN_STANDBY_SITE = [
  'standby-leader-with-lock',
  'standby-leader-by-acquiring',
  'standby-leader-had-lock',
  'following-standby-leader',
]
const IN_PRIMARY_SITE = ['leader-with-lock', 'following-leader']

function isResultOf(rules: readonly string[], { kind, what }: JournalEvent): boolean {
  return kind === 'result' && rules.includes(what)
}

function firstOfCycle(events: readonly JournalEvent[], event: JournalEvent): JournalEvent {
  return events.find(({ member, cycle }) => member === event.member && cycle === event.cycle) ?? event
}

function siteIncident(kind: 'promotion' | 'rejoin', anchor: JournalEvent, events: readonly JournalEvent[]): Incident {
  const [from, until] = [(events[0] ?? anchor).at, (events.findLast(isNotable) ?? anchor).at]
  return { ...incidentAt(kind, anchor), from, until, events }
}

/** Returns the promotions of members whose last known role was one in a standby cluster. */
function promotionsIn(events: readonly JournalEvent[]): readonly JournalEvent[] {
  const inStandbySite = new Set<string>()
  const found: JournalEvent[] = []
  for (const event of events) {
    if (isResultOf(IN_STANDBY_SITE, event)) inStandbySite.add(event.member)
    else if (isResultOf(IN_PRIMARY_SITE, event)) inStandbySite.delete(event.member)
    else if (isStep(event, 'did', 'promote') && event.detail.outcome !== 'failed') {
      if (inStandbySite.has(event.member)) found.push(event)
      inStandbySite.clear()
    }
  }
  return found
}

/** Adds an incident for each promotion of the site, and takes its events out of an incident shortly before it. */
export function withPromotions(incidents: readonly Incident[], events: readonly JournalEvent[]): readonly Incident[] {
  let all = incidents
  for (const anchor of promotionsIn(events)) {
    // The incident begins with the long action that promotes. It ends after `FOLLOW_MS`, or earlier if the next incident begins.
    const { at: from } =
      events.findLast(
        (one) => one.member === anchor.member && one.at <= anchor.at && isStep(one, 'did', 'begin action'),
      ) ?? anchor
    const limit = Math.min(anchor.at + FOLLOW_MS, ...all.flatMap((one) => (one.from > anchor.at ? [one.from] : [])))
    const own = events.filter(({ at }) => at >= from && at < limit)
    const shortened = (incident: Incident): Incident => {
      // If the election itself led to the promotion, the promotion is a part of that failover too.
      const isElection = incident.events.some((one) => isResultOf(['promote-by-acquiring'], one))
      if (incident.anchor.at >= from || incident.until < from || isElection) return incident
      const earlier = incident.events.filter(({ at }) => at < from)
      return { ...incident, events: earlier, until: (earlier.findLast(isNotable) ?? incident.anchor).at }
    }
    all = [...all.map(shortened), siteIncident('promotion', anchor, own)]
  }
  return all
}

interface Rejoin {
  readonly anchor: JournalEvent
  /** When a member that had rejoined first led or followed. It is infinite until then. */
  ledAt: number
}

/** Finds the rejoins. `members` holds those that have begun the rejoin in progress, which ends when one of them leads or follows. */
function rejoinsIn(events: readonly JournalEvent[]): readonly Rejoin[] {
  const found: Rejoin[] = []
  const members = new Set<string>()
  for (const event of events) {
    const last = found.at(-1)
    if (isStep(event, 'saw', 'rejoin of the site')) {
      // A member that comes late begins no rejoin of the site, because that would hide a real failover at that time. The exception is for a site
      // without a new leader whose first member's journal is missing.
      const begins = event.detail.isFirst === true || (!last && event.detail.hasNewLeader !== true)
      if (members.size === 0 && begins) found.push({ anchor: event, ledAt: Number.POSITIVE_INFINITY })
      if (members.size > 0 || begins) members.add(event.member)
    } else if (last && members.has(event.member) && isResultOf([...IN_STANDBY_SITE, ...IN_PRIMARY_SITE], event)) {
      last.ledAt = event.at
      members.clear()
    }
  }
  return found
}

/**
 * Divides the journals at each rejoin, because the members then replace their data, and no earlier event can cause a later one. All that happens
 * until the site has a leader again is one incident.
 * @param incidentsIn finds the incidents of one part
 */
export function acrossRejoins(
  events: readonly JournalEvent[],
  incidentsIn: (events: readonly JournalEvent[]) => readonly Incident[],
): readonly Incident[] {
  const rejoins = rejoinsIn(events)
  const starts = rejoins.map(({ anchor }) => events.indexOf(firstOfCycle(events, anchor)))
  const fromRejoins = rejoins.flatMap(({ anchor, ledAt }, i) => {
    const since = events.slice(starts[i], starts[i + 1])
    const incidents = incidentsIn(since)
    // Incidents that begin before the site has a leader again become a part of the rejoin.
    const absorbed = incidents.filter((one) => one.anchor.at <= ledAt)
    const absorbedEvents = new Set(absorbed.flatMap((one) => one.events))
    const own = since.filter((one) => one.at <= ledAt || absorbedEvents.has(one))
    // A finished rejoin ends with the leader of the last change that it has absorbed.
    const after = Number.isFinite(ledAt) ? absorbed.findLast(({ leaders }) => leaders)?.leaders?.after : undefined
    const leaders = after === undefined ? null : { before: null, after }
    return [{ ...siteIncident('rejoin', anchor, own), leaders }, ...incidents.filter((one) => !absorbed.includes(one))]
  })
  return [...incidentsIn(events.slice(0, starts[0])), ...fromRejoins]
}
