/**
 * The agent does not disturb a recovery that a DBA started by hand, because a promotion, a new upstream or a rewind would cut it short. But the
 * restored server becomes writable when its recovery ends, and could then be a second primary. So the agent takes control of the server again if a
 * failover request names this member or, outside a pause, if another member leads. A new leader waits briefly for that before it promotes. A leader
 * lock that this member has won for the restored server also overrules the recovery, except in a standby cluster.
 */
import { pendingRequest } from '../../cluster/keys/failover-request.ts'
import { type ClusterView, isLocked } from '../../cluster/keys/view.ts'
import { deleteLock } from '../lock/lock.ts'
import { type CycleResult, result } from '../messages.ts'
import { awaitInDcs, cappedCycleWaitMs } from '../waiting.ts'
import { type Cycle, holdsLock, withDcsBudget } from '../world.ts'

/** Whether the local server runs in a recovery that a DBA started by hand, and the agent has to leave it alone in this cycle. */
export async function leavesManualRecoveryAlone(c: Cycle): Promise<boolean> {
  const { view, settings, postgres } = c
  if (!(await c.configuration.isInManualRecovery?.()) || !postgres.isAlive()) return false
  if (pendingRequest(view.failover)?.candidate === c.name || postgres.role === 'promoted') return false
  // This member's own lock overrules the restore only if it was won for the restored server. Outside a pause, that is a lock that this agent
  // took itself. In a pause the lock must come from a failover request, because any other lock dates from before the DBA exchanged the server.
  // The agent has to remember that request, because it is removed from the DCS once its candidate has the lock.
  const isLockForRestoredServer = settings.paused
    ? c.memory.promotion.isRequestedInPause
    : c.memory.lease.isSelfAcquired
  if (holdsLock(c)) return !isLockForRestoredServer || settings.standbyCluster !== null
  // Outside a pause the restore is not left alone while another member leads, because at its end it would open as a second primary.
  return settings.paused || !isLocked(view)
}

/** Releases the leader lock if this member holds it, and leaves the recovering server as it is. */
export async function releaseLockForManualRecovery(c: Cycle): Promise<CycleResult> {
  c.postgres.setRole('replica')
  if (!holdsLock(c)) return result('no-action', c.name)
  await deleteLock(c, c.signal, null)
  return result('paused-lock-removed-not-primary')
}

/**
 * Makes a new leader wait before its promotion while another member reports a recovery by hand. Such a server opens for writes when its recovery
 * ends, whichever member has the lock. That member's agent prevents this as soon as it sees the new leader, and then withdraws its problem
 * `manual_recovery`. The wait for that is short, because the agent may be dead, and then nothing would end the wait. If that agent is dead or hangs,
 * the restored server can open beside the new leader, unless the election has waited for it. The election does not wait if:
 * - the restore is not on the last leader, and so cannot be told from a scratch copy;
 * - the server has answered no query for `ttl`, as before it is consistent, without hot standby or with an old password;
 * - the rewind user may not execute pg_stat_file, or that agent still answered during the election;
 * - the DBA starts the restore or resumes its replay after the election, or overrules the wait, or the winner runs Patroni.
 */
export async function awaitRestoresEnded(c: Cycle): Promise<void> {
  const member = otherMemberInRecovery(c.name, c.view)
  // In a pause the other member's agent leaves the recovery alone, and the DBA has asked for this promotion.
  if (member === undefined || c.settings.paused) return
  c.log.warning(`The promotion waits until ${member} has ended its recovery by hand, which could open a second primary`)
  const limitMs = cappedCycleWaitMs(c, c.settings.retryTimeoutMs)
  await awaitInDcs(c, { limitMs, events: ['members'] }, c.signal, async () => {
    const read = await withDcsBudget(c, (budget) => c.dcs.load(budget))
    return read.kind !== 'done' || otherMemberInRecovery(c.name, read.value) === undefined
  })
}

const otherMemberInRecovery = (self: string, { members }: ClusterView): string | undefined =>
  members.find(({ name, data }) => name !== self && data.problems.some(({ code }) => code === 'manual_recovery'))?.name
