/**
 * Rebuilds a standby, that is, replaces its data by a new copy without being asked. A standby that needs WAL which no
 * longer exists never catches up, and only a new copy cures it. But a refused login or a slow archive looks the same at
 * first, and the old data may hold commits that no other member has. So a standby that gets no WAL (it is "stuck") goes
 * through these steps:
 * 1. It tries a replication login and reads PostgreSQL's log, to report a simple cause early.
 * 2. It searches for the missing WAL, beside the cycle.
 * 3. If that WAL is gone, it checks whether the leader has all its commits, and verdict.ts judges.
 * 4. It claims its turn in its member key, because members rebuild one at a time.
 * 5. It judges all facts again, and then replaces the data.
 */

import { isStarting } from '../../cluster/instance.ts'
import { isLocked } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { problemText } from '../../cluster/reports/member-problem.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import type { WalSearchRequest } from '../../ports/postgres-data.ts'
import { type Upstream, upstreamName } from '../../ports/upstream.ts'
import { observeServer } from '../local-server.ts'
import { beginOrBusy } from '../long-action.ts'
import type { Memory } from '../memory.ts'
import { type CycleResult, result } from '../messages.ts'
import { type CopyScope, chooseCloneSource } from '../recovery/clone.ts'
import { type Replacement, replaceData } from '../recovery/replace-data.ts'
import type { Rebuild, ReplacementProof, Stuck } from '../state/rebuild.ts'
import { freshCycle } from '../view-loading.ts'
import { type Cycle, holdsLock, journalAction } from '../world.ts'
import {
  type FactScope,
  isReceivingWal,
  loggedStreamProblem,
  proveDataReplaceable,
  rebuildFacts,
  streamProblemAfterSearch,
  walSearchRequest,
} from './facts.ts'
import { backoffAfterRebuild, judgeRebuild } from './verdict.ts'

const NOT_STUCK = { stuck: null, hasTriedLogin: false, logged: null, found: null, claim: null, problem: null } as const
export const NO_REBUILD: Rebuild = { ...NOT_STUCK, isSearching: false, otherCauseAt: null, backoff: null }

/**
 * The wait before the first search for the WAL that a standby lacks. PostgreSQL retries every 5 s, and after a failover a standby needs
 * several attempts.
 */
const FIRST_SEARCH_AFTER = { loops: 3, leastMs: 20_000 }
/** A refused login or an error in the log is reported after only this long. The wait keeps that report from appearing during an ordinary failover. */
const LOGIN_TRIAL_MS = 3000
/** A search may fetch a segment from the archive, so the pause between searches grows, up to this limit, while the standby stays stuck. */
const SEARCH_PAUSE_MAX_MS = 300_000
/** The time until the next cycle, which checks whether the DCS shows this member's claim to rebuild next. */
const CLAIM_MS = 1000

type RebuildScope = FactScope & CopyScope & Pick<Cycle, 'actions' | 'alarm' | 'probes' | 'random' | 'sql' | 'wake'>

function change(memory: Pick<Memory, 'rebuild'>, changes: Partial<Rebuild>): void {
  memory.rebuild = { ...memory.rebuild, ...changes }
}

/**
 * After each decision: finds out why a standby gets no WAL, and rebuilds one whose WAL is gone (docs/data-safety.md).
 * @returns `null`: no rebuild has begun
 */
export async function rebuildIfWalIsGone(c: RebuildScope): Promise<CycleResult | null> {
  const { memory, actions } = c
  const action = actions.running
  if (action?.kind === 'reinitialize') change(memory, NOT_STUCK)
  const begun = action ? null : await examineStandby(c)
  const { problem } = memory.rebuild
  c.problems.report('cannot_reach_leader', problem, (text) => c.log.error(`This member gets no WAL: ${text}`))
  return begun
}

async function examineStandby(c: RebuildScope): Promise<CycleResult | null> {
  const { memory, postgres } = c
  const follows = isLocked(c.view) && !holdsLock(c) && postgres.role === 'replica' && postgres.state === 'running'
  const seen = follows ? await observeServer(c) : null
  const wanted = walSearchRequest(c, seen)
  if (!wanted) {
    const receivesWal = seen !== null && isReceivingWal(seen)
    change(memory, { ...NOT_STUCK, ...(receivesWal ? { backoff: null } : {}) })
    return null
  }
  const stuck = recordStuck(c, wanted)
  tryLoginIfDue(c, wanted, stuck)
  readLog(c, wanted, stuck)
  searchIfDue(c, wanted, stuck)
  return actOnSearch(c, wanted)
}

/** Returns since when the standby has been stuck. Another leader or another end of its WAL starts that time anew, and drops the earlier findings. */
function recordStuck({ memory, clock, postgres }: RebuildScope, { leader, end }: WalSearchRequest): Stuck {
  const known = memory.rebuild.stuck
  if (known?.leader === upstreamName(leader) && known.end === end) return known
  const since = isStarting(postgres.state) ? postgres.stateSince : clock.now()
  const stuck = { leader: upstreamName(leader), end, since }
  // After a rebuild `found` is `null`, and the claim stays while the new copy catches up. With `found`, no rebuild has followed the claim, so it is
  // withdrawn, because it would keep the other members waiting.
  change(memory, {
    stuck,
    hasTriedLogin: false,
    logged: null,
    found: null,
    problem: null,
    ...(memory.rebuild.found ? { claim: null } : {}),
  })
  return stuck
}

/** Commits may be waiting for this standby, so a refused login is reported long before the first search would find it. */
function tryLoginIfDue(c: RebuildScope, { leader, upstream, end }: WalSearchRequest, stuck: Stuck): void {
  const { memory } = c
  if (end === null || memory.rebuild.hasTriedLogin || elapsedMs(stuck.since, c.clock.now()) < LOGIN_TRIAL_MS) return
  change(memory, { hasTriedLogin: true })
  const source = upstream ?? leader
  void c.copies.loginRefusal?.(source, c.signal).then((refusal) => {
    if (refusal === null || memory.rebuild.stuck !== stuck || memory.rebuild.found) return
    // The refusal is stored as a search without a result, so that it is reported like one. Its time is `stuck.since`, so it delays no real search.
    const wal = { kind: 'unknown', reason: `${upstreamName(source)}: ${refusal}` } as const
    change(memory, { found: { wal, at: stuck.since, data: null } })
    c.wake()
  })
}

/** The log is read beside the cycle, because its disk may hang. A known error stays while the next attempt to stream has not failed yet. */
function readLog(c: RebuildScope, { end }: WalSearchRequest, stuck: Stuck): void {
  const { memory } = c
  if (end === null || elapsedMs(stuck.since, c.clock.now()) < LOGIN_TRIAL_MS) return
  void c.probes.streamError?.().then((logged) => {
    const known = memory.rebuild.logged
    if (memory.rebuild.stuck !== stuck || (known?.kind === 'logged' && logged.kind !== 'logged')) return
    change(memory, { logged })
    if (logged.kind === 'logged' && known?.kind !== 'logged') c.wake()
  })
}

/** The search for the missing WAL runs beside the cycle, because an archive may hang and this member has to vote meanwhile. */
function searchIfDue(c: RebuildScope, wanted: WalSearchRequest, stuck: Stuck): void {
  const { memory, clock } = c
  const { isSearching, found } = memory.rebuild
  const last = found?.at ?? stuck.since
  const patienceMs = Math.max(FIRST_SEARCH_AFTER.loops * c.settings.loopWaitMs, FIRST_SEARCH_AFTER.leastMs)
  // The pause is half the time for which the standby had been stuck at the last search, within its two limits.
  const pauseMs = Math.max(patienceMs, Math.min(elapsedMs(stuck.since, last) / 2, SEARCH_PAUSE_MAX_MS))
  if (isSearching || elapsedMs(last, clock.now()) < pauseMs) return
  change(memory, { isSearching: true })
  void c.copies.searchWal(wanted, c.signal).then((wal) => {
    change(memory, { isSearching: false })
    if (memory.rebuild.stuck !== stuck) return
    change(memory, { found: { wal, at: clock.now(), data: null } })
    c.wake()
  })
}

/**
 * Turns the last search into the problem that `status` shows. If the WAL is gone and the verdict allows it, claims the turn and begins the rebuild.
 */
async function actOnSearch(c: RebuildScope, wanted: WalSearchRequest): Promise<CycleResult | null> {
  const { memory, clock } = c
  const { found, logged } = memory.rebuild
  const lastVerdict = memory.divergence.lastVerdict?.verdict
  // If this standby has more WAL than the leader, or does not receive WAL that its source still has, removed WAL is not why it is stuck. That is
  // remembered, because a leader that has lost WAL writes other records at the same positions, and soon seems to have all of this member's WAL.
  if (lastVerdict === 'more-wal' || lastVerdict === 'other-wal' || found?.wal.kind === 'offered')
    change(memory, { otherCauseAt: wanted.end })
  if (!found) {
    change(memory, { problem: loggedStreamProblem(logged) })
    return null
  }
  const { wal } = found
  if (wal.kind !== 'removed') {
    const rewindObstacle = memory.report.isPastFork ? memory.divergence.obstacle : null
    change(memory, {
      claim: null,
      problem: streamProblemAfterSearch(wanted, wal, { data: lastVerdict, rewindObstacle, logged }),
    })
    return null
  }
  // A start can fail for many reasons that a new copy would not cure, and `cannot_start` names them.
  if (!c.postgres.isAlive() && !wal.blocksStart) {
    change(memory, { claim: null, problem: null })
    return null
  }
  const data = found.data ?? (await proveDataReplaceable(c, wanted, wal))
  if (memory.rebuild.found === found) change(memory, { found: { ...found, data } })
  const facts = rebuildFacts(c, wanted, wal, data)
  const verdict = judgeRebuild(facts)
  // If automatic rebuilds are off, `status` advises a new copy by hand in those two cases.
  const isCopyAdvised =
    verdict.kind === 'refused' && verdict.refusal === 'off' && (data === 'replaceable' || data === 'superseded')
  const reason = data === 'superseded' ? 'earlier_timeline' : 'new_copy_helps'
  const problem = { ...verdict.problem, reasons: isCopyAdvised ? ([reason] as const) : [] }
  if (verdict.kind === 'refused') {
    const keepsClaim = verdict.refusal === 'not its turn' && facts.turn.kind === 'wait' && facts.turn.keepsClaim
    change(memory, { problem, ...(keepsClaim ? {} : { claim: null }) })
    return null
  }
  change(memory, { problem, claim: memory.rebuild.claim ?? Math.round(clock.wallMs()) })
  // The rebuild also waits for a running search for WAL. It searches again itself, and two searches would share one scratch directory.
  if (verdict.kind === 'claim' || memory.rebuild.isSearching) {
    c.alarm.set(later(clock.now(), CLAIM_MS))
    return null
  }
  const source = sourceOfCopy(c) ?? wanted.leader
  return beginOrBusy(c, longAction('rebuild'), result('rebuild'), (signal) => rebuild(c, source, data, signal))
}

/**
 * Chooses the source of the new copy. A `clonefrom` replica that gets no WAL either is avoided: a copy of it would lack the same WAL, and might be
 * older than this member's data.
 */
function sourceOfCopy({ name, view, random, identity }: RebuildScope): Upstream | undefined {
  const members = view.members.filter(
    (one) => one.name === view.leader?.name || one.data.replicationState === 'streaming',
  )
  return chooseCloneSource({ name, view: { ...view, members }, random, identity })?.source
}

async function rebuild(
  ha: RebuildScope,
  source: Upstream,
  proof: ReplacementProof,
  signal: AbortSignal,
): Promise<void> {
  const { memory, clock } = ha
  let outcome: Replacement = { kind: 'copy failed' }
  const keepsOldData = proof !== 'replaceable'
  try {
    outcome = await replaceData(ha, source, signal, { keepsOldData, isStillDue: () => isStillDue(ha, proof, signal) })
    if ('reason' in outcome) journalAction(ha, 'keep the data', { because: outcome.reason })
  } finally {
    const { backoff, claim } = memory.rebuild
    const isCopied = outcome.kind === 'copied'
    // This reason is reported only if the replica still lacks WAL afterwards.
    const reason =
      'reason' in outcome ? outcome.reason : isCopied ? 'the reinitialized data lack WAL too' : 'it failed; see the log'
    // A copy that was ruled out has changed no data.
    const keptData = keepsOldData && !('reason' in outcome)
    change(memory, {
      ...NOT_STUCK,
      backoff: outcome.kind === 'called off' ? backoff : backoffAfterRebuild(backoff, reason, keptData, clock.now()),
      claim: isCopied ? claim : null,
    })
  }
}

/**
 * Gathers and judges all facts again. `proof` says whether the leader had all commits of this member, and has decided whether the old data
 * are kept. So a different result calls the rebuild off.
 */
async function isStillDue(ha: RebuildScope, proof: ReplacementProof, signal: AbortSignal): Promise<boolean> {
  const queried = ha.postgres.state === 'running' ? await ha.sql.observeNow(signal) : null
  const before = await freshCycle(ha, signal)
  const wanted = before && walSearchRequest(before, queried?.kind === 'observed' ? queried.observation : null)
  if (!wanted || wanted.end !== ha.memory.rebuild.stuck?.end) return false
  const wal = await ha.copies.searchWal(wanted, signal)
  if (wal.kind !== 'removed') return false
  const data = await proveDataReplaceable(before, wanted, wal)
  const c = await freshCycle(ha, signal)
  if (!c || c.view.leader?.name !== upstreamName(wanted.leader) || data !== proof) return false
  const { kind, problem } = judgeRebuild(rebuildFacts(c, wanted, wal, data))
  if (kind === 'rebuild') ha.log.warning(`Rebuilding this replica: ${problemText('cannot_reach_leader', problem)}`)
  return kind === 'rebuild'
}
