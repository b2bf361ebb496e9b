/* How a former primary, or any other stopped server, becomes a standby: it gets the repairs that recovery-plan.ts names, and starts. */

import { isLocked } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { later } from '../../cluster/time.ts'
import { endComparison, mayNeedRepair, repairAwaitsResume } from '../data/divergence.ts'
import { hasCrashed, type RepairProgress } from '../data/recovery-plan.ts'
import { deleteLock } from '../lock/lock.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import type { Facts } from '../situation/situation.ts'
import { resetNames } from '../sync/names.ts'
import { chooseUpstream } from '../upstream.ts'
import { reloadView } from '../view-loading.ts'
import { type Cycle, holdsLock } from '../world.ts'
import { saveUnreplayedWal } from './past-fork.ts'
import { type RepairScope, repairDivergence } from './repair.ts'
import { recordStandbyStart, recordStartRequested } from './start.ts'
import { checkWalBeforeStart, type WalCheckScope } from './wal-check.ts'

type RejoinScope = RepairScope & WalCheckScope & Pick<Cycle, 'configuration' | 'alarm' | 'fence' | 'sql'>

/**
 * Begins the next repair that the stopped server's data need, such as crash recovery or a rewind. If they need none, it starts the server as a
 * standby.
 */
export async function rejoin(c: RejoinScope, facts: Facts): Promise<CycleResult> {
  // This server will take no writes, and a fence that stayed armed could reset its host.
  await c.fence.disable()
  // The view still names this member as the lock's owner. Without a new read, its server would start as the leader.
  if (facts.lock === 'lost') await reloadView(c)
  const leads = holdsLock(c) && !c.settings.standbyCluster
  if (leads) endComparison(c)
  const repair = await repairDivergence(c, 'stopped', {
    crash: await findCrash(c),
    leads,
    // Crash recovery adds WAL on the old timeline, so the repair asks this just before it runs one.
    mayAddWal: async (signal) => (await checkWalBeforeStart(c, 'crash recovery', signal)).mayRecover,
  })
  return repair ?? startAsStandby(c)
}

/**
 * Leaves a stopped server alone in a pause, because the DBA may be working on its files. Only a server that this agent has stopped for a rewind is
 * started again: one that is rewound already, or whose repair need not wait for the end of the pause.
 */
export async function leaveStopped(c: RejoinScope, facts: Facts): Promise<CycleResult> {
  if (facts.lock === 'idle') return deleteLock(c, c.signal, null).then(() => result('paused-lock-removed-not-running'))
  const isRewinding =
    c.memory.divergence.lastRepair === 'rewound' || (!repairAwaitsResume(c) && mayNeedRepair(c.memory))
  return isRewinding ? rejoin(c, facts) : result('paused-not-running')
}

/** Returns `null` unless the data are those of a crashed primary. The result then says whether pg_rewind can be used here. */
async function findCrash({ dataDirectory, recovery, sql, log, signal }: RejoinScope): Promise<RepairProgress['crash']> {
  const control = await dataDirectory.controlData(signal)
  log.info(`The control file says: ${control?.clusterState ?? 'nothing that can be read'}`)
  // From PostgreSQL 15 on, a `backup_label` means a restored backup. In earlier versions it could be left from an exclusive backup during which
  // the server crashed.
  if (!hasCrashed(control) || (sql.serverVersion >= 150000 && (await dataDirectory.hasBackupLabel()))) return null
  return { canRewind: (await recovery.rewindObstacle(signal)) === null }
}

/** Starts the server in recovery. That holds for the owner of the lock too, which is promoted afterwards unless it leads a standby cluster. */
async function startAsStandby(c: RejoinScope): Promise<CycleResult> {
  const { settings, memory } = c
  const hasLock = holdsLock(c)
  // The exit of a server that could not start wakes the loop, so without a backoff it would be started again at once, for ever.
  if (memory.start.failed && !hasLock && c.clock.now() < memory.start.againAt) {
    c.alarm.set(memory.start.againAt)
    return result('start-failed')
  }
  const startingResult = startResult(c)
  const role = hasLock && settings.standbyCluster ? 'standby_leader' : 'replica'
  // A server that is about to be promoted has no upstream.
  const upstream = hasLock && role === 'replica' ? null : chooseUpstream(c, { isStart: true })
  const timeoutMs = (hasLock && settings.primaryStartTimeoutMs) || null
  // No `sync` key applies to a standby, so the `synchronous_standby_names` from its time as a primary is cleared.
  if (!hasLock && syncMode(settings) !== 'off') await resetNames(c, 'release commits')
  recordStartRequested(memory)
  return beginOrBusy(c, longAction('start-replica'), startingResult, async (signal) => {
    const { wal } = await checkWalBeforeStart(c, 'standby', signal)
    await saveUnreplayedWal(c, wal, signal)
    const outcome = await c.lifecycle.follow({ upstream, role, timeoutMs, reload: false }, signal)
    recordStandbyStart(memory, outcome === 'failed', later(c.clock.now(), memory.settings.loopWaitMs))
    return outcome !== 'failed'
  })
}

function startResult(c: RejoinScope): CycleResult {
  const { standbyCluster } = c.settings
  if (holdsLock(c)) return result(standbyCluster ? 'start-standby-leader-with-lock' : 'start-readonly-with-lock')
  return result(standbyCluster && !isLocked(c.view) ? 'follow-remote-unhealthy' : 'start-secondary')
}
