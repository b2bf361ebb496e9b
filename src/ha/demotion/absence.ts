/**
 * Before a synchronous standby stops, it waits for the leader to take it out of the `sync` key, because commits would stall while it is away. It asks
 * for that with the tag `nosync`, which its member key has for as long as the agent is stopping or restarting the server (`isStandbyBeingStopped`). The stop may
 * be delayed, but it is never refused.
 */
import { isVoter } from '../../cluster/keys/sync-state.ts'
import { type ClusterView, lockOwner } from '../../cluster/keys/view.ts'
import { isStandbyBeingStopped, type OwnMember, publishMember } from '../member-key.ts'
import { loadView, type StoreReader } from '../view-loading.ts'
import { awaitInDcs } from '../waiting.ts'
import type { Ha } from '../world.ts'

export type AbsenceScope = OwnMember & StoreReader & Pick<Ha, 'lifecycle'>

export async function awaitSyncStandbyRelease(ha: AbsenceScope, signal: AbortSignal): Promise<void> {
  if (!isStandbyBeingStopped(ha)) return
  const { memory, name, log } = ha
  const leader = memory.store.view && lockOwner(memory.store.view)
  // In a pause a primary goes on without the lock, so a lost lock does not mean that the leader is deposed.
  const isLeaderDeposed = (view: ClusterView): boolean => lockOwner(view) !== leader && !memory.settings.paused
  // The wait lasts two cycles, because the leader's current cycle may have missed the tag `nosync`.
  const limitMs = (await publishMember(ha, signal)) === 'done' ? 2 * memory.settings.loopWaitMs : 0
  await awaitInDcs(ha, { limitMs, events: ['sync', 'leader'] }, signal, async () => {
    const view = await loadView(ha, signal)
    if (!view || !isVoter(view.sync, name) || isLeaderDeposed(view)) return true
    log.info('This standby stops when the leader has taken it out of the sync key')
    return false
  })
  const { view } = memory.store
  if (signal.aborted || (view && !isVoter(view.sync, name))) return
  // The standby disconnects from a deposed leader, because no cycle changes its upstream meanwhile. A commit that it confirmed to that leader
  // would be missing on the next primary.
  if (view && isLeaderDeposed(view))
    await ha.lifecycle.follow({ upstream: null, role: 'replica', timeoutMs: null, reload: true }, signal)
  else log.warning('This standby may still be synchronous, so commits can wait while it is away')
}
