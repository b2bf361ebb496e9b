/**
 * The leader's part in a switchover or a manual failover. The DBA's request is the DCS key `failover`, and may be outdated or impossible by the time
 * the leader reads it. So the leader checks it before it stops its server, and removes a request that it refuses. A switchover loses no commit: if no
 * successor has all WAL after the stop, the old primary starts again. A manual failover releases the lock even if the server has to be killed.
 */
import { isStarting } from '../../cluster/instance.ts'
import { actionName, type FailoverRequest, pendingRequest } from '../../cluster/keys/failover-request.ts'
import { checkFitness } from '../../cluster/reports/fitness.ts'
import { type LongAction, longAction } from '../../cluster/reports/long-action.ts'
import type { SuccessorCheck } from '../../cluster/switchover-check.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { type DemotionTerms, demote, endLongAction } from '../demotion/demotion.ts'
import { awaitReplay, objectionBeforeStop } from '../demotion/handover.ts'
import { objectionToStop } from '../demotion/waiting-clients.ts'
import { clearFailoverRequest } from '../leadership/gathering/operator-request.ts'
import { switchoverTargets } from '../leadership/succession/caught-up.ts'
import { handoverObstacle } from '../leadership/succession/successors.ts'
import { isLeader } from '../lease/lease.ts'
import { isPrimary, observeServer, type ServerScope } from '../local-server.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import { comesUpAsPrimary, permissionToLaunch, recordStartRequested } from '../recovery/start.ts'
import { type Cycle, journalAction, withDcsBudget } from '../world.ts'
import { handoverOrder } from './orders.ts'
import { scheduleOrder } from './schedule.ts'
import { checkSlots, checkSuccessors } from './successor-check.ts'

const HURRIED_QUERY_MS = 700

/** The lock owner checks for a switchover or failover request, and begins it if it is due. `null`: there is none, or it does not run now. */
export async function handleRequestAsLeader(c: Cycle): Promise<CycleResult | null> {
  const { view, settings, name } = c
  const request = pendingRequest(view.failover)
  // In a pause, a lock holder whose server is no primary leaves the request alone.
  if (!request || (settings.paused && !(await isPrimary(c)))) return null
  const order = handoverOrder(request, name, settings.paused)
  const verdict = scheduleOrder(c, order)
  if (verdict.kind === 'wait' || verdict.kind === 'hold') return null
  if (verdict.kind !== 'run') return dismissRequest(c, verdict.kind === 'drop' ? verdict.because : null)
  // `handoverObstacle` asks the other members, and says why none could take over. So it comes last, for a request that would otherwise run.
  const obstacle = await handoverObstacle(c)
  if (obstacle !== null) {
    c.log.info(`${actionName(request)}: ${obstacle}`)
    const refusal = `${actionName(request)}: no healthy members found, ${order.what} is not possible`
    return dismissRequest(c, refusal, `${refusal}: ${obstacle}`)
  }
  return beginDemotion(c, request, await observeServer(c))
}

/** The pending request, if it is an immediate manual failover away from this member. Unlike a switchover, it names no leader. */
export function manualFailover({ view, name }: Pick<Cycle, 'view' | 'name'>): FailoverRequest | null {
  const request = pendingRequest(view.failover)
  return request?.leader === null && request.scheduledAt === null && request.candidate !== name ? request : null
}

/**
 * While a manual failover is pending, makes this cycle's query of the local server early and with a short time limit, because PostgreSQL may
 * hang.
 */
export async function observeEarlyForFailover(c: ServerScope & Pick<Cycle, 'view' | 'name' | 'clock'>): Promise<void> {
  if (!manualFailover(c)) return
  await withBudget(c.clock, HURRIED_QUERY_MS, c.signal, ({ signal }) => observeServer({ ...c, signal }))
}

/**
 * For a manual failover, cancels a wait for a hung disk, or a restart or switchover that has run for `retry_timeout`.
 * @returns `null`: the action goes on
 */
export async function interruptForFailover(c: Cycle, action: LongAction): Promise<CycleResult | null> {
  const request = manualFailover(c)
  if (!request) return null
  const isPlanned = action.kind === 'restart' || action.text === longAction('demote-for-request', 'switchover').text
  const { since } = c.actions
  const isOverdue = isPlanned && since !== null && elapsedMs(since, c.clock.now()) >= c.settings.retryTimeoutMs
  if (!isOverdue && action.kind !== 'wait-for-disk') return null
  // Without a member that could take over, cancelling the action would gain nothing.
  if ((await handoverObstacle(c)) !== null) return null
  c.log.warning(`Cancelling "${action.text}" for a manual failover`)
  await endLongAction(c)
  return beginDemotion(c, request, null)
}

/**
 * Accepts the request, and begins the stop of the primary as a long action. When that ends, the routers let their waiting clients go on.
 * @param seen the last observation of the local server; `null` if it does not answer
 */
function beginDemotion(c: Cycle, request: FailoverRequest, seen: Observation | null): CycleResult {
  const action = actionName(request)
  c.log.debug(`${action} accepted`)
  journalAction(c, 'accept request', { action, candidate: request.candidate })
  const work = async (signal: AbortSignal): Promise<boolean> => {
    const scope = { ...c, signal }
    try {
      return await (action === 'switchover'
        ? switchOver(scope, request, seen)
        : demote(scope, 'graceful', signal, failoverTerms(c, seen)))
    } finally {
      c.routers.release()
    }
  }
  return beginOrBusy(c, longAction('demote-for-request', action), result('demoting-for-request', action), work)
}

/**
 * The terms for a manual failover: the server shuts down cleanly as long as that makes progress, and is killed otherwise. The lock is
 * released either way.
 */
function failoverTerms(c: Pick<Cycle, 'settings' | 'postgres'>, seen: Observation | null): DemotionTerms {
  const { retryTimeoutMs } = c.settings
  const seemsHung = seen === null && !isStarting(c.postgres.state)
  return { limits: { stallLimitMs: retryTimeoutMs, checkpointLimitMs: retryTimeoutMs, seemsHung } }
}

/**
 * Runs a switchover, which loses no commit: either a successor has all WAL, or this member stays the primary. Before the stop it checks that the
 * successor could commit, has the logical slots and has caught up, and that clients can be paused if that is required.
 * @returns false if the attempt has failed. A request that was refused, or rewritten for the next cycle, counts as handled
 */
async function switchOver(c: Cycle, request: FailoverRequest, seen: Observation | null): Promise<boolean> {
  const { signal } = c
  // A gentle switchover is refused if it would end a client's transaction.
  const { gentle } = request
  // A leader that is still in recovery may be ahead of every replica, and its stop would write no shutdown checkpoint to prove otherwise.
  if (seen?.inRecovery && !c.settings.standbyCluster)
    return stayLeader(c, 'its promotion has not finished; try again, or use a manual failover')
  // In strict mode, the successor can commit only if a standby can log in to it. For an immediate request, the member that received it has just
  // tested those logins, and the candidates' fitness, so only a scheduled one is checked here.
  const due = request.scheduledAt === null ? null : await checkDueRequest(c, request)
  const successors = due && due.kind !== 'go' ? due : await checkSlots(c, request, seen)
  if (successors.kind === 'name') return nameCandidate(c, request, successors)
  if (successors.kind === 'refused') return stayLeader(c, successors.because)
  // While clients can still write, the leader waits for a successor to receive and replay the WAL flushed so far.
  const flushed = seen && !seen.inRecovery ? seen.primaryLsn : null
  const lagObjection = flushed === null ? null : await objectionBeforeStop(c, flushed)
  if (lagObjection === null && seen && !seen.inRecovery) await awaitReplay(c, seen)
  const objection =
    lagObjection ?? (await objectionToStop(c, { because: 'switchover', isGentle: gentle === true }, signal))
  if (objection !== null) return stayLeader(c, objection)
  // A standby cluster loses no commit, because its remote primary keeps all WAL. Any other leader passes `resume`, which `demote` calls instead of
  // releasing the lock if no successor has all WAL after the stop.
  if (c.settings.standbyCluster && flushed === null) return demote(c, 'graceful', signal)
  return demote(c, 'graceful', signal, { resume: (because) => resume(c, because) })
}

async function checkDueRequest(c: Cycle, request: FailoverRequest): Promise<SuccessorCheck> {
  const fitness = checkFitness(c.view, request.allowUnfit ? [] : switchoverTargets(c, request))
  if (fitness.kind === 'refused') return fitness
  const logins = await checkSuccessors(c, fitness.kind === 'name' ? fitness : request)
  return logins.kind === 'go' ? fitness : logins
}

/**
 * Turns the request into an immediate one for this candidate, which the next cycle runs.
 * @returns whether it was written. After a failure the loop backs off, so that the refused logins are not repeated at once
 */
async function nameCandidate(
  c: Cycle,
  request: FailoverRequest,
  { candidate, because }: { readonly candidate: string; readonly because: string },
): Promise<boolean> {
  c.log.warning(`Switching over to ${candidate}: ${because}`)
  const named = { ...request, candidate, scheduledAt: null }
  let isWritten = false
  await c.mutex.runUnlessAborted(async () => {
    isWritten =
      (await withDcsBudget(c, (budget) => c.dcs.writeFailover(named, request.version, budget))).kind === 'done'
  }, c.signal)
  return isWritten
}

/** Refuses the switchover from within the long action. That runs beside the cycles, so it takes their mutex to remove the request, which then counts as handled. */
async function stayLeader(c: Cycle, because: string): Promise<true> {
  await c.mutex.runUnlessAborted(async () => {
    await dismissRequest(c, `switchover: I stay the leader: ${because}`, `${c.name} stays the leader: ${because}`)
  }, c.signal)
  return true
}

/** Starts the stopped primary again on its timeline. A server that was not promoted yet is left to the next cycle. */
async function resume(c: Cycle, because: string): Promise<void> {
  await stayLeader(c, `${because}. PostgreSQL was stopped, and a failover may follow if it does not start again`)
  // While killed processes still hang in I/O, the data directory must be left alone.
  if (c.postgres.hasKilledProcesses || !(await comesUpAsPrimary(c))) return
  const permission = await permissionToLaunch(c)
  if (!permission || !isLeader(c) || c.signal.aborted) return
  recordStartRequested(c.memory)
  const timeoutMs = c.settings.primaryStartTimeoutMs || null
  await c.lifecycle.startAsPrimary({ timeoutMs, ...permission }, c.signal)
}

/** Removes the request from the DCS. `why` goes to the log and the journal, and `refusal` to the member that waits for the outcome. */
async function dismissRequest(c: Cycle, why: string | null, refusal?: string): Promise<null> {
  if (why !== null) c.log.warning(why)
  c.log.info('The request is dismissed, and removed from the failover key')
  journalAction(c, 'dismiss request', { because: why })
  await clearFailoverRequest(c, refusal)
  return null
}
