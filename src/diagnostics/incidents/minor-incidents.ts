/* Finds the incidents without a change of leader, such as a restart or a crash. An anchor is an event that can give an incident its kind. */
import type { Decided, Done, Seen } from '../../cluster/reports/journal-event.ts'
import { askerIn } from './asker.ts'
import { isStep, type JournalEvent } from './events.ts'
import { type Incident, type IncidentKind, incidentAt } from './incident.ts'
import { isLockLoss, isPromotion, loserOf } from './lock-events.ts'
import { isHealthyCycleResult, isNotable } from './notable.ts'

/** Minor events of one member within this time form one incident. */
const SAME_INCIDENT_MS = 30_000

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

/** Anchors that are close in time and concern the same member form one incident. The events of the changes of leader are left out. */
export function minorIncidents(allEvents: readonly JournalEvent[], changes: readonly Incident[]): readonly Incident[] {
  const events = allEvents.filter(({ at }) => !changes.some(({ from, until }) => at >= from && at <= until))
  const expected = expectedStops(allEvents)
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
  return groups.map((group) => incidentOf(group, events, expected))
}

/** The anchor whose kind has the highest precedence names the incident, and the subject's other events of that time are added to it. */
function incidentOf(
  { subject, anchors }: Group,
  events: readonly JournalEvent[],
  expected: ReadonlySet<JournalEvent>,
): Incident {
  const first = anchors[0] as JournalEvent
  // If a new agent finds its server stopped, the server went down with the previous agent or was not meant to run.
  const isAgentStartOrStop = isStep(first, 'did', 'start agent') || isStep(first, 'did', 'stop PostgreSQL for shutdown')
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
