/**
 * Compares the incidents that `matriarchctl why` reports with what really happened. An incident may be missing if the journals that record it could
 * not be read. But whatever is reported must be true, whichever journals were read.
 */

import { incidentDurations } from '../../../src/diagnostics/incidents/durations.ts'
import type { Incident } from '../../../src/diagnostics/incidents/incident.ts'
import { incidentText, incidentTitle } from '../../../src/diagnostics/incidents/print.ts'
import { reasonWords } from '../../../src/diagnostics/incidents/reasons.ts'
import { REWRITE_MS } from '../../../src/ports/journal-records.ts'
import { type Checks, during, failed, hasLedLast, type Truth } from './truth.ts'

/** A power cut loses the lines of a journal that Linux has not written back yet. */
export const UNSYNCED_MS = 30_000

export interface Telling {
  readonly stories: readonly Incident[]
  /** When the journals were read. */
  readonly at: number
  /** For each member whose journal was read: the time since which that journal is complete. */
  readonly wholeSince: ReadonlyMap<string, number>
}

export interface Past {
  readonly truths: readonly Truth[]
  /** The members' wall-clock time at time 0 of the recorded `truths`. */
  readonly epochMs: number
  /** An agent notices a change within this time. */
  readonly cycleMs: number
}

/** A moment at which the leader lock passed to `member`. */
interface Taking {
  readonly at: number
  readonly member: string
  /** The last recorded state of the cluster before that moment. */
  readonly before: Truth
}

interface Facts {
  readonly story: Incident
  /** The times of the reported incident, converted to the clock of the recorded `truths`. */
  readonly from: number
  readonly until: number
  readonly anchorAt: number
  readonly words: string
  readonly past: Past
  readonly takings: readonly Taking[]
  /** The recorded states of the cluster from one cycle before `from` to one cycle after `to`. */
  readonly around: (from: number, to: number) => readonly Truth[]
}

/** Returns the real change of leader that a reported incident refers to. */
function takingOf({ story, anchorAt, takings, past }: Omit<Facts, 'words' | 'around'>): Taking | undefined {
  const own = takings.filter(({ member, at }) => member === story.leaders?.after && at <= anchorAt + past.cycleMs)
  return own.findLast(({ at }) => at <= anchorAt + 500) ?? own[0]
}

const CHECKS: Checks<Facts> = {
  *'who led'(facts) {
    const { story, anchorAt, around } = facts
    if (!story.leaders) return
    const { before, after } = story.leaders
    // A restarted agent acquires its own leader key again, which the recorded states do not show as a change of leader.
    if ((before ?? after) === after && around(anchorAt, anchorAt).every(({ holder }) => holder === after)) return
    const taking = takingOf(facts)
    if (!taking) yield `${after} did not take the lock`
    else if (before !== null && !hasLedLast(taking.before, before))
      yield `${taking.before.lastLeader} led before ${after}, not ${before}`
    else if (
      before === null &&
      taking.before.lastLeader !== null &&
      story.anchor.member === after &&
      !story.request?.isRecovery
    )
      yield `it does not say that ${taking.before.lastLeader} led before ${after}, which the DCS knew`
  },
  *'time of a change'(facts) {
    const { story, from, anchorAt, takings, past, around } = facts
    const taking = takingOf(facts)
    if (!taking || story.outage || story.isSeenLate || story.leaders?.before === story.leaders?.after) return
    const isOnTime = from <= taking.at + past.cycleMs
    if (!isOnTime && !around(anchorAt, anchorAt).every(({ holder }) => holder === story.anchor.member))
      yield `${taking.member} had taken the lock ${Math.round((from - taking.at) / 1000)} s earlier`
    const previous = takings[takings.indexOf(taking) - 1]
    if (previous && from < previous.at - past.cycleMs) yield `${previous.member} had not taken the lock yet`
  },
  *'lost leader'({ story, from, anchorAt, until, takings, past, around }) {
    if (story.kind !== 'leaderless') return
    if (!around(from, anchorAt).some((one) => one.holder === null && hasLedLast(one, story.subject)))
      yield `${story.subject} was not the last leader of a cluster without one`
    else if (!story.isSeenLate && around(from, from).every(({ holder }) => holder === null))
      yield `${story.subject} had lost the lock earlier`
    const next = takings.find(({ at }) => at > anchorAt && at < until - past.cycleMs)
    if (next) yield `${next.member} took over`
  },
  *outage({ story, from, past: { truths, epochMs, cycleMs }, around }) {
    if (!story.outage) return
    const { gaps, startedAt, backAt } = story.outage
    for (const gap of gaps)
      if (around(gap.from - epochMs, gap.until - epochMs).every(({ running }) => running.includes(gap.member)))
        yield `the agent of ${gap.member} ran throughout its gap`
    const last = truths.findLast(({ at, primaries }) => at < startedAt - epochMs && primaries.length > 0)
    if (!last) return
    // The reported start may be early by this margin, because the last surviving line of a journal can be that much older than the fault.
    if (last.at > from + REWRITE_MS + UNSYNCED_MS + cycleMs) yield 'there was a primary for long after its start'
    if (!last.primaries.includes(story.subject)) yield `${last.primaries.join()} was the last primary before it`
    const next = truths.find(({ at, primaries, unseen }) => at > last.at && primaries.length + unseen.length > 0)
    const most = incidentDurations(story).find(({ what }) => what === 'without a primary')?.ms
    if (backAt !== null && most !== undefined && next && next.at - last.at > most + cycleMs)
      yield 'the cluster was without a primary for longer'
  },
  *cause({ words, from, until, story, past, around }) {
    const isEver = (holds: (truth: Truth) => boolean): boolean => around(from, until).some(holds)
    const named = (pattern: RegExp): readonly string[] => [...words.matchAll(pattern)].map(([, name = '']) => name)
    for (const name of named(/agent of (\w+) received a stop signal/g))
      if (!isEver(({ stopped }) => stopped.includes(name))) yield `${name} was not shut down`
    // A running agent counts as a clean shutdown too, because in a switchover only PostgreSQL stops.
    for (const name of named(/PostgreSQL of (\w+) was shut down cleanly/g))
      if (!isEver(({ stopped, running }) => stopped.includes(name) || running.includes(name))) yield `${name} crashed`
    for (const name of named(/agent of (\w+) was started/g))
      if (around(from - past.cycleMs, until).every(({ running }) => running.includes(name)))
        yield `the agent of ${name} was not started`
    const end = story.outage ? story.outage.startedAt - past.epochMs : from
    for (const name of named(/(\w+) (?:did not renew|led where its journal ends, and was not shut down)/g)) {
      const last = past.truths.findLast(({ at, primaries }) => at < end && primaries.includes(name))
      if (last && around(last.at, last.at).some(({ stopped }) => stopped.includes(name))) yield `${name} was shut down`
    }
  },
}

/** Returns the false claims in the output of `why`, each followed by the text of its incident. */
export function falseStories({ stories, at, wholeSince }: Telling, past: Past): readonly string[] {
  const { truths, epochMs, cycleMs } = past
  const takings = truths.flatMap(({ at, holder }, i): Taking[] => {
    const before = truths[i - 1]
    return before && holder !== null && holder !== before.holder ? [{ at, member: holder, before }] : []
  })
  const around = (from: number, to: number): readonly Truth[] => during(truths, from - cycleMs, to + cycleMs)
  const judged = stories
    .map((story) => {
      const [from, until, anchorAt] = [story.from - epochMs, story.until - epochMs, story.anchor.at - epochMs]
      return { story, from, until, anchorAt, past, takings, around, words: reasonWords(story) }
    })
    .filter(({ anchorAt }) => anchorAt > (truths[0]?.at ?? anchorAt))
  const untold = takings.filter(
    (taking) =>
      taking.at < at - cycleMs &&
      taking.at > (wholeSince.get(taking.member) ?? at) &&
      !judged.some((facts) => takingOf(facts) === taking),
  )
  return [
    ...judged.flatMap((facts) => failed(CHECKS, facts).map((claim) => `${claim}\n${incidentText(facts.story)}`)),
    ...untold.map(
      (one) =>
        `unknown: the journal of ${one.member} has a change of leader\nat ${Math.round(one.at)} ms, among:\n${stories.map(incidentTitle).join('\n')}`,
    ),
  ]
}
