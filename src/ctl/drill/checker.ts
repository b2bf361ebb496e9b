/**
 * Analyses the recording of a drill, in which clients commit numbered rows at every member during a fault. It finds the outages, the lost commits and
 * the times with two writable servers. This module is pure.
 * An attempt is one try of one client. Its `target` is a member, or `null` for the address that applications use, and `at` is when it ended.
 * A commit's `server` identifies one run of one postmaster on one timeline.
 * Invariant: it reports a lost commit or a second writer only with proof, and says so where it lacks the facts.
 */

import type { Attempt, Commit, Recording } from './record.ts'

/** A standby whose newest row is older than this does not count as following the primary. */
const FRESH_MS = 3000
/** A shorter pause between two commits is not a sign of a fault. */
const STALL_MS = 1000
/** Working members answer many times a second. If all other hosts are silent for this long, the drill's own host is probably cut off. */
const CUT_OFF_MS = 2000

export interface Span {
  readonly fromMs: number
  readonly toMs: number
}

export interface Outage extends Span {
  readonly ms: number
  /** If this is false, no commit succeeded until the drill ended, and `ms` is a lower bound. */
  readonly isOver: boolean
}

/**
 * What a client saw at its server:
 * - `commits`: a commit succeeded promptly.
 * - `follows`: a standby had recent rows; `standby`: it had none.
 * - `waits`: the primary was read-only, or a commit was slow, held back or answered with a warning.
 * - `refuses`: an error came back; `silent`: nothing did.
 */
export type LaneState = 'commits' | 'follows' | 'standby' | 'waits' | 'refuses' | 'silent'

export interface Findings {
  /** When the fault began or first showed, or `null` if there was neither a command nor a sign of one. */
  readonly faultAtMs: number | null
  /** Whether the clients noticed anything: an outage, an error, a standby without recent rows or another primary. */
  readonly wasDisturbed: boolean
  /** The longest time in which no commit succeeded anywhere. */
  readonly outage: Outage
  /** Every period of a second or more in which no commit succeeded anywhere. */
  readonly outages: readonly Outage[]
  readonly applicationOutage: Outage | null
  /** The parts of outages in which no other host answered the drill. Other clients may have been able to commit then. */
  readonly cutOff: readonly Span[]
  readonly acknowledged: number
  /** `null` if the final rows could not be read. */
  readonly lost: number | null
  readonly losses: readonly (Span & { readonly member: string | null; readonly rows: readonly number[] })[]
  /** The commits whose outcome the client never learned. `present` is how many of them the final primary has. The others are not counted as lost. */
  readonly unknown: { readonly count: number; readonly present: number | null }
  /** The same for commits that succeeded with a warning, as after a cancelled wait for a synchronous standby. */
  readonly warned: { readonly count: number; readonly present: number | null }
  readonly twoWriters: readonly (Span & { readonly members: readonly (string | null)[] })[]
  /** The servers that acknowledged commits, in the order of their first one. */
  readonly primaries: readonly (string | null)[]
  /** The time from the fault until one standby, and until every member, followed the final primary without a further interruption. */
  readonly redundancy: { readonly oneStandbyMs: number | null; readonly allMembersMs: number | null }
  readonly errors: readonly (Span & { readonly member: string | null; readonly text: string; readonly count: number })[]
  readonly lanes: readonly Lane[]
}

/** One client's states over time, which is one row of the report's chart. `member` is `null` for the application's address. */
export interface Lane {
  readonly member: string | null
  readonly spans: readonly (Span & { readonly state: LaneState })[]
}

export function analyseRecording(recording: Recording): Findings {
  const { attempts, readyAt, causedAt, endedAt, final } = recording
  const commits = commitsOf(attempts)
  const afterReady = attempts.filter(({ at }) => at > readyAt)
  const gaps = gapsOf(commits, readyAt, endedAt)
  const outages = gaps.filter(({ ms }) => ms >= STALL_MS)
  // The fault begins when the drill caused it (`causedAt`). Without that, it begins with its first sign after the start of the measurement
  // (`readyAt`): an outage, an attempt that shows a fault, or a commit on a second server.
  const faultSigns = [outages[0]?.fromMs, afterReady.find((one) => isFaultEvidence(one, recording.expected))?.sentAt]
  const terms = termsOf(commits)
  const firstSign = Math.min(...faultSigns.map((at) => at ?? Infinity), terms[1]?.firstAt ?? Infinity)
  const faultAt = causedAt ?? (firstSign === Infinity ? null : Math.max(readyAt, firstSign))
  const lost = final.kind === 'read' ? commits.filter(({ seq }) => !final.rows.has(seq)) : null
  const inDoubt = (kind: 'unknown' | 'warned'): Findings['unknown'] => {
    const rows = attempts.flatMap((one) => (one.kind === kind ? [one.seq] : []))
    const present = final.kind === 'read' ? rows.filter((seq) => final.rows.has(seq)).length : null
    return { count: rows.length, present }
  }
  const applicationCommits = commits.filter(({ target }) => target === null)
  return {
    faultAtMs: faultAt === null ? null : Math.round(faultAt),
    wasDisturbed: firstSign !== Infinity,
    outage: longestOutage(commits, readyAt, endedAt),
    outages,
    applicationOutage: attempts.some(({ target }) => target === null)
      ? longestOutage(applicationCommits, readyAt, endedAt)
      : null,
    cutOff: outages.flatMap((outage) => cutOffSpans(recording, outage)),
    acknowledged: commits.length,
    lost: lost?.length ?? null,
    losses: groupBy(lost ?? [], ({ server }) => server).map((some) => ({
      ...spanOf(some),
      member: terms.find(({ server }) => server === some[0].server)?.member ?? null,
      rows: some.map(({ seq }) => seq),
    })),
    unknown: inDoubt('unknown'),
    warned: inDoubt('warned'),
    twoWriters: twoWriters(commits),
    primaries: terms.map(({ member }) => member),
    redundancy: redundancyOf(recording, faultAt),
    errors: groupBy(
      afterReady.filter((one) => 'error' in one),
      ({ target, error }) => JSON.stringify([target, error]),
    ).map((some) => ({ ...spanOf(some), member: some[0].target, text: some[0].error, count: some.length })),
    lanes: groupBy(attempts, ({ target }) => JSON.stringify(target))
      .map(laneOf)
      .sort((a, b) => (b.member === null || (a.member !== null && a.member < b.member) ? -1 : 1)),
  }
}

export function commitsOf(attempts: readonly Attempt[]): readonly Commit[] {
  return attempts.filter((one) => one.kind === 'acknowledged')
}

/** The longest time without a commit, among those that ended after `since`. */
export function longestOutage(
  commits: readonly Pick<Commit, 'at' | 'isLate'>[],
  since: number,
  endedAt: number,
): Outage {
  return gapsOf(commits, since, endedAt).reduce((longest, gap) => (gap.ms > longest.ms ? gap : longest))
}

/**
 * The periods between consecutive commits, from the last one before `since` to the end of the drill. Late answers, which came after the client had
 * stopped waiting, end no gap.
 */
function gapsOf(commits: readonly Pick<Commit, 'at' | 'isLate'>[], since: number, endedAt: number): readonly Outage[] {
  const times = commits.flatMap(({ at, isLate }) => (isLate ? [] : [at]))
  const edges = [times.findLast((at) => at <= since) ?? since, ...times.filter((at) => at > since)]
  return edges.map((from, i) => {
    const to = edges[i + 1] ?? Math.max(from, endedAt)
    // The last gap ends with the drill and not with a commit. It counts as over only if it is too short to be an outage.
    const isOver = i + 1 < edges.length || (times.length > 0 && to - from < STALL_MS)
    return { fromMs: Math.round(from), toMs: Math.round(to), ms: Math.ceil(to - from), isOver }
  })
}

/** The period in which a server was certainly a primary: from the answer to its first commit until its last acknowledged commit was sent. */
interface Term {
  readonly server: string
  readonly member: string | null
  readonly firstAt: number
  readonly lastSentAt: number
}

function termsOf(commits: readonly Commit[]): readonly Term[] {
  return groupBy(commits, ({ server }) => server).map((some) => ({
    server: some[0].server,
    member: some.find(({ target }) => target !== null)?.target ?? null,
    firstAt: some[0].at,
    lastSentAt: some.reduce((last, { sentAt }) => Math.max(last, sentAt), -Infinity),
  }))
}

/**
 * Two servers took writes at once if each acknowledged a commit that was sent after the other had acknowledged one. A delayed answer cannot cause a
 * false finding, because the time of sending counts. Nor can a switchover and back: the second promotion begins a new timeline, so the member then
 * counts as another server.
 */
function twoWriters(commits: readonly Commit[]): Findings['twoWriters'] {
  const terms = termsOf(commits)
  return terms.flatMap((earlier, i) =>
    terms
      .slice(i + 1)
      .filter((later) => later.firstAt < earlier.lastSentAt && earlier.firstAt < later.lastSentAt)
      .map((later) => ({
        members: [earlier.member, later.member],
        fromMs: Math.round(later.firstAt),
        toMs: Math.round(Math.max(later.firstAt, Math.min(earlier.lastSentAt, later.lastSentAt))),
      })),
  )
}

/** The parts of an outage in which no other host answered for `CUT_OFF_MS` or more. `local` is the member on the drill's own host. */
function cutOffSpans({ attempts, local }: Recording, { fromMs, toMs, isOver }: Outage): readonly Span[] {
  const others = attempts.filter(({ target }) => target !== null && target !== local)
  if (others.length === 0) return []
  // `toMs` is rounded, so the commit that ends the outage may be stamped just before it. `toMs - 1` keeps that commit out of the outage.
  const answerTimes = others.filter((one) => one.at > fromMs && one.at < toMs - 1 && isAnswer(one)).map(({ at }) => at)
  const edges = [fromMs, ...answerTimes]
  const spans = edges.map((from, i) => ({ fromMs: Math.round(from), toMs: Math.round(edges[i + 1] ?? toMs) }))
  // If the member on the drill's host took over while the others stayed silent, then the others were really lost, because a host that is cut off
  // could not have won the election. The last span is then dropped.
  const endingCommit = isOver ? attempts.find(({ kind, at }) => kind === 'acknowledged' && at >= toMs - 1) : undefined
  const areOthersBack = others.some((one) => one.at >= toMs - 1 && one.at < toMs + STALL_MS && isAnswer(one))
  if (local !== null && endingCommit?.target === local && !areOthersBack) spans.pop()
  return spans.filter((span) => span.toMs - span.fromMs >= CUT_OFF_MS)
}

/** Whether the server replied at all. Only a failed attempt has the field `isAnswer`. */
function isAnswer(attempt: Attempt): boolean {
  return !('isAnswer' in attempt) || attempt.isAnswer
}

/**
 * Returns the primary whose recent commits this attempt saw: the server that acknowledged the attempt, or the one that wrote a standby's newest
 * row. Returns `null` if the attempt saw no recent commit.
 */
export function sourceOf(attempt: Attempt): string | null {
  if (attempt.kind === 'acknowledged') return attempt.server
  const newest = attempt.kind === 'standby' ? attempt.newest : null
  return newest && attempt.at - newest.sentAt <= FRESH_MS ? newest.server : null
}

/** Whether an attempt shows a fault at the application's address, or at a member that worked when the drill began. */
export function isFaultEvidence(attempt: Attempt, expected: readonly string[]): boolean {
  return (attempt.target === null || expected.includes(attempt.target)) && sourceOf(attempt) === null
}

/**
 * How long after the fault one standby, and all members that worked at the start (`expected`), followed the final primary; `null`: they never did.
 */
function redundancyOf({ attempts, expected, endedAt }: Recording, faultAt: number | null): Findings['redundancy'] {
  // Late answers, and attempts that the end of the drill cut short, say nothing about a member.
  const timely = attempts.filter(({ isLate, at }) => !isLate && at < endedAt)
  const last = commitsOf(timely).at(-1)
  if (faultAt === null || !last) return { oneStandbyMs: null, allMembersMs: null }
  const members = groupBy(
    timely.filter(({ target }) => target !== null),
    ({ target }) => String(target),
  ).map((own) => {
    // This is the first attempt from which this member's client saw only commits of the final primary.
    const since = own[own.findLastIndex((one) => sourceOf(one) !== last.server) + 1]
    const isCurrent = endedAt - (own.at(-1)?.at ?? 0) <= FRESH_MS
    return { name: own[0].target, isStandby: since?.kind === 'standby', at: isCurrent && since ? since.at : Infinity }
  })
  const after = (at: number): number | null => (Number.isFinite(at) ? Math.max(0, Math.ceil(at - faultAt)) : null)
  return {
    oneStandbyMs: after(Math.min(...members.filter(({ isStandby }) => isStandby).map(({ at }) => at))),
    allMembersMs: after(Math.max(...expected.map((one) => members.find(({ name }) => name === one)?.at ?? Infinity))),
  }
}

export function stateOf(attempt: Attempt): LaneState {
  if (attempt.kind === 'acknowledged') return attempt.at - attempt.sentAt < STALL_MS / 2 ? 'commits' : 'waits'
  if (attempt.kind === 'standby') return sourceOf(attempt) === null ? 'standby' : 'follows'
  if (attempt.kind === 'waiting' || attempt.kind === 'warned') return 'waits'
  return attempt.isAnswer ? 'refuses' : 'silent'
}

/** Merges one client's consecutive attempts with the same state into spans. */
function laneOf(attempts: Group<Attempt>): Lane {
  const spans: (Span & { readonly state: LaneState })[] = []
  for (const attempt of attempts.filter(({ isLate }) => !isLate)) {
    const state = stateOf(attempt)
    const before = spans.at(-1)
    const fromMs = before?.state === state ? spans.pop()?.fromMs : before?.toMs
    spans.push({ state, fromMs: fromMs ?? Math.round(attempt.sentAt), toMs: Math.round(attempt.at) })
  }
  return { member: attempts[0].target, spans }
}

function spanOf(some: Group<Attempt>): Span {
  return { fromMs: Math.round(some[0].at), toMs: Math.round((some.at(-1) ?? some[0]).at) }
}

type Group<T> = [T, ...T[]]

function groupBy<T>(items: readonly T[], keyOf: (item: T) => string): Group<T>[] {
  const found = new Map<string, Group<T>>()
  for (const item of items) {
    const group = found.get(keyOf(item))
    if (group) group.push(item)
    else found.set(keyOf(item), [item])
  }
  return [...found.values()]
}
