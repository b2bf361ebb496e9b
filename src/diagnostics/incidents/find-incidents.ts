import type { Decided, Done, Seen } from '../../cluster/reports/journal-event.ts'
import { askerIn } from './asker.ts'
import { withDivergedCommits } from './diverged-commits.ts'
import { isStep, type JournalEvent } from './events.ts'
import { type Incident, type IncidentKind, incidentAt } from './incident.ts'
import { leaderChanges } from './leader-changes.ts'
import { isLockLoss, isPromotion, isStoreSilent, loserOf } from './lock-events.ts'
import { isHealthyCycleResult, isNotable } from './notable.ts'
import { withOutages } from './outages.ts'
import { withPlannedWork } from './planned.ts'
import { withStandingProblems } from './problems.ts'
import { acrossRejoins, withPromotions } from './sites.ts'
import { isEndedStall, withStalls } from './stalls.ts'

/*
 * Groups the members' merged journal events into the incidents of `matriarchctl why`. Changes of leader are found first, and the remaining
 * events form minor incidents. Later passes regroup these where they were really planned work, a stall or an outage of all hosts. An anchor is an
 * event that can give an incident its kind. Where there are several, `Incident.anchor` is the one that has given it.
 */

/** Minor events of one member within this time form one incident. */
const SAME_INCIDENT_MS = 30_000

/** Finds the incidents in the merged journals, oldest first. */
export function findIncidents(events: readonly JournalEvent[]): readonly Incident[] {
  // A rejoin and a promotion of a whole site are incidents of their own, and the events between two rejoins are examined separately.
  const all = withPromotions(acrossRejoins(events, incidentsIn), events)
  const incidents = all
    .map((incident) => withLateStartFlag(incident, events))
    .sort((one, other) => one.from - other.from)
  const explained = withDivergedCommits(withStandingProblems(incidents, events), events)
  return [...explained, ...pausesIn(events)].sort((one, other) => one.from - other.from)
}

/** Every member journals a pause or a resume. The first to see it gives its time. */
function pausesIn(events: readonly JournalEvent[]): readonly Incident[] {
  return events
    .filter((event) => isStep(event, 'saw', 'pause'))
    .filter(({ detail }, i, all) => detail.isPaused !== all[i - 1]?.detail.isPaused)
    .map((event) => incidentAt(event.detail.isPaused === true ? 'pause' : 'resume', event))
}

function incidentsIn(events: readonly JournalEvent[]): readonly Incident[] {
  const changes = leaderChanges(events)
  const isInLeaderChange = ({ at }: JournalEvent): boolean =>
    changes.some(({ from, until }) => at >= from && at <= until)
  const rest = minorIncidents(
    events.filter((event) => !isInLeaderChange(event)),
    changes,
    expectedStops(events),
  )
  return withOutages(withStalls(withPlannedWork([...changes, ...rest], events), events), events)
}

/**
 * Sets `isSeenLate` on an incident whose first event is from a member that had missed reads of the DCS, because the incident then began earlier than
 * it seems.
 */
function withLateStartFlag(incident: Incident, events: readonly JournalEvent[]): Incident {
  const first = incident.events.find((event) => event.at === incident.from && isStep(event, 'saw', 'leader'))
  // An agent journals `last leader` at its first read of the DCS after its start, or after a failed read.
  const isLate = events.some(
    (one) => one.member === first?.member && one.cycle === first.cycle && isStep(one, 'saw', 'last leader'),
  )
  return isLate && !incident.request ? { ...incident, isSeenLate: true } : incident
}

/**
 * Returns the events that report a stopped server but do not mean a crash. That is so if the server has not run since its agent was started, or since
 * it was demoted or began to rejoin. There is no time limit, because a crash recovery or a rewind may take any time. An event of the lock holder is
 * never returned, because the cluster then has no primary.
 */
function expectedStops(events: readonly JournalEvent[]): ReadonlySet<JournalEvent> {
  const down = new Set<string>()
  const expected = new Set<JournalEvent>()
  for (const event of events) {
    const { member } = event
    if (
      isStep(event, 'did', 'start agent') ||
      isStep(event, 'did', 'demote') ||
      isStep(event, 'saw', 'rejoin of the site')
    )
      down.add(member)
    else if (isHealthyCycleResult(event) || isPromotion(event)) down.delete(member)
    else if (isStep(event, 'saw', 'PostgreSQL is not running') && event.detail.holdsLock !== true) {
      if (down.has(member) && event.detail.state !== 'running') expected.add(event)
      down.add(member)
    }
  }
  return expected
}

/** These often follow an outage, and must not hide it. */
const ROUTINE_KINDS: readonly IncidentKind[] = ['start', 'shutdown', 'pause', 'resume']
/** For this long after a failover, a stall that has ended is the smaller news. */
const FAILOVER_OUTRANKS_MS = 24 * 3_600_000

/** Returns the last incident that a DBA cares about. */
export function lastMajorIncident(incidents: readonly Incident[]): Incident | null {
  const significant = incidents.filter(({ kind }) => !ROUTINE_KINDS.includes(kind))
  const last = significant.at(-1)
  const lasting = significant.findLast((incident) => !isEndedStall(incident))
  if (last && lasting?.kind === 'failover' && last.from - lasting.until < FAILOVER_OUTRANKS_MS) return lasting
  // A DCS timeout without consequences must not hide the failover before it.
  const lastSerious = significant.findLast(({ kind, anchor }) => kind !== 'bootstrap' && !isStoreSilent(anchor))
  return (last && isStoreSilent(last.anchor) ? lastSerious : null) ?? last ?? incidents.at(-1) ?? null
}

/**
 * Whether the incident is that a member declined to lead. Its text gives advice for a cluster without a primary, and is outdated once there is a
 * primary.
 */
export function isRefusalToLead({ kind, anchor }: Incident): boolean {
  return kind === 'refusal' && isStep(anchor, 'decided', 'stand back')
}

/**
 * Whether the leader changed again after this incident without any journal recording it, as when the new leader runs Patroni, which keeps no
 * journal.
 */
export function hasLeaderChangedSince({ leaders }: Incident, leader: string | null): boolean {
  return leaders !== null && leader !== null && leaders.after !== leader
}

export function leaderChangedText(leader: string | null): string {
  return `${leader} took over later, and no journal has that change: see matriarchctl history.`
}

type Kinds<T> = { readonly [W in keyof T]?: IncidentKind }
/** The journal steps that make a minor incident, which is one without a change of leader, and the kind of incident for each. */
const MINOR_INCIDENTS: { readonly saw: Kinds<Seen>; readonly decided: Kinds<Decided>; readonly did: Kinds<Done> } = {
  saw: {
    'lease guard struck': 'demotion',
    'peer lease expired': 'stall',
    'PostgreSQL is not running': 'crash',
    'backend crashed': 'crash',
    'rejoin of the site': 'rejoin',
  },
  decided: { 'refuse request': 'refusal', 'stand back': 'refusal' },
  did: {
    demote: 'demotion',
    restart: 'restart',
    'stop PostgreSQL for shutdown': 'shutdown',
    'start agent': 'start',
    'dismiss request': 'refusal',
    'open new cluster': 'bootstrap',
  },
}
/** If several events happened together, the kind that comes last in this list names the incident. */
const KIND_PRECEDENCE: readonly IncidentKind[] = [
  'refusal',
  'start',
  'shutdown',
  'restart',
  'crash',
  'bootstrap',
  'demotion',
  'rejoin',
  'leaderless',
]

/** Returns `null` if the event is no incident. */
function minorKind(event: JournalEvent): IncidentKind | null {
  if (isLockLoss(event)) return 'leaderless'
  // A request that was dismissed without a reason has merely expired, which is no incident.
  if (isStep(event, 'did', 'dismiss request') && event.detail.because === null) return null
  // Of the cycles' result lines only `demote-fence` counts, the demotion of a primary whose watchdog could not be activated.
  if (event.kind === 'result') return event.what === 'demote-fence' ? 'demotion' : null
  if (event.kind === 'considered' || event.kind === 'asked') return null
  const kinds: Readonly<Record<string, IncidentKind>> = MINOR_INCIDENTS[event.kind]
  return Object.hasOwn(kinds, event.what) ? (kinds[event.what] ?? null) : null
}

/** A restart begins within this time after its request. */
const REQUEST_TO_RESTART_MS = 10_000

interface Group {
  readonly subject: string
  readonly anchors: JournalEvent[]
}

/**
 * Builds the incidents without a change of leader. Anchors that are close in time and concern the same member (the subject) form one group. The
 * anchor whose kind has the highest precedence names the incident, and the subject's other events of that time are added to it.
 */
function minorIncidents(
  events: readonly JournalEvent[],
  changes: readonly Incident[],
  expected: ReadonlySet<JournalEvent>,
): Incident[] {
  const groups: Group[] = []
  for (const anchor of events) {
    if (minorKind(anchor) === null) continue
    const group = groups.findLast(
      (one) =>
        belongsTo(anchor, one) &&
        // Events before and after a change of leader are separate incidents.
        !changes.some(({ from }) => from > (one.anchors.at(-1)?.at ?? 0) && from < anchor.at),
    )
    // A stop that is no crash can join a group, but begins none.
    if (group) group.anchors.push(anchor)
    else if (!expected.has(anchor)) groups.push({ subject: loserOf(anchor) ?? anchor.member, anchors: [anchor] })
  }
  return groups.map(({ subject, anchors }): Incident => {
    const first = anchors[0] as JournalEvent
    // If a new agent finds its server stopped, the server went down with the previous agent or was not meant to run.
    const isAgentStartOrStop =
      isStep(first, 'did', 'start agent') || isStep(first, 'did', 'stop PostgreSQL for shutdown')
    const isNoCrash = (one: JournalEvent): boolean =>
      expected.has(one) ||
      (isAgentStartOrStop && isStep(one, 'saw', 'PostgreSQL is not running') && one.detail.holdsLock !== true)
    const significant = anchors.filter((one) => !isNoCrash(one))
    const anchor = significant.reduce((one, other) => (precedenceOf(other) > precedenceOf(one) ? other : one))
    const kind = minorKind(anchor) ?? 'restart'
    const last = anchors.at(-1) ?? anchor
    // A primary that was demoted because it lost the DCS may still have its leader key when the DCS is back. Its new promotion then belongs to the
    // same incident.
    const nextPromotion =
      kind === 'demotion'
        ? events.find((one) => one.at > last.at && one.member === subject && isPromotion(one))
        : undefined
    const limit = Math.max(last.at + SAME_INCIDENT_MS, nextPromotion?.at ?? 0)
    // The events of other members belong to the incident only if the leader was lost, which concerns them all.
    const near = events.filter(
      ({ at, member }) => at >= first.at - 1000 && at <= limit && (kind === 'leaderless' || member === subject),
    )
    const until = near.findLast(isNotable)?.at ?? first.at
    return {
      ...incidentAt(kind, anchor),
      from: first.at,
      until,
      subject,
      askedBy: kind === 'restart' ? restartAsker(events, anchor) : null,
      isJournalMissing: !events.some(({ member }) => member === subject),
      events: near.filter(({ at }) => at <= until),
    }
  })
}

/** The dashboard can restart a member through any other member, and then that other member's journal names the client. */
function restartAsker(events: readonly JournalEvent[], { at, member: restarted }: JournalEvent): string | null {
  const lately = { from: at - REQUEST_TO_RESTART_MS, until: at }
  return (
    askerIn(events, lately, (request) => request === `POST /dashboard: restart ${restarted}`) ??
    askerIn(events, lately, (request, member) => request === 'POST /restart' && member === restarted)
  )
}

function precedenceOf(event: JournalEvent): number {
  return KIND_PRECEDENCE.indexOf(minorKind(event) ?? 'refusal')
}

function isRefusedRequest(event: JournalEvent): boolean {
  return isStep(event, 'decided', 'refuse request') || isStep(event, 'did', 'dismiss request')
}

/**
 * Whether an event continues a group. It does if it concerns the same member, or if a member declined to lead while there was no leader. A
 * refused request is grouped only with other refused requests.
 */
function belongsTo(anchor: JournalEvent, { subject, anchors }: Group): boolean {
  const last = anchors.at(-1)
  if (!last || anchor.at - last.at > SAME_INCIDENT_MS) return false
  if (isRefusedRequest(anchor) || isRefusedRequest(last)) return isRefusedRequest(anchor) && isRefusedRequest(last)
  if (isStep(anchor, 'decided', 'stand back') && anchors.some(isLockLoss)) return true
  // The loss of the leader key concerns the member that lost it, whichever member journalled that.
  return (loserOf(anchor) ?? anchor.member) === subject
}
