/** The duties of the member that has the lock, apart from the promotion. */

import { pendingRequest } from '../cluster/keys/failover-request.ts'
import { stepDown } from './demotion/step-down.ts'
import { endStalledPrimary } from './failures/stalled-primary.ts'
import { waitOrFailOver } from './failures/starting.ts'
import { armFence } from './lease/lease.ts'
import { deleteLock } from './lock/lock.ts'
import { type CycleResult, result } from './messages.ts'
import { unlessDiskHangs } from './progress/disk-wait.ts'
import { checkpointAfterPromotion } from './promotion/first-checkpoint.ts'
import { finishSlowPromotion, giveUpIfNeverPromoted, watchPromotionRequest } from './promotion/passing-on.ts'
import { handleRequestAsLeader, manualFailover } from './requests/failover-request.ts'
import { rememberPrimaryRecord } from './retention/archive-need.ts'
import type { Facts } from './situation/situation.ts'
import type { Survey } from './situation/survey.ts'
import { publishHistory } from './status.ts'
import type { SyncScope } from './sync/key.ts'
import { syncStep } from './sync/step.ts'
import type { Cycle } from './world.ts'

/**
 * A leader passes the lock on when its server is of no use to clients, or on request. A manual failover goes first, because it names the successor.
 * Nothing is passed on in the cycle that has won the lock. In this file, a result of `null` means that the cycle goes on.
 */
export async function handOverIfDue(c: Cycle, { lock }: Facts): Promise<CycleResult | null> {
  if (lock === 'won') return null
  const unfit = manualFailover(c) ? null : ((await endStalledPrimary(c)) ?? (await giveUpIfNeverPromoted(c)))
  return unfit ?? handleRequestAsLeader(c)
}

/**
 * Arms the fence (the watchdog and the lease guard), or steps down. Without it this server would go on taking writes beside its successor if the
 * agent hung.
 */
export async function armFenceOrStepDown(c: Cycle): Promise<CycleResult | null> {
  if (await armFence(c)) return null
  await stepDown(c, 'fence cannot be activated')
  return result('demote-fence')
}

/** The routine cycle of a running primary: it finishes what remains of a promotion, and maintains synchronous replication and the `history` key. */
export async function serveAsPrimary(
  c: SyncScope &
    Pick<Cycle, 'alarm' | 'slots' | 'dataDirectory' | 'coordinator' | 'probes' | 'actions' | 'wake' | 'problems'>,
  { lock }: Facts,
): Promise<CycleResult> {
  rememberPrimaryRecord(c, true)
  c.postgres.setRole('primary')
  finishSlowPromotion(c)
  // With Citus, the coordinator has to learn which server is this group's primary.
  c.coordinator.announcePrimary()
  await checkpointAfterPromotion(c)
  // These steps may hang on the disk. They then become the long action, and there is no result.
  const ended = await unlessDiskHangs(c, async (signal) => {
    const step = { ...c, signal }
    await syncStep(step)
    await publishHistory(step)
    return step.view
  })
  if (!ended) return result('waiting-for-disk')
  c.view = ended.value
  return lock === 'won' ? result('acquired-lock') : result('leader-with-lock', c.name)
}

/** Checks on a long action of the leader. The cycle renews the lock for as long as the action takes, so one that hangs would block every failover. */
export async function watchLongAction(c: Cycle, { action }: Survey): Promise<CycleResult> {
  // An in-place upgrade handles a failure of its primary itself, so it is not interrupted.
  if (!action || action.kind === 'upgrade') return result('kept-lock-during-action', action?.text ?? '')
  // If `pre_promote` or the request to promote hangs, the lock may be passed to another member.
  const passed = action.kind === 'promote' ? await watchPromotionRequest(c) : null
  return passed ?? (await endStalledPrimary(c)) ?? waitOrFailOver(c, { action })
}

/**
 * In a pause, releases the lock of a member whose server is no primary. It keeps the lock if a request names it as the candidate, because its
 * promotion is then under way.
 */
export async function releaseLockInPause(c: Cycle): Promise<CycleResult> {
  if (pendingRequest(c.view.failover)?.candidate === c.name) return result('waiting-to-become-primary')
  await deleteLock(c, c.signal, null)
  return result('paused-lock-removed-not-primary')
}
