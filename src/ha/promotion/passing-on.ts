/**
 * If the winner of an election cannot be promoted, the cluster has no primary while it keeps the lock. So after a time limit it releases the lock for
 * another member. Its server goes on running if it can, because the successor may need its vote and its copy of the WAL.
 *
 * Invariant: the lock is released only for a member that has all of this member's WAL, and whose own promotion has not just failed. So no commit is
 * lost, and if all members have the same obstacle, the last one keeps the lock and goes on trying.
 */

import { isStarting } from '../../cluster/instance.ts'
import { isSyncLeader } from '../../cluster/keys/sync-state.ts'
import { type BoundedWait, boundedWait, endlessWait } from '../../cluster/reports/waits.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { maxLsn } from '../../cluster/wal/lsn.ts'
import { endLongAction } from '../demotion/demotion.ts'
import { stepDown } from '../demotion/step-down.ts'
import { isSyncActive } from '../leadership/facts/facts.ts'
import { recordLockGivenUp } from '../leadership/facts/free-lock.ts'
import { ownPosition } from '../leadership/gathering/own-position.ts'
import { hasUntriedSuccessor } from '../leadership/succession/successors.ts'
import { isPrimaryOrPromoting, observeServer } from '../local-server.ts'
import { stepAside } from '../lock/lock.ts'
import { type CycleResult, result } from '../messages.ts'
import { nameCaughtUpStandbys } from '../sync/reconcile.ts'
import { reportWait } from '../waiting.ts'
import type { Cycle } from '../world.ts'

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
  // The last position that a restarted server showed may lie before the end of its WAL, which `proof` has measured on disk.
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
