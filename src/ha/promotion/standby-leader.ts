/**
 * The duty of a standby leader: the member that has the lock of a standby cluster. It streams from a primary in another cluster (the remote primary),
 * and the other members stream from it.
 */
import { isStarting } from '../../cluster/instance.ts'
import { withBudget } from '../../ports/clock.ts'
import { isUnrepaired } from '../data/comparison-plan.ts'
import { SOURCE_ANSWER_MS } from '../data/examine.ts'
import { observeServer } from '../local-server.ts'
import { type CycleResult, result } from '../messages.ts'
import { type Follower, follow } from '../recovery/follow.ts'
import type { Facts } from '../situation/situation.ts'
import { deleteStandbySyncKey } from '../sync/step.ts'
import { chooseUpstream, remoteMember } from '../upstream.ts'
import { reloadView } from '../view-loading.ts'
import { cappedCycleWaitMs } from '../waiting.ts'
import { type Cycle, holdsLock } from '../world.ts'

/** The leader of a standby cluster is never promoted, because the remote primary takes the writes. */
export async function followRemotePrimary(
  c: Follower & Pick<Cycle, 'callbacks'>,
  { lock }: Facts,
): Promise<CycleResult> {
  const wasStandbyLeader = c.postgres.role === 'standby_leader'
  // A `sync` key from the time as a primary cluster no longer says which members have all commits, so it is deleted.
  if (wasStandbyLeader) await deleteStandbySyncKey(c)
  const isBehind = await remoteIsOnNewerTimeline(c)
  await reloadView(c)
  const lockKeptResult = wasStandbyLeader
    ? result('standby-leader-with-lock', c.name)
    : result('standby-leader-had-lock')
  const outcome = await follow(c, lock === 'won' ? result('standby-leader-by-acquiring') : lockKeptResult, isBehind)
  // A member that already streamed from the remote primary needs neither a reload nor a start, so nothing else would run the callback for its
  // new role.
  const alreadyFollowsRemote = !c.actions.running && holdsLock(c) && chooseUpstream(c)?.kind === 'remote'
  if (alreadyFollowsRemote && c.postgres.role !== 'standby_leader') {
    c.postgres.setRole('standby_leader')
    c.callbacks.fire('on_role_change', 'standby_leader')
  }
  return outcome
}

/**
 * The other members see in the DCS when their leader is on a newer timeline, and compare histories until they are on it too. The DCS knows
 * nothing about the remote primary, so the standby leader asks that server for as long as no WAL arrives from it: the new remote timeline
 * may have forked before the end of the local WAL. An older remote timeline is never a reason to go back, because the server at that
 * address may have been restored, or may be a lost primary that has returned.
 */
async function remoteIsOnNewerTimeline(c: Follower): Promise<boolean> {
  const { settings, memory, postgres, recovery } = c
  const remote = remoteMember(c)
  if (!remote || !settings.standbyCluster?.host || settings.paused || isStarting(postgres.state)) return false
  // The remote primary is not asked again while an earlier comparison awaits its answer, or a known divergence awaits its repair.
  if (memory.divergence.isComparisonPending || isUnrepaired(memory.divergence)) return false
  const seen = await observeServer(c)
  if (!seen?.inRecovery || seen.walReceiver?.status === 'streaming') return false
  const local = await recovery.localPosition(c.signal)
  if (!local) return false
  const source = await withBudget(c.clock, cappedCycleWaitMs(c, SOURCE_ANSWER_MS), c.signal, (budget) =>
    recovery.rewindSource(remote, budget.signal),
  )
  return source.kind === 'primary' && source.timeline > local.timeline
}
