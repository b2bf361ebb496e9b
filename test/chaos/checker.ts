import { allCopiesDestroyed, type Evidence } from './copies.ts'
import {
  type Acknowledged,
  type Append,
  acknowledgedWrites,
  type Destruction,
  type FaultRecord,
  type FinalState,
  type History,
  isAcknowledged,
} from './history.ts'
import { outageLimitMs } from './outage-limit.ts'
import { type Outage, outagesOf, untilRejoined } from './outages.ts'
import { checkReads, type ReadVerdict } from './reads.ts'
import { type DualWrite, dualWrites, type Reign, reignsOf, sharedTimelines } from './reigns.ts'

export type Mode = 'async' | 'sync' | 'quorum'

export interface Expectation {
  readonly mode: Mode
  readonly ttlMs: number
  readonly loopWaitMs: number
  readonly retryTimeoutMs: number
  /** `maximum_lag_on_failover`, bytes. */
  readonly maximumLag: number
  readonly accounts: number
  readonly openingBalance: number
  /** Default: three members. */
  readonly size?: number
  /** With `synchronous_mode_strict` no commit is acknowledged without a standby. */
  readonly isStrict?: boolean
}

export interface Violation {
  readonly rule:
    | 'dual write'
    | 'timeline'
    | 'lost'
    | 'unreplicated'
    | 'stale read'
    | 'vanished read'
    | 'total'
    | 'balance'
    | 'list'
    | 'outage'
    | 'healing'
    | 'integrity'
    | 'backups'
    | 'nemesis'
    | 'verdict'
  readonly text: string
}

export interface Verdict {
  readonly violations: readonly Violation[]
  readonly acknowledged: number
  /** The acknowledged writes that are missing in the end. With asynchronous replication that need not be a violation. */
  readonly lost: number
  /** The lost writes for which every disk that held them was destroyed. */
  readonly destroyed: number
  readonly reads: Omit<ReadVerdict, 'violations'>
  readonly reigns: readonly Reign[]
  readonly dualWrites: readonly DualWrite[]
  readonly outages: readonly JudgedOutage[]
}

export interface JudgedOutage extends Outage {
  /** The longest that this outage may go on while a majority can act. */
  readonly limitMs: number
}

/** The number of examples of each kind that a verdict shows. */
const SHOWN = 5

/** Checks what the clients saw against what the primary holds in the end. */
export function check(
  history: History,
  final: FinalState,
  faults: readonly FaultRecord[],
  expected: Expectation,
  destructions: readonly Destruction[] = [],
): Verdict {
  const writes = acknowledgedWrites(history)
  const lost = lostWrites(history, final)
  const reigns = reignsOf(writes.map((write) => beforePause(write, faults, lost)))
  const dual = dualWrites(reigns)
  const absences = expected.isStrict ? untilRejoined(faults, history.streams) : faults
  const outages = outagesOf(history, absences, expected.size).map(
    (outage): JudgedOutage => ({ ...outage, limitMs: outageLimitMs(outage.faults, expected) }),
  )
  const evidence: Evidence = {
    destructions,
    reads: history.reads ?? [],
    rows: new Map(history.rows.map((row) => [row.id, row])),
    survivals: writes.filter((write) => !lost.has(write)),
    leastStandbys: expected.isStrict ? 1 : 0,
  }
  const avoidable = new Set([...lost].filter((write) => !allCopiesDestroyed(write, write.at, evidence)))
  const { violations: wrongReads, ...reads } = checkReads({
    reads: evidence.reads,
    rows: history.rows,
    finalRows: final.rows,
    faults,
    isExcused: (row, knownAt) => allCopiesDestroyed(row, knownAt, evidence),
  })
  return {
    violations: [
      ...dual.map(
        ({ nodes, ms }): Violation => violation('dual write', `${nodes.join(' and ')} for ${ms.toFixed(0)} ms`),
      ),
      ...sharedTimelines(reigns).map((timeline) => violation('timeline', `${timeline} was used by two members`)),
      ...unexcused(avoidable, reigns, expected),
      ...wrongReads,
      ...totals(history, final, expected),
      ...lists(history, final, expected.mode !== 'async'),
      ...outages.filter(({ owedMs, limitMs }) => owedMs > limitMs).map(lateOutage),
    ],
    acknowledged: writes.length,
    lost: lost.size,
    destroyed: lost.size - avoidable.size,
    reads,
    reigns,
    dualWrites: dual,
    outages,
  }
}

/**
 * Dates the acknowledgement of a write back to the start of a host pause that it spans, unless the write was lost. A commit that completed just
 * before its host was paused is acknowledged only afterwards, and must not be mistaken for a write of a second primary.
 */
function beforePause(
  write: Acknowledged,
  faults: readonly FaultRecord[],
  lost: ReadonlySet<Acknowledged>,
): Acknowledged {
  const pause = faults.find(
    ({ isPause, members, from }) => isPause && members.includes(write.node) && write.sentAt < from && from < write.at,
  )
  return pause && !lost.has(write) ? { ...write, at: pause.from } : write
}

function violation(rule: Violation['rule'], text: string): Violation {
  return { rule, text }
}

function lateOutage(outage: Outage): Violation {
  const during = outage.faults.map(({ number, kind }) => `${number} ${kind}`).join(', ')
  return violation(
    'outage',
    `${seconds(outage.ms)} from ${seconds(outage.from)}, of which ${seconds(outage.owedMs)} with a majority able to act (${during || 'no fault'})`,
  )
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`
}

export function lostWrites(history: History, final: FinalState): ReadonlySet<Acknowledged> {
  const inLists = new Set([...final.lists.values()].flat())
  return new Set<Acknowledged>([
    ...history.rows.filter(isAcknowledged).filter(({ id }) => !final.rows.has(id)),
    ...history.transfers.filter(isAcknowledged).filter(({ id }) => !final.transfers.has(id)),
    ...history.appends.filter(isAcknowledged).filter(({ id }) => !inLists.has(id)),
  ])
}

/**
 * Reports the lost writes that the replication mode does not allow. With synchronous replication no acknowledged write may be missing. Without it a
 * failover may lose the last writes of the old primary, but none that precedes a surviving write. The loss may reach back `maximum_lag_on_failover`
 * bytes from the LSN that the primary last published in the DCS, which may be `ttl` plus `loop_wait` old.
 */
function unexcused(lost: ReadonlySet<Acknowledged>, reigns: readonly Reign[], expected: Expectation): Violation[] {
  if (expected.mode !== 'async')
    return [...lost].slice(0, SHOWN).map((write) => violation('lost', `${describe(write)} (${lost.size} in all)`))
  return reigns.flatMap(({ writes, to }) => {
    const gone = writes.filter((write) => lost.has(write))
    const end = writes.reduce((highest, { position }) => Math.max(highest, position), 0)
    const firstGone = gone.reduce((earliest, { at }) => Math.min(earliest, at), Infinity)
    const published = to - expected.ttlMs - expected.loopWaitMs
    const tooMuch = gone.find(({ position, at }) => at < published && end - position > expected.maximumLag)
    const kept = writes.find((write) => write.sentAt > firstGone && !lost.has(write))
    return [
      ...(tooMuch
        ? [violation('lost', `${describe(tooMuch)}, ${end - tooMuch.position} bytes before the end of its reign`)]
        : []),
      ...(kept
        ? [violation('lost', `${gone.length} writes of ${kept.node}, but not ${describe(kept)}, which came later`)]
        : []),
    ]
  })
}

function describe({ client, id, node, timeline, at }: Acknowledged): string {
  return `write ${id} of ${client}, acknowledged by ${node} on timeline ${timeline} at ${seconds(at)}`
}

function totals(history: History, final: FinalState, expected: Expectation): Violation[] {
  const constant = expected.accounts * expected.openingBalance
  const seen = history.totals
    .filter(({ sum }) => sum !== constant)
    .slice(0, SHOWN)
    .map(({ node, sum, at }) => violation('total', `${sum} instead of ${constant} on ${node} at ${seconds(at)}`))
  const sum = [...final.balances.values()].reduce((total, balance) => total + balance, 0)
  if (sum !== constant) seen.push(violation('total', `${sum} instead of ${constant} in the end`))
  const moved = new Map<number, number>()
  for (const { from, to, amount } of final.transfers.values()) {
    moved.set(from, (moved.get(from) ?? 0) - amount)
    moved.set(to, (moved.get(to) ?? 0) + amount)
  }
  const wrong = [...final.balances].filter(
    ([id, balance]) => balance !== expected.openingBalance + (moved.get(id) ?? 0),
  )
  return [
    ...seen,
    ...wrong
      .slice(0, SHOWN)
      .map(([id, balance]) => violation('balance', `account ${id} has ${balance}, not what its transfers say`)),
  ]
}

/**
 * Checks that each list holds only elements that were sent, none twice, and that an element comes before all that were
 * sent after its acknowledgement. With `isStable`, an element must also keep the index that its client was told.
 */
function lists(history: History, final: FinalState, isStable: boolean): Violation[] {
  const sent = new Map(history.appends.map((append) => [append.id, append]))
  return [...final.lists].flatMap(([list, elements]) => {
    const appends = elements.map((id) => sent.get(id))
    const unknown = elements.find((_, i) => appends[i]?.list !== list)
    const found: Violation[] = []
    if (unknown !== undefined) found.push(violation('list', `list ${list} holds ${unknown}, which nobody appended`))
    if (new Set(elements).size < elements.length) found.push(violation('list', `list ${list} holds an element twice`))
    const known = appends.filter((append) => append !== undefined)
    const late = outOfOrder(known)
    if (late)
      found.push(violation('list', `list ${list}: ${late.id} stands before an element acknowledged before it was sent`))
    const moved = isStable && known.find(({ length }, i) => length !== null && length !== i + 1)
    if (moved) found.push(violation('list', `list ${list}: ${moved.id} is no longer at place ${moved.length}`))
    return found
  })
}

function outOfOrder(appends: readonly Append[]): Append | null {
  let earliestLater = Infinity
  for (const append of appends.toReversed()) {
    if (earliestLater < append.sentAt) return append
    earliestLater = Math.min(earliestLater, append.at ?? Infinity)
  }
  return null
}
