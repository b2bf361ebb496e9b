/**
 * Commits stall while a synchronous standby is away. A member's key has `nosync` whenever `isLeaving` holds, so there is nothing to
 * set or to take back. The stop only waits for the leader to act on that tag; it is delayed, and never refused.
 */
import { isVoter } from '../../cluster/keys/sync-state.ts'
import { type ClusterView, lockOwner } from '../../cluster/keys/view.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { isLeaving, type OwnMember, publishMember } from '../member-key.ts'
import { loadView, type StoreReader } from '../view-loading.ts'
import { deadlineEvent } from '../waiting.ts'
import type { Ha } from '../world.ts'

export type AbsenceScope = OwnMember & StoreReader & Pick<Ha, 'lifecycle'>

/** How often the DCS is read even if no event came. */
const LOOK_AGAIN_MS = 2000

interface AbsenceFacts {
  readonly name: string
  /** The leader whose commits this standby confirms. */
  readonly leader: string | null
  /** `null`: the DCS has failed. */
  readonly view: ClusterView | null
  readonly isPaused: boolean
  readonly cyclesWaited: number
}

function judgeAbsence({
  name,
  leader,
  view,
  isPaused,
  cyclesWaited,
}: AbsenceFacts): 'go' | 'detach' | 'wait' | 'give up' {
  if (view && !isVoter(view.sync, name)) return 'go'
  // No cycle changes the upstream meanwhile, and a commit confirmed to a deposed leader would be missing on the next primary.
  // In a pause a primary goes on without the lock.
  if (view && lockOwner(view) !== leader && !isPaused) return 'detach'
  // The leader's current cycle may have missed the tag, and its next one has seen it.
  return view && cyclesWaited < 2 ? 'wait' : 'give up'
}

export async function awaitRelease(ha: AbsenceScope, signal: AbortSignal): Promise<void> {
  if (!isLeaving(ha)) return
  const { memory, name, clock, log } = ha
  const leader = memory.store.view && lockOwner(memory.store.view)
  const isAnnounced = (await publishMember(ha, signal)) === 'done'
  for (const since = clock.now(); !signal.aborted; await deadlineEvent(ha, LOOK_AGAIN_MS, signal, ['sync'])) {
    const view = isAnnounced ? await loadView(ha, signal) : null
    const cyclesWaited = elapsedMs(since, clock.now()) / memory.settings.loopWaitMs
    const step = judgeAbsence({ name, leader, view, isPaused: memory.settings.paused, cyclesWaited })
    if (step === 'give up') log.warning('This standby may still be synchronous, so commits can wait while it is away')
    if (step === 'detach')
      await ha.lifecycle.follow({ upstream: null, role: 'replica', timeoutMs: null, reload: true }, signal)
    if (step !== 'wait') break
    log.info('This standby stops when the leader has taken it out of the sync key')
  }
}
