/**
 * Gathers the facts from which a cycle chooses what to do (situation.ts lists their values), in three steps:
 * 1. The server's condition, from its process and then from its data directory, such as `running`, `busy`, `stopped` or `unusable`.
 * 2. The lock: this member renews it, runs for it, or only sees who has it.
 * 3. The server's role.
 *
 * The order protects the lease. The condition says whether this member has any use for the lock, and only the role needs a query, which can hang.
 */
import { isStarting, roleClass } from '../../cluster/instance.ts'
import { pendingRequest } from '../../cluster/keys/failover-request.ts'
import { isLocked } from '../../cluster/keys/view.ts'
import type { LongAction } from '../../cluster/reports/long-action.ts'
import { mustYieldBootstrap } from '../bootstrap/bootstrap.ts'
import { admitData, examineDirectory } from '../bootstrap/directory.ts'
import type { Obstacle } from '../bootstrap/standing.ts'
import { mayNeedRepair } from '../data/divergence.ts'
import { recheckIncompleteWalMarker } from '../data/incomplete-wal.ts'
import { reportOutage } from '../failures/store-outage.ts'
import { runForLock } from '../leadership/election.ts'
import { isPrimary, isPrimaryOrPromoting } from '../local-server.ts'
import { renewLock, renewLockWithStatus } from '../lock/lock.ts'
import { endStartWaitIfUpstreamMoved } from '../recovery/follow.ts'
import { leavesManualRecoveryAlone } from '../recovery/manual-recovery.ts'
import { comesUpAsPrimary, readWalEndBeforeStart } from '../recovery/start.ts'
import { observeEarlyForFailover } from '../requests/failover-request.ts'
import { examineSite, type SiteDetails } from '../site/site.ts'
import { recordLostKeys } from '../view-loading.ts'
import { type Cycle, holdsLock, journalSeen, logLockOwner } from '../world.ts'
import { handlePauseAndResume } from './lifetimes.ts'
import { conditionOfProcess, type Facts, isLockConfirmed } from './situation.ts'

/** The facts, and the details that some duties need. */
export interface Survey extends Facts, SiteDetails {
  /** The long action of a `busy` server. It may have ended during the renewal. */
  readonly action?: LongAction
  /** What is wrong with `unusable` data. */
  readonly obstacle?: Obstacle
}

/** Translates the DCS's answer to a renewal into the fact `lock`. */
const RENEWALS = { done: 'renewed', refused: 'lost', unknown: 'unknown' } as const

export async function survey(c: Cycle): Promise<Survey> {
  const { settings, postgres } = c
  await handlePauseAndResume(c)
  // A query of a server that fast failover has suspended would only run into its time limit, while the lease ends.
  const isSuspended = (): boolean => holdsLock(c) && !!c.fastFailover?.awaitedBeforeResuming()
  const condition: ServerCondition = isSuspended()
    ? { server: 'suspended' }
    : ((await examineProcess(c)) ?? (await examineFiles(c)))
  const lock = await renewOrRunForLock(c, condition.server)
  if (lock === 'unknown') return surveyOutage(c)
  const modes = { isPaused: settings.paused, isStandbyCluster: settings.standbyCluster !== null }
  // The renewal may have found that fast failover keeps the server suspended.
  if (condition.server === 'suspended' || (lock === 'renewed' && isSuspended()))
    return { server: 'suspended', lock, role: 'primary', ...modes }
  // To a new agent, a server that fast failover has suspended seems to be starting (`opening`). The renewal of the lock has waited until the server
  // resumed, so it is examined again.
  if (condition.server === 'opening' && lock === 'renewed' && settings.peerLeaseMs !== null) {
    await c.lifecycle.resolveStarting(c.signal)
    if (postgres.state === 'running') return survey(c)
  }
  const role = await roleOf(c, { ...condition, lock })
  // Fast failover may kill a primary while that query waits. Its data need the recovery of a stopped server, not the restart of a standby.
  if (condition.server === 'running' && role === 'standby' && postgres.role === 'primary' && !postgres.isAlive())
    return survey(c)
  return { ...condition, lock, role, ...modes }
}

/** Without the DCS it only matters whether the server may take writes. Gathering other facts would use up the rest of the lease. */
export async function surveyOutage(c: Cycle): Promise<Survey> {
  const { settings, postgres } = c
  reportOutage(c)
  const managesLiveServer = !settings.paused && !c.signal.aborted && postgres.isAlive()
  const mayWrite =
    managesLiveServer &&
    ((await isPrimaryOrPromoting(c)) || (isStarting(postgres.state) && (await comesUpAsPrimary(c))))
  const role = mayWrite ? 'primary' : 'standby'
  // `server` and `isStandbyCluster` are fixed values here, and not observations.
  return { server: 'running', lock: 'unknown', role, isPaused: settings.paused, isStandbyCluster: false }
}

type ServerCondition = Pick<Survey, 'server' | 'action' | 'obstacle'> & SiteDetails

/**
 * Finds a condition that follows from the server's processes and the long action alone.
 * @returns `null` if nothing is at work on the data directory, so that the agent may examine it
 */
async function examineProcess(c: Cycle): Promise<ServerCondition | null> {
  const { postgres, actions, memory } = c
  const isStuck = postgres.hasKilledProcesses === true
  if (!isStuck && actions.running) await endStartWaitIfUpstreamMoved(c)
  const action = actions.running
  // A long action keeps the server's state up to date itself. In a pause a start is the DBA's, and the agent does not wait for it.
  const isFree = !isStuck && !action
  if (isFree && c.settings.paused) postgres.syncStateWithProcess('stopped')
  else if (isFree && isStarting(postgres.state)) await c.lifecycle.resolveStarting(c.signal)
  const server = conditionOfProcess({
    isStuck,
    isBusy: action !== null,
    bootstrap: mustYieldBootstrap(c) ? 'beaten' : memory.bootstrap.active ? 'under way' : null,
    isOpening: isFree && isStarting(postgres.state) && (holdsLock(c) || (await comesUpAsPrimary(c))),
    isDownAgain: memory.start.order !== null && !postgres.isAlive() && !mayNeedRepair(memory),
  })
  return server && (server === 'busy' && action ? { server, action } : { server })
}

/** Finds the server's condition from its data directory, when its processes and the long action have not decided it. */
async function examineFiles(c: Cycle): Promise<ServerCondition> {
  const { postgres } = c
  if (isStarting(postgres.state)) c.log.info('Still starting up as a standby.')
  const lacksInitializeKey = c.view.initialize === null
  const standing = await examineDirectory(c)
  const isEmpty = standing.obstacle?.outcome === 'fill'
  // With `partner_site`, the server may have to stay down, because the other site may have been promoted.
  const site = isEmpty || !standing.obstacle ? await examineSite(c) : null
  if (site) return { ...site, isEmpty }
  // For usable data, this writes their system identifier to the `initialize` key if that has none.
  const obstacle = await admitData(c, standing)
  if (obstacle) return { server: 'unusable', obstacle }
  if (await leavesManualRecoveryAlone(c)) return { server: 'restoring' }
  // Without `initialize` the DCS has lost keys. A new agent has no earlier read to compare with, but its data show that the cluster had keys.
  if (lacksInitializeKey && !beginsStandbyCluster(c)) recordLostKeys(c)
  await readWalEndBeforeStart(c)
  // The marker that this member may lack WAL is read here, before any election.
  await recheckIncompleteWalMarker(c)
  if (postgres.isAlive()) return { server: 'running' }
  c.log.warning('Postgresql is not running.')
  journalSeen(c, 'PostgreSQL is not running', { role: postgres.role, state: postgres.state, holdsLock: holdsLock(c) })
  postgres.syncStateWithProcess(c.settings.paused ? 'stopped' : 'crashed')
  return { server: 'stopped' }
}

/**
 * Whether these data are the first of a new standby cluster, which has had no keys to lose. Their slots are those of the server that they were
 * taken from. A member of an existing cluster has saved its dynamic configuration.
 */
function beginsStandbyCluster(c: Pick<Cycle, 'settings' | 'dataDirectory'>): boolean {
  return c.settings.standbyCluster !== null && c.dataDirectory.hasSavedConfiguration === false
}

/**
 * Every cycle renews the lock or runs for it here, so no duty can forget to do that. No election happens elsewhere. The lock is taken
 * without one only at the end of a bootstrap, and in `lock/reset-records.ts`.
 */
async function renewOrRunForLock(c: Cycle, server: Facts['server']): Promise<Facts['lock']> {
  const isRunning = server === 'running'
  if (isRunning && !isLocked(c.view)) {
    const outcome = await runForLock(c)
    // `own key`: the first read was outdated, and a second one shows that this member still has the lock. It is then renewed as usual.
    if (outcome !== 'own key') return outcome
  }
  logLockOwner(c)
  if (!holdsLock(c)) return isLocked(c.view) ? 'held by another' : 'free'
  if (isRunning) await observeEarlyForFailover(c)
  if (!(await hasUseForLock(c, server))) return 'idle'
  const answer = await (isRunning ? renewLockWithStatus(c) : renewLock(c))
  if (answer === 'refused') c.log.error('failed to update leader lock')
  return RENEWALS[answer]
}

/**
 * Whether the holder of the lock should renew it. It should not while its server is in a condition in which it cannot lead. A paused agent neither
 * starts nor promotes a server unasked, so it must not keep the lock from a member that the DBA promotes.
 */
async function hasUseForLock(c: Cycle, server: Facts['server']): Promise<boolean> {
  const { settings } = c
  if (['bootstrapping', 'unusable', 'closed', 'rejoining', 'failed to start', 'restoring'].includes(server))
    return false
  if (!settings.paused || server === 'busy' || server === 'unkillable') return true
  if (server === 'stopped') return false
  const { isRequestedInPause, prePromote } = c.memory.promotion
  // A requested promotion can take several cycles, and the old primary has already stopped.
  if (isRequestedInPause && prePromote !== 'failed') return true
  // A winner of the election that waits for its standbys to receive its WAL (`catchUp`) keeps the lock. Without the lock, no member would be promoted
  // until the cluster is resumed.
  if (c.memory.sync.catchUp !== null || (await isPrimary(c))) return true
  // What remains is a standby in a pause. That is normal for a standby leader, which keeps the lock unless a pending request names it as the
  // candidate.
  return settings.standbyCluster !== null && pendingRequest(c.view.failover)?.candidate !== c.name
}

/**
 * The role of the local server. Only a `running` server is queried. A busy one has the role that the agent has recorded, and any other counts as a
 * standby.
 */
async function roleOf(c: Cycle, known: Pick<Facts, 'server' | 'lock'>): Promise<Facts['role']> {
  const { postgres, memory } = c
  // A server that is being bootstrapped does not count as a primary: it has no lock yet, and acknowledges no commit until it has one.
  if (known.server === 'busy' && !memory.bootstrap.active) {
    if (memory.promotion.prePromote === 'running') return 'promoting'
    return roleClass(postgres.role) === 'primary' ? 'primary' : 'standby'
  }
  if (known.server !== 'running') return 'standby'
  if (await isPrimary(c)) return 'primary'
  // The control file shows the end of a promotion a moment before sessions do.
  const isAlmostPrimary = postgres.role === 'primary' && isLockConfirmed(known) && !c.settings.standbyCluster
  return postgres.role === 'promoted' || isAlmostPrimary ? 'promoting' : 'standby'
}
