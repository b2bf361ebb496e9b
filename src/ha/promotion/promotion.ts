/**
 * The one way from the leader lock to a primary. Failovers, switchovers and the promotion of a standby cluster all take it.
 *
 * Invariant: when PostgreSQL is told to promote, this member's lease runs, the old primary can no longer acknowledge a commit that this
 * server lacks, and this server's first commit waits for the standbys that the `sync` key promises. A promotion cannot be taken
 * back, so every check comes before it. Each cycle begins at the first check, because the facts may have changed during a wait.
 */

import { longAction } from '../../cluster/reports/long-action.ts'
import { boundedWait, type Wait } from '../../cluster/reports/waits.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import { endCatchUp, letStandbysCatchUp } from '../admission/catch-up.ts'
import { swapObjectionToPromotion } from '../demotion/cluster-swap.ts'
import { whyNotPromoteOnInheritedLock } from '../leadership/inherited-lock.ts'
import { collectPromises } from '../leadership/promises.ts'
import { whyRevokedPrimaryMayWrite } from '../leadership/take-lock.ts'
import { armFence, isLeader } from '../lease/lease.ts'
import { forgetTimeline } from '../local-server.ts'
import { releaseLock, stepAside } from '../lock/lock.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import { awaitRestoresEnded } from '../recovery/manual-recovery.ts'
import { rememberPrimaryRecord } from '../retention/archive-need.ts'
import type { Facts } from '../situation/situation.ts'
import { recordPromotionTime } from '../sync/memory.ts'
import { prepareSyncForPromotion } from '../sync/step.ts'
import { reportWait } from '../waiting.ts'
import { type Cycle, journalAction } from '../world.ts'
import { recordPromoteRequested, updatePromotion } from './attempt.ts'
import { canHandOverLock, waitOrHandOverLock } from './passing-on.ts'
import { reserveTimeline } from './reserve-timeline.ts'

/**
 * `step aside` releases the lock and also leaves the next election to the other members, because this one would fail again. `retry` is for an
 * obstacle that another member may not have.
 */
type Clearance =
  | { readonly next: 'promote'; readonly timeline: Timeline }
  | { readonly next: 'run script' }
  | { readonly next: 'wait'; readonly wait: Wait; readonly because: CycleResult }
  | { readonly next: 'retry'; readonly obstacle: string; readonly because: CycleResult }
  | { readonly next: 'release' | 'step aside'; readonly because: CycleResult }

/** The duty of a standby that holds the lock, in each cycle until it is promoted. `lock` is `won` if it has taken the lock in this cycle. */
export async function seekPromotion(c: Cycle, { lock }: Facts): Promise<CycleResult> {
  // The promotion overwrites the DCS's record of the last primary, so this member first remembers whether there was one.
  rememberPrimaryRecord(c, false)
  // In a pause the lock is won only by a manual failover or switchover.
  if (lock === 'won' && c.settings.paused) updatePromotion(c.memory, { isRequestedInPause: true })
  const wasFenced = c.fence.isRunning
  if (!(await armFence(c))) {
    const now = c.clock.now()
    await stepAside(c, 'fence')
    reportWait(c, boundedWait('failed watchdog', now, { settings: c.settings, now }, 'it cannot arm its watchdog'))
    return result('not-promoting-fence')
  }
  const clearance = await getClearance(c, lock).catch((error: unknown) => asObstacle(c, error))
  const begun = result(lock === 'won' ? 'promote-by-acquiring' : 'promote-with-lock')
  if (clearance.next === 'promote') {
    // The wait for the standbys is ended here. `primary_start_timeout` does not apply during that wait, and must apply to a promotion that keeps
    // failing.
    endCatchUp(c)
    forgetTimeline(c.memory)
    recordPromotionTime(c.memory, c.clock.now())
    return beginOrBusy(c, longAction('promote'), begun, (signal) => promote(c, clearance.timeline, signal))
  }
  // A standby that loses the lock is not demoted, so a fence that stayed armed would kill it or reset its host.
  if (!wasFenced) await c.fence.disable()
  if (clearance.next === 'run script')
    return beginOrBusy(c, longAction('promote'), begun, (signal) => runScript(c, signal))
  if (clearance.next === 'retry') {
    const since = c.memory.promotion.obstructedAt ?? c.clock.now()
    updatePromotion(c.memory, { obstructedAt: since })
    return (await waitOrHandOverLock(c, 'obstacle', since, clearance.obstacle)) ?? clearance.because
  }
  if (clearance.next === 'wait') reportWait(c, clearance.wait)
  if (clearance.next === 'release') await releaseLock(c, c.signal)
  if (clearance.next === 'step aside') await stepAside(c, 'promotion')
  return clearance.because
}

/** An exception, such as from a configuration file that cannot be written, must not keep the lock here for longer than any other obstacle. */
function asObstacle({ log }: Pick<Cycle, 'log'>, error: unknown): Clearance {
  log.error('Unexpected exception', error)
  return { next: 'retry', obstacle: errorText(error), because: result('unexpected') }
}

/** The checks that change nothing come first, so that a member which gives up leaves no trace in the DCS. */
async function getClearance(c: Cycle, lock: Facts['lock']): Promise<Clearance> {
  const { memory } = c
  if (memory.promotion.prePromote === 'failed' && !c.settings.paused) {
    c.log.warning('The pre_promote script refused the promotion, so this member gives up the leader lock')
    return { next: 'step aside', because: result('pre-promote-failed') }
  }

  // In a swap of two sites, this member must have all WAL of the cluster that was demoted.
  const lacking = await swapObjectionToPromotion(c)
  if (lacking !== null) return { next: 'step aside', because: result('lock-released-swap', lacking) }

  // A lock that this agent only found, as in a restored DCS, was not won with the data that the member has now.
  const objection = memory.lease.isSelfAcquired ? null : await whyNotPromoteOnInheritedLock(c)
  if (objection !== null) return { next: 'release', because: result('lock-released-found', objection) }

  // A restore by hand on another member would open for writes beside this server. The votes come afterwards, so that they are fresh.
  if (lock === 'won') await awaitRestoresEnded(c)

  // The old primary may only be frozen. Enough voters must have left it, or it could still acknowledge commits.
  const votes = await collectPromises(c)
  if (votes.kind === 'wait')
    return { next: 'wait', wait: votes.wait, because: result('promotion-postponed-votes', votes.wait.because) }
  if (votes.kind !== 'promote') {
    const next = votes.kind === 'overdue' && (await canHandOverLock(c)) ? 'step aside' : 'release'
    return { next, because: result('lock-released-votes', votes.because) }
  }

  // The script comes before the reservation. Otherwise a script that always refuses would use up timeline numbers.
  if (c.lifecycle.hasPrePromoteScript() && memory.promotion.prePromote !== 'passed') return { next: 'run script' }

  // Clients must not read rows that only this server has, because the next failover could lose them.
  const lag = await letStandbysCatchUp(c, votes.answers)
  if (lag !== null) return { next: 'wait', wait: lag, because: result('promotion-postponed-standbys', lag.because) }

  // This is the last check that changes nothing, so that a distant primary without a lease guard has the most time to answer.
  const alive = await whyRevokedPrimaryMayWrite(c)
  if (alive !== null) return { next: 'release', because: result('lock-released-votes', alive) }

  // Elections rely on this order: the leader of the `sync` key has reserved a timeline above all earlier ones.
  const reserved = await reserveTimeline(c)
  if ('obstacle' in reserved)
    return { next: 'retry', ...reserved, because: result('promotion-postponed-timeline', reserved.obstacle) }

  const sync = await prepareSyncForPromotion(c)
  if (sync === 'ready') return { next: 'promote', ...reserved }
  if (sync === 'refused')
    return {
      next: 'retry',
      obstacle: 'the DCS has not accepted its sync key',
      because: result('promotion-postponed-sync'),
    }
  c.alarm.set(c.clock.now())
  const unenforced = 'commits would not wait for a standby until the running restartpoint ends'
  return { next: 'retry', obstacle: unenforced, because: result('promotion-postponed-standbys', unenforced) }
}

/** The `pre_promote` script may take long, so it runs beside the cycles that renew the lock. The next cycle acts on its answer. */
async function runScript(c: Cycle, signal: AbortSignal): Promise<void> {
  let answer: 'none' | 'passed' | 'failed' = 'none'
  updatePromotion(c.memory, { prePromote: 'running' })
  try {
    const passed = await c.lifecycle.prePromote(signal)
    // If this process was frozen, no cycle has noticed yet that the lease is over.
    if (signal.aborted || !isLeader(c))
      c.log.info('The promotion is called off: it was interrupted or the leader lock was lost during pre_promote.')
    else answer = passed ? 'passed' : 'failed'
  } finally {
    updatePromotion(c.memory, { prePromote: answer })
  }
}

/** @returns false if PostgreSQL refused or ended, so that the next attempt backs off */
async function promote(c: Cycle, timeline: Timeline, signal: AbortSignal): Promise<boolean> {
  const { memory } = c
  // No await stands between this check and the request, so a lease that has ended promotes nothing.
  if (isLeader(c)) {
    recordPromoteRequested(memory)
    c.coordinator.announcePromotion()
    const outcome = await c.lifecycle.promote(c.settings.loopWaitMs, signal, timeline)
    updatePromotion(memory, { failed: outcome === 'failed' })
    journalAction(c, 'promote', { outcome, timeline })
  }
  if (await staysStandby(c)) await c.fence.disable()
  return !memory.promotion.failed
}

/** A server that got the request, or does not answer, may take writes at any moment and has to stay fenced. */
async function staysStandby({ postgres, sql, signal }: Cycle): Promise<boolean> {
  if (postgres.role === 'promoted' || postgres.role === 'primary') return false
  if (!postgres.isAlive()) return true
  const seen = await sql.observeNow(signal)
  return seen.kind === 'observed' && seen.observation.inRecovery
}
