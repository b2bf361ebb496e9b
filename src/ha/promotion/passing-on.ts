/**
 * If the winner of an election cannot be promoted, the cluster has no primary while it keeps the lock. So after a time limit it releases the lock for
 * another member. Its server goes on running if it can, because the successor may need its vote and its copy of the WAL.
 *
 * Invariant: the lock is released only for a member that has all of this member's WAL, and whose own promotion has not just failed. So no commit is
 * lost, and if all members have the same obstacle, the last one keeps the lock and goes on trying.
 * The exception is `giveUpIfNeverPromoted`, the last resort after `primary_start_timeout`: it is a failover, under the election's usual rules.
 */

import { isStarting } from '../../cluster/instance.ts'
import { isSyncLeader } from '../../cluster/keys/sync-state.ts'
import { type BoundedWait, boundedWait, endlessWait } from '../../cluster/reports/waits.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import { maxLsn } from '../../cluster/wal/lsn.ts'
import { observedWalEnd, provenWalEnd } from '../../cluster/wal/wal-end.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { endLongAction } from '../demotion/demotion.ts'
import { STALL_STEP_DOWN_INTERVAL_MS, stepDown } from '../demotion/step-down.ts'
import { isSyncActive } from '../leadership/facts/facts.ts'
import { recordLockGivenUp } from '../leadership/facts/free-lock.ts'
import { ownPosition } from '../leadership/gathering/own-position.ts'
import { hasUntriedSuccessor, type SuccessorSearch } from '../leadership/succession/successors.ts'
import { isPrimaryOrPromoting, observeServer, walPosition } from '../local-server.ts'
import { stepAside } from '../lock/lock.ts'
import { type CycleResult, result } from '../messages.ts'
import type { Facts } from '../situation/situation.ts'
import type { SyncScope } from '../sync/key.ts'
import { nameCaughtUpStandbys } from '../sync/reconcile.ts'
import { syncStep } from '../sync/step.ts'
import { reportWait } from '../waiting.ts'
import { type Cycle, journalSeen } from '../world.ts'
import { updatePromotion } from './attempt.ts'
import { terminateBlockers } from './blocked-replay.ts'

/**
 * Waits out an obstacle to the promotion for the time limit of the wait `name`, and then passes the lock on if another member can take it.
 * @returns `null`: this member keeps the lock, and `status` shows its wait
 */
export async function waitOrHandOverLock(
  c: Cycle,
  name: BoundedWait,
  since: Instant,
  because: string,
): Promise<CycleResult | null> {
  const wait = boundedWait(name, since, { settings: c.settings, now: c.clock.now() }, because)
  // The `pre_promote` script may be slow on every member. So each member cancels it only once, or it would never finish anywhere.
  const hasFailedBefore = name === 'script' && c.memory.freeLock.promotionFailedAt !== null
  if (wait || hasFailedBefore || !(await canHandOverLock(c))) {
    reportWait(c, wait ?? endlessWait('successor', because))
    return null
  }
  c.log.warning(`This member cannot be promoted, and passes the leader lock on: ${because}`)
  await release(c)
  return result('lock-passed-on', because)
}

async function release(c: Cycle): Promise<void> {
  if (c.memory.promotion.prePromote === 'running') await endLongAction(c)
  // A plain standby only releases the lock. But once the fence (watchdog or lease guard) is armed, PostgreSQL may have got the promotion request, or
  // a request that hangs may still arrive. The server must then be stopped first.
  if (!c.fence.isRunning && !c.actions.running && !(await isPrimaryOrPromoting(c))) return stepAside(c, 'promotion')
  recordLockGivenUp(c.memory, 'promotion', c.clock.now())
  // The server is stopped as on a hung disk, whatever the obstacle was.
  await stepDown(c, 'disk hangs')
}

/** Watches the long action that runs the `pre_promote` script, or writes the files that ask PostgreSQL to promote. */
export async function watchPromotionRequest(c: Cycle): Promise<CycleResult | null> {
  const { since } = c.actions
  if (since === null || c.postgres.role === 'promoted' || c.postgres.role === 'primary') return null
  return c.memory.promotion.prePromote === 'running'
    ? waitOrHandOverLock(c, 'script', since, 'its pre_promote script has not ended')
    : waitOrHandOverLock(c, 'obstacle', since, 'the request to promote PostgreSQL has not been written yet')
}

/** Whether another member has all of this member's WAL, could win the election, and has not just failed its own promotion. */
export async function canHandOverLock(c: Cycle): Promise<boolean> {
  const position = await ownPosition(c)
  const { lsn, proof } = c.memory.position
  // The last position that a restarted server showed may lie before the end of its WAL on disk.
  const requiredLsn = position?.lsn ?? (lsn === null ? null : maxLsn(lsn, proof?.end))
  // In a pause no other member would take the lock.
  if (requiredLsn === null || c.settings.paused) return false
  // With synchronous replication only a standby in the `sync` key may take over. So the standbys that have all of this WAL are written there first.
  if (position && isSyncActive(c) && isSyncLeader(c.view.sync, c.name)) await nameCaughtUpStandbys(c, position.lsn)
  // What this member's server will be after the release. One that shows no position counts as stopped.
  const becomes = position === null ? 'stopped' : 'standby'
  return hasUntriedSuccessor(c, { requiredLsn, requiredTimeline: position?.timeline ?? null, becomes })
}

export function endIdleness({ memory }: Pick<Cycle, 'memory'>): void {
  memory.idleSince = null
}

/**
 * A lock holder whose server never becomes a primary, an "idle primary", must not keep the lock for ever. It gets `primary_start_timeout`, and at
 * least `ttl`. Then it steps down, but only if another member can take over that has not tried yet. For a primary that stalls, see
 * stalled-primary.ts.
 * @returns `null` if the member keeps the lock
 */
export async function giveUpIfNeverPromoted(c: Cycle): Promise<CycleResult | null> {
  const { memory, settings, postgres, clock } = c
  const isExempt = settings.paused || settings.standbyCluster !== null || isStarting(postgres.state)
  // A leader that waits for its standbys to catch up keeps the lock: that wait has limits of its own, and a successor would lack WAL.
  if (isExempt || memory.sync.catchUp !== null || !((await observeServer(c))?.inRecovery ?? isUnpromoted(c))) {
    endIdleness(c)
    return null
  }
  const now = clock.now()
  const since = memory.idleSince ?? now
  memory.idleSince = since
  const isOverdue = elapsedMs(since, now) >= Math.max(settings.primaryStartTimeoutMs, settings.ttlMs)
  if (!isOverdue || !(await hasUntriedSuccessor(c, {}))) {
    // The server never got the request to promote, so it cannot open for writes. The lock can therefore move sooner, and without a stop of the
    // server.
    const hasPromoteFailed = memory.promotion.failed && postgres.role === 'replica' && !c.fence.isRunning
    return hasPromoteFailed
      ? waitOrHandOverLock(c, 'obstacle', since, "the request to promote PostgreSQL fails, as its agent's log explains")
      : null
  }
  recordLockGivenUp(memory, 'promotion', clock.now())
  await stepDown(c, 'serves no clients')
  return result('stopped-idle-primary')
}

/**
 * Whether a server that does not answer is still a standby. Silence alone does not show that, because clients may fill every connection slot
 * before the agent has seen the promotion end.
 */
function isUnpromoted({ postgres, memory }: Pick<Cycle, 'postgres' | 'memory'>): boolean {
  if (postgres.role === 'promoted') return memory.progress.signals.slotsFull === null
  return postgres.role !== 'primary'
}

/*
 * A promotion ends only after all received WAL is replayed. If replay stands still, the leader keeps the lock and the cluster has no primary. So
 * the agent terminates the sessions that block replay. If that does not help, it hands the lock to a member that has the same WAL.
 */

/**
 * After replay has stood still for this long, the sessions that block it are terminated. The promotion has already outlasted `loop_wait`, so
 * that includes the queries that `blocked-replay.ts` spares.
 */
const BLOCKED_MS = 1000

/** The duty of a leader whose promotion has been requested, but whose server is still in recovery. */
export async function watchPromotion(c: Cycle, { lock }: Facts): Promise<CycleResult> {
  // The `sync` key and `synchronous_standby_names` are kept current during the promotion too.
  await syncStep(c)
  return (
    (await freeStuckPromotion(c)) ?? (lock === 'won' ? result('acquired-lock') : result('leader-with-lock', c.name))
  )
}

/**
 * Measures how long replay has stood still, terminates the sessions that block it, and hands the lock over if that does not help in time.
 * @returns `null`: this member keeps the lock
 */
async function freeStuckPromotion(c: Cycle): Promise<CycleResult | null> {
  const { memory, settings, clock } = c
  const seen = await observeServer(c)
  if (!seen?.inRecovery || settings.paused) return null
  const now = clock.now()
  const { replay, handedOverAt } = memory.promotion
  const since = replay?.lsn === seen.replayedLsn ? replay.since : now
  const stalledMs = Math.round(elapsedMs(since, now))
  const isStalled = stalledMs >= BLOCKED_MS
  updatePromotion(memory, {
    replay: { lsn: seen.replayedLsn, since, isReported: isStalled || replay?.isReported === true },
  })
  if (stalledMs < settings.retryTimeoutMs) c.alarm.set(later(now, BLOCKED_MS))
  if (!isStalled) return null
  if (!replay?.isReported) {
    const pendingBytes = walPosition(seen) - seen.replayedLsn
    c.log.warning(`Promotion has not finished and WAL replay stands still, with ${pendingBytes} bytes left to replay`)
    journalSeen(c, 'promotion stalled', { stalledMs, pendingBytes })
  }
  await terminateBlockers(c, 'always')
  // A member that has just handed over waits before it does so again, so that the lock does not keep going round.
  const mayHandOver = handedOverAt === null || elapsedMs(handedOverAt, now) >= STALL_STEP_DOWN_INTERVAL_MS
  // A `primary_stall_timeout` of 0 turns the handover off.
  if (settings.primaryStallTimeoutMs === 0) return null
  const because = `its promotion makes no progress (wait event: ${seen.activity?.startupWait ?? 'none'})`
  const wait = boundedWait('stuck replay', since, { settings, now }, because)
  if (wait || !mayHandOver || !(await prepareHandover(c, seen))) {
    reportWait(c, wait ?? endlessWait('successor', because))
    return null
  }
  updatePromotion(memory, { replay: null, handedOverAt: clock.now() })
  recordLockGivenUp(memory, 'promotion', clock.now())
  await stepDown(c, 'promotion stuck')
  return result('stuck-promotion-handed-over')
}

/** @returns whether another member can take over without losing any WAL */
async function prepareHandover(c: SyncScope & SuccessorSearch, seen: Observation): Promise<boolean> {
  // A server that has not streamed since its start does not show how much WAL is on its disk.
  const { proof } = c.memory.position
  const end = provenWalEnd(seen, proof) ?? observedWalEnd(seen)
  if (end === null) return false
  // Only a standby in the `sync` key may take over, so those that have all of this server's WAL are written into it first.
  if (syncMode(c.settings) !== 'off') await nameCaughtUpStandbys(c, end)
  const requiredTimeline = proof?.replayed?.timeline ?? null
  if (!(await hasUntriedSuccessor(c, { requiredLsn: end, requiredTimeline }))) return false
  // The promotion may have finished while the other members were asked.
  c.sql.forgetObservation()
  const latest = await observeServer(c)
  return latest?.inRecovery === true && latest.replayedLsn === seen.replayedLsn
}

/**
 * Journals that the server has left recovery after a slow promotion. The journal's `promote` step only says when the agent stopped waiting
 * for that.
 */
export function finishSlowPromotion(c: Pick<Cycle, 'memory' | 'journal'>): void {
  if (c.memory.promotion.replay === null) return
  updatePromotion(c.memory, { replay: null })
  journalSeen(c, 'promotion finished')
}
