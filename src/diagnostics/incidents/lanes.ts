import { REWRITE_MS } from '../../ports/journal-records.ts'
import { isStep, type JournalEvent, type MemberJournal, textOf } from './events.ts'
import { isLockAcquisition } from './lock-events.ts'
import { roleInCycle } from './notable.ts'

/*
 * The dashboard's timeline has a lane for each member, which shows when it led, followed or was down. This file derives the lanes from the
 * journals.
 */

/** A member's role during a period. `busy` is neither leader nor healthy follower. `down` means that its agent ran no cycle or does not answer. */
export interface RolePeriod extends Span {
  readonly role: 'leads' | 'follows' | 'busy' | 'down'
}

/** Milliseconds since 1970. */
export interface Span {
  readonly from: number
  readonly until: number
}

/** Cycles are ten seconds apart by default. A longer gap than this means that the agent did not run or was starved. */
const GAP_MS = 45_000

/**
 * Returns a member's roles over time according to its own journal, oldest first.
 * @param events the events of all members
 */
export function laneOf({ member, records }: MemberJournal, events: readonly JournalEvent[]): readonly RolePeriod[] {
  const takeovers = events.filter((event) => isLockAcquisition(event) && event.member !== member)
  const lane: RolePeriod[] = []
  for (const record of records) {
    const last = lane.at(-1)
    const role = roleInCycle(record)
    // A demotion ends the leadership long before its cycle ends, so any role but the leader's begins at the start of the cycle.
    const from = Math.max(last?.until ?? 0, role === 'leads' ? record.at : record.at - record.tookMs)
    if (last) {
      // This block fills the time between the previous record and this one.
      const start = record.entries.find(({ what }) => what === 'start agent')
      const wasDown = from - last.until > GAP_MS || start !== undefined
      // A record of repeated cycles is saved only every `REWRITE_MS`, so a crash erases up to that much of an idle replica's journal. Its state in
      // that time is unknown, so the lane has no role for it.
      const lostMs = start && last.role === 'follows' ? Math.min(REWRITE_MS, Math.min(start.at, from) - last.until) : 0
      // A frozen leader learns of its successor late. If it were drawn as the leader until then, the chart would seem to show split-brain.
      const takeover = last.role === 'leads' ? takeovers.find(({ at }) => at > last.until && at < from) : undefined
      // A crashed leader still held the lock during the cycles that its journal has lost. `inferredLane` draws it the same way.
      const until = start && takeover ? Math.min(takeover.at, last.until + REWRITE_MS) : last.until
      append(lane, { ...last, until })
      const gap = wasDown ? 'down' : takeover ? 'busy' : last.role
      append(lane, { from: until + Math.max(0, lostMs), until: from, role: gap })
    }
    append(lane, { from, until: Math.max(from, record.until), role })
  }
  return lane
}

/** Adds a period to the lane, or extends the last one if it has the same role and touches the new one. */
function append(lane: RolePeriod[], next: RolePeriod): void {
  const last = lane.at(-1)
  if (last?.role === next.role && next.from <= last.until) lane[lane.length - 1] = { ...last, until: next.until }
  else lane.push(next)
}

/** What the other members know about a member whose journal cannot be read. */
export interface IndirectEvidence {
  readonly events: readonly JournalEvent[]
  readonly lockOwner: string | null
  /** The period that the other members' journals cover. */
  readonly known: Span
  /** The periods in which the member's upstream measured its lag. */
  readonly replicated: readonly Span[]
}

/** Infers the lane (the roles over time) of a lost member from the journals of the others. The lane has a gap where they know nothing. */
export function inferredLane(
  member: string,
  { events, lockOwner, known, replicated }: IndirectEvidence,
): readonly RolePeriod[] {
  const changes = events.flatMap((event) => {
    if (isLockAcquisition(event)) return [{ at: event.at, from: null, to: event.member }]
    if (!isStep(event, 'saw', 'leader')) return []
    return [{ at: event.at, from: textOf(event.detail.from), to: textOf(event.detail.to) }]
  })
  const led: RolePeriod[] = []
  // The member led from the beginning if the first change of leader was away from it, or if there was no change and it holds the lock now.
  let leadsSince = (changes[0] ? changes[0].from : lockOwner) === member ? known.from : null
  for (const { at, to } of changes) {
    if (to !== member && leadsSince !== null) led.push({ from: leadsSince, until: at, role: 'leads' })
    leadsSince = to === member ? (leadsSince ?? at) : null
  }
  if (leadsSince !== null) led.push({ from: leadsSince, until: known.until, role: 'leads' })
  const followed: RolePeriod[] = []
  for (const { from, until } of replicated)
    if (!led.some((one) => one.from < until && from < one.until))
      // Each period begins 50 ms early, so that consecutive periods join although their times are rounded.
      append(followed, { from: from - 50, until, role: 'follows' })
  return [...led, ...followed].sort((a, b) => a.from - b.from)
}

/** Extends a member's roles over time to the present. `downSince` is `null` if the member answers. */
export function laneUntil(lane: readonly RolePeriod[], now: number, downSince: number | null): readonly RolePeriod[] {
  if (downSince === null) return lane.map((one, i) => (i === lane.length - 1 ? { ...one, until: now } : one))
  const before = lane.filter(({ from }) => from < downSince)
  const cut = before.map((one) => ({ ...one, until: Math.min(one.until, downSince) }))
  return [...cut, { from: downSince, until: now, role: 'down' }]
}
