/**
 * A promotion ends only after all received WAL is replayed. If replay stands still, the leader keeps the lock and the cluster has no primary. So
 * the agent terminates the sessions that block replay. If that does not help, it hands the lock to a member that has the same WAL.
 */
import { boundedWait, endlessWait } from '../../cluster/reports/waits.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import { observedWalEnd, provenWalEnd } from '../../cluster/wal/wal-end.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { STALL_STEP_DOWN_INTERVAL_MS, stepDown } from '../demotion/step-down.ts'
import { recordLockGivenUp } from '../leadership/facts/free-lock.ts'
import { hasUntriedSuccessor, type SuccessorSearch } from '../leadership/succession/successors.ts'
import { observeServer, walPosition } from '../local-server.ts'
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
