import type { Decided, Done, Seen } from '../../cluster/reports/journal-event.ts'
import { askerIn } from './asker.ts'
import { withDivergedCommits } from './diverged-commits.ts'
import { isStep, type JournalEvent } from './events.ts'
import { isLoss, isStoreSilent, leaderChanges, loserOf } from './leader-changes.ts'
import { isNotable, isWell } from './notable.ts'
import { withOutages } from './outages.ts'
import { withPlannedWork } from './planned.ts'
import { withStandingProblems } from './problems.ts'
import { isPromotion } from './reasons.ts'
import { withStalls } from './stalls.ts'
import type { Story, StoryKind } from './story.ts'

/** Smaller things of one member so close to each other are one story. */
const TOGETHER_MS = 30_000

/** Finds what is worth telling, oldest first. */
export function findStories(events: readonly JournalEvent[]): readonly Story[] {
  const changes = leaderChanges(events)
  const isTold = ({ at }: JournalEvent): boolean => changes.some(({ from, until }) => at >= from && at <= until)
  const rest = smallStories(
    events.filter((event) => !isTold(event)),
    changes,
    expectedStops(events),
  )
  const all = withOutages(withStalls(withPlannedWork([...changes, ...rest], events), events), events)
  const stories = all.toSorted((one, other) => one.from - other.from)
  return withDivergedCommits(withStandingProblems(stories, events), events)
}

/**
 * A server that has not run since its agent was started, or demoted it, has not crashed, however long its recovery or rewind takes.
 * It is news only where the member has the lock, because then the cluster has no primary.
 */
function expectedStops(events: readonly JournalEvent[]): ReadonlySet<JournalEvent> {
  const down = new Set<string>()
  const expected = new Set<JournalEvent>()
  for (const event of events) {
    const { member } = event
    if (isStep(event, 'did', 'start agent') || isStep(event, 'did', 'demote')) down.add(member)
    else if (isWell(event) || isPromotion(event)) down.delete(member)
    else if (isStep(event, 'saw', 'PostgreSQL is not running') && event.detail.holdsLock !== true) {
      if (down.has(member) && event.detail.state !== 'running') expected.add(event)
      down.add(member)
    }
  }
  return expected
}

/** What the operator wants to know: the last story, but not that an agent ended or was started, as after an outage. */
export function lastThatMatters(stories: readonly Story[]): Story | null {
  const telling = stories.filter(({ kind }) => kind !== 'start' && kind !== 'shutdown')
  // A DCS timeout without consequences must not hide the failover before it.
  const grave = telling.findLast(({ kind, anchor }) => kind !== 'bootstrap' && !isStoreSilent(anchor))
  const last = telling.at(-1)
  return (last && isStoreSilent(last.anchor) ? grave : null) ?? last ?? stories.at(-1) ?? null
}

/** A member declined to lead. Its reason advises for a cluster without a primary, and is outdated once there is one. */
export function isAboutStandingBack({ kind, anchor }: Story): boolean {
  return kind === 'refusal' && isStep(anchor, 'decided', 'stand back')
}

/** The leader changed again after this story, and no journal has that change. Patroni writes none. */
export function isOvertaken({ leaders }: Story, leader: string | null): boolean {
  return leaders !== null && leader !== null && leaders.after !== leader
}

export function overtakenWords(leader: string | null): string {
  return `${leader} took over later, and no journal has that change: see matriarchctl history.`
}

type Kinds<T> = { readonly [W in keyof T]?: StoryKind }
/** What a smaller story can be named after. */
const SMALL: { readonly saw: Kinds<Seen>; readonly decided: Kinds<Decided>; readonly did: Kinds<Done> } = {
  saw: {
    'lease guard struck': 'demotion',
    'peer lease expired': 'stall',
    'PostgreSQL is not running': 'crash',
    'backend crashed': 'crash',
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
/** Of several things that happened together the last one in this list gives the story its name. */
const WEIGHT: readonly StoryKind[] = [
  'refusal',
  'start',
  'shutdown',
  'restart',
  'crash',
  'bootstrap',
  'demotion',
  'leaderless',
]

/** `null`: nothing worth a story. */
function smallKind(event: JournalEvent): StoryKind | null {
  if (isLoss(event)) return 'leaderless'
  if (isStep(event, 'did', 'dismiss request') && event.detail.because === null) return null
  if (event.kind === 'result') return event.what === 'demote-fence' ? 'demotion' : null
  if (event.kind === 'considered' || event.kind === 'asked') return null
  const kinds: Readonly<Record<string, StoryKind>> = SMALL[event.kind]
  return Object.hasOwn(kinds, event.what) ? (kinds[event.what] ?? null) : null
}

/** A restart begins so soon after it was asked for. */
const ASKED_MS = 10_000

interface Group {
  readonly subject: string
  readonly anchors: JournalEvent[]
}

function smallStories(
  events: readonly JournalEvent[],
  changes: readonly Story[],
  expected: ReadonlySet<JournalEvent>,
): Story[] {
  const groups: Group[] = []
  for (const anchor of events) {
    if (smallKind(anchor) === null) continue
    const group = groups.findLast(
      (one) =>
        belongsTo(anchor, one) &&
        // What lies before a change of the leader and what lies behind it are two things.
        !changes.some(({ from }) => from > (one.anchors.at(-1)?.at ?? 0) && from < anchor.at),
    )
    if (group) group.anchors.push(anchor)
    else if (!expected.has(anchor)) groups.push({ subject: loserOf(anchor) ?? anchor.member, anchors: [anchor] })
  }
  return groups.map(({ subject, anchors }): Story => {
    const first = anchors[0] as JournalEvent
    // A server that a new agent finds stopped went down with the agent before, or was not to run.
    const isOfAgent = isStep(first, 'did', 'start agent') || isStep(first, 'did', 'stop PostgreSQL for shutdown')
    const isNoCrash = (one: JournalEvent): boolean =>
      expected.has(one) ||
      (isOfAgent && isStep(one, 'saw', 'PostgreSQL is not running') && one.detail.holdsLock !== true)
    const telling = anchors.filter((one) => !isNoCrash(one))
    const anchor = telling.reduce((one, other) => (weight(other) > weight(one) ? other : one))
    const kind = smallKind(anchor) ?? 'restart'
    const last = anchors.at(-1) ?? anchor
    // A primary that lost the store keeps its key, and is promoted again when the store is back.
    const again =
      kind === 'demotion'
        ? events.find((one) => one.at > last.at && one.member === subject && isPromotion(one))
        : undefined
    const limit = Math.max(last.at + TOGETHER_MS, again?.at ?? 0)
    // What others did at the same time is another matter, but for the loss of a leader: that is everybody's.
    const near = events.filter(
      ({ at, member }) => at >= first.at - 1000 && at <= limit && (kind === 'leaderless' || member === subject),
    )
    const until = near.findLast(isNotable)?.at ?? first.at
    return {
      kind,
      from: first.at,
      until,
      subject,
      leaders: null,
      anchor,
      request: null,
      askedBy: kind === 'restart' ? restartAsker(events, anchor) : null,
      isFormerSilent: !events.some(({ member }) => member === subject),
      events: near.filter(({ at }) => at <= until),
    }
  })
}

/** The page asks any member to have another one restarted: that one writes down who it was. */
function restartAsker(events: readonly JournalEvent[], { at, member: restarted }: JournalEvent): string | null {
  const lately = { from: at - ASKED_MS, until: at }
  return (
    askerIn(events, lately, (request) => request === `POST /dashboard: restart ${restarted}`) ??
    askerIn(events, lately, (request, member) => request === 'POST /restart' && member === restarted)
  )
}

function weight(event: JournalEvent): number {
  return WEIGHT.indexOf(smallKind(event) ?? 'refusal')
}

function isRequest(event: JournalEvent): boolean {
  return isStep(event, 'decided', 'refuse request') || isStep(event, 'did', 'dismiss request')
}

/**
 * Whether something belongs to what came before it: it happened to the same member, or a member stood back while there was no
 * leader. A request that was refused only belongs to others like it.
 */
function belongsTo(anchor: JournalEvent, { subject, anchors }: Group): boolean {
  const last = anchors.at(-1)
  if (!last || anchor.at - last.at > TOGETHER_MS) return false
  if (isRequest(anchor) || isRequest(last)) return isRequest(anchor) && isRequest(last)
  if (isStep(anchor, 'decided', 'stand back') && anchors.some(isLoss)) return true
  return (loserOf(anchor) ?? anchor.member) === subject
}
