/**
 * A new primary would show its clients commits that no standby has yet, and a second failover could take them back. So in the synchronous modes the
 * leader stays read-only while its standbys stream its WAL. This file gathers their positions and carries out the wait, which rule.ts judges.
 */
import { withDistance } from '../../cluster/distance.ts'
import type { Member } from '../../cluster/keys/member.ts'
import { isSyncLeader, isSyncMember } from '../../cluster/keys/sync-state.ts'
import { isNostream } from '../../cluster/keys/tags.ts'
import { memberNamed } from '../../cluster/keys/view.ts'
import { endlessWait, type Wait } from '../../cluster/reports/waits.ts'
import { isSyncBarred } from '../../cluster/settings/settings.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import { maxLsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import { withBudget } from '../../ports/clock.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import { addressesOf } from '../leadership/facts/known-members.ts'
import { askMembersUntil } from '../leadership/gathering/ask-members.ts'
import { ownPosition, type PositionSources } from '../leadership/gathering/own-position.ts'
import { hasWonByOrder } from '../lease/lease.ts'
import { observeServer } from '../local-server.ts'
import { syncSlots } from '../retention/slots.ts'
import type { CatchUp } from '../state/sync.ts'
import { setAwaitingStandbysSince, setCrashedLeader, setStandbyCatchUp } from '../sync/memory.ts'
import { memberNames } from '../sync/names.ts'
import { cappedCycleWaitMs } from '../waiting.ts'
import type { Cycle } from '../world.ts'
import {
  type CatchUpFacts,
  type CatchUpVerdict,
  judgeCatchUp,
  judgeDelayed,
  type Leader,
  mustAwaitStandbys,
  type Standby,
  standbysAmong,
} from './rule.ts'

type Scope = Asker & PositionSources & Pick<Cycle, 'alarm' | 'problems' | 'slots'>

const POLL_MS = 5
/** One cycle polls for at most this long. A longer wait goes on in the next cycle. */
const IN_CYCLE_MS = 1000
const ASK_DELAYED_MS = 200
/** A wait for the standbys is reported only after this time. A shorter one is part of many failovers, and needs no operator. */
const REPORT_MS = 2000

/**
 * Lets the standbys stream from a leader that is not promoted yet.
 * @param voterStatuses the statuses that the voters have reported in this cycle, since the lock was taken
 * @returns why the leader goes on waiting for its standbys; `null`: it may be promoted
 */
export async function letStandbysCatchUp(c: Scope, voterStatuses: readonly PeerStatus[] = []): Promise<Wait | null> {
  const { memory, clock, log, view } = c
  // The `sync` key still names the previous leader. That leader has crashed unless it has published a shutdown position.
  if (!isSyncLeader(view.sync, c.name))
    setCrashedLeader(memory, view.status.shutdownLsn === undefined ? view.sync.leader : null)
  const { since } = catchUpWaitOf(c)
  const verdict = mustCatchUp(c) ? await pollStandbys(c, voterStatuses) : await findOnlyDelayed(c)
  const waitedMs = Math.round(elapsedMs(since, clock.now()))
  if (verdict?.kind === 'wait') {
    if (waitedMs >= REPORT_MS)
      c.problems.report('clients_not_admitted', { because: verdict.because }, (text) => log.warning(text))
    // The next cycle begins at once. That is not needed during a long wait without any standby, because the key of a returning member wakes the loop.
    if (possibleStandbys(c).length > 0 || waitedMs < REPORT_MS) c.alarm.set(clock.now())
    const { limit, because } = verdict
    return limit
      ? { name: limit.name, until: later(clock.now(), limit.leftMs), because }
      : endlessWait('any standby', because)
  }
  c.problems.report('clients_not_admitted', null)
  const gaveUp = verdict?.kind === 'give up'
  if (verdict) log[gaveUp ? 'warning' : 'info'](`The wait for standbys ends after ${waitedMs} ms: ${verdict.because}`)
  // A second wait follows the promotion: for a while, commits wait for standbys that have not connected yet. A leader that has given up skips it.
  setAwaitingStandbysSince(memory, gaveUp ? null : clock.now())
  return null
}

export function endCatchUp({ memory, problems }: Pick<Cycle, 'memory' | 'problems'>): void {
  if (memory.sync.catchUp === null) return
  setStandbyCatchUp(memory, null)
  problems.report('clients_not_admitted', null)
}

/**
 * Whether the new leader must wait for standbys to receive its WAL. It need not if the old primary has shut down cleanly or still runs as a
 * member, because that server has all of the new leader's WAL. A manual failover does not wait either: the operator accepts the copies that
 * exist.
 */
function mustCatchUp(c: Scope): boolean {
  const { view, name, memory } = c
  const { reserved, isReservationUsed } = memory.promotion
  // The new timeline is reserved after the wait for standbys, so a reservation shows that the wait is over. That does not hold once a promotion onto
  // it has begun, because a further attempt must reserve another timeline.
  const hasWaited = reserved !== null && !isReservationUsed && view.status.timeline === reserved
  if (hasWaited || !mustAwaitStandbys(c)) return false
  // The `sync` key already names this member, so it names no old primary that could have the WAL.
  if (isSyncLeader(view.sync, name)) return true
  const old = memberNamed(view, view.sync.leader)?.data
  // The leader in the `sync` key may be an election winner that was never promoted, and not a former primary. Such a winner is a replica too, but it
  // is still on a timeline before the one that it has reserved in `status`.
  const stillRunsAsReplica = old?.role === 'replica' && (old.timeline ?? 0) >= (view.status.timeline ?? 0)
  const oldPrimaryHasAllWal = view.status.shutdownLsn !== undefined || old?.role === 'demoted' || stillRunsAsReplica
  return !oldPrimaryHasAllWal && !hasWonByOrder(memory)
}

/**
 * Finds out whether delayed replicas are the only standbys left. That matters even if the promotion waits for no standby, because the first commits
 * would wait for those replicas. The standbys are asked only if their member keys show that all of them may be delayed.
 */
async function findOnlyDelayed(c: Scope): Promise<CatchUpVerdict | null> {
  const verdictOn = (standbys: readonly Standby[]) => judgeDelayed(c, standbys, c.memory.sync.crashedLeader)
  // A member key does not show a delay itself, only WAL that is received and not replayed.
  const possiblyDelayed = possibleStandbys(c)
    .filter(({ data }) => (data.replayLsn ?? 0) < (data.receiveLsn ?? 0))
    .map(({ name }): Standby => ({ name, lsn: null, timeline: null, state: 'delayed' }))
  if (!mustAwaitStandbys(c) || !verdictOn(possiblyDelayed)) return null
  const haveAnswered = (some: readonly Standby[]) =>
    possiblyDelayed.every(({ name }) => some.some((one) => one.name === name))
  return verdictOn(await askStandbys(c, withDistance(ASK_DELAYED_MS, 'request', c.peers), haveAnswered))
}

/**
 * Polls the standbys' WAL positions for a part of the cycle. Their agents are asked only once, and a silent agent does not delay the polls of this
 * server's WAL senders.
 */
async function pollStandbys(c: Scope, voterStatuses: readonly PeerStatus[]): Promise<CatchUpVerdict> {
  const { clock, signal } = c
  const end = await ownPosition(c)
  const poll = async (answered: readonly Standby[]): Promise<CatchUpVerdict> =>
    recordAndJudge(c, end, [...answered, ...(await streamingStandbys(c, end?.timeline ?? null))])
  let verdict = await poll(standbysAmong(voterStatuses))
  const isOver = (): boolean => verdict.kind === 'replicated' || verdict.isFinal === true
  if (isOver()) return verdict
  let answered: readonly Standby[] = []
  const limitMs = cappedCycleWaitMs(c, IN_CYCLE_MS)
  const until = later(clock.now(), limitMs)
  const done = new AbortController()
  // The callback gets the answers so far. It returns false, so that the remaining ones are still awaited.
  const asking = askStandbys({ ...c, signal: done.signal }, limitMs, (standbys) => {
    answered = standbys
    return false
  })
  // With `member_slots_ttl: 0` only a leader has slots for the members, so they must be created now for the standbys to stream.
  await syncSlots(c)
  for (let ms = POLL_MS; !isOver() && clock.now() < until && !signal.aborted; ms *= 1.3) {
    await clock.sleep(ms, signal)
    c.sql.forgetObservation()
    verdict = await poll(answered)
  }
  done.abort()
  await asking
  return verdict
}

/** The state of this leader's wait for its standbys. If none is recorded, the wait begins now. */
export function catchUpWaitOf({ memory, clock }: Pick<Cycle, 'memory' | 'clock'>): CatchUp {
  return memory.sync.catchUp ?? { since: clock.now(), movedAt: clock.now(), reached: {} }
}

/**
 * Records which standbys have advanced, and when one last did, and then asks the rule whether to go on waiting.
 * @param end where this leader's WAL ends
 * @param reports may name a member twice, in which case its highest position counts
 */
function recordAndJudge(c: Scope, end: CatchUpFacts['end'], reports: readonly Standby[]): CatchUpVerdict {
  const { name, view, settings } = c
  const byPosition = reports.toSorted((a, b) => (a.lsn ?? 0) - (b.lsn ?? 0))
  const names = new Set([...possibleStandbys(c), ...reports].map((one) => one.name))
  const standbys = [...names].map((standby): Standby => {
    const unknown = { name: standby, lsn: null, timeline: null }
    const data = memberNamed(view, standby)?.data
    if (data?.role === 'uninitialized' || data?.state === 'creating replica') return { ...unknown, state: 'empty' }
    return byPosition.findLast((one) => one.name === standby) ?? { ...unknown, state: 'silent' }
  })
  const now = c.clock.now()
  const before = catchUpWaitOf(c)
  const reached = Object.fromEntries(standbys.map((one) => [one.name, maxLsn(one.lsn, before.reached[one.name])]))
  const hasMoved = standbys.some((one) => reached[one.name] !== before.reached[one.name])
  const wait = { since: before.since, movedAt: hasMoved ? now : before.movedAt, reached }
  setStandbyCatchUp(c.memory, wait)
  const times = { waitedMs: elapsedMs(wait.since, now), stalledMs: elapsedMs(wait.movedAt, now) }
  return judgeCatchUp({ name, view, settings, end, standbys, ...times })
}

/**
 * Reads the standbys' positions from `pg_stat_replication`. That view also shows a new copy and a starting standby, whose agents report no position,
 * and a synchronous standby whose agent is down.
 */
async function streamingStandbys(c: Scope, timeline: Timeline | null): Promise<readonly Standby[]> {
  const nameOf = memberNames(c)
  const possible = possibleStandbys(c).map(({ name }) => name)
  return ((await observeServer(c))?.walSenders ?? [])
    .map(({ applicationName, flushLsn }) => ({ name: nameOf(applicationName), lsn: flushLsn, timeline }))
    .filter(({ name, lsn }) => lsn !== null && (possible.includes(name) || isSyncMember(c.view.sync, name)))
}

/*
 * A new or restarted leader stays read-only until its standbys have its WAL (rule.ts). This file chooses the members that could be its synchronous
 * standbys, and asks their agents for their WAL positions.
 */

export type Asker = Leader & Pick<Cycle, 'clock' | 'signal' | 'journal' | 'peers'>

export function possibleStandbys({ view, settings, name: self }: Leader): readonly Member[] {
  return view.members.filter(
    ({ name, data }) =>
      name !== self && (isSyncMember(view.sync, name) || !(isSyncBarred(settings, data.tags) || isNostream(data.tags))),
  )
}

/** @returns the standbys whose agents answered before the time limit, or before `isEnough` ended the wait */
export async function askStandbys(
  c: Asker,
  limitMs: number,
  isEnough: (standbys: readonly Standby[]) => boolean,
): Promise<readonly Standby[]> {
  const answers = await withBudget(c.clock, limitMs, c.signal, ({ signal }) =>
    askMembersUntil({ ...c, signal }, addressesOf(possibleStandbys(c)), (some) => isEnough(standbysAmong(some))),
  )
  return standbysAmong(answers)
}
