/**
 * An agent that is told to exit stops PostgreSQL, and no cycle runs any more meanwhile. A leader's lock must not expire during a long shutdown
 * checkpoint, when a replica may still lack commits. Nor should it stay until `ttl` has passed. So the shutdown renews the lock itself, provided that
 * `primary_stall_timeout` limits a stop that hangs. It releases the lock once a successor has that checkpoint or the server has stopped.
 *
 * In failsafe mode the shutdown also releases the other members from their consent (failsafe-release.ts).
 */

import { isVoter } from '../../cluster/keys/sync-state.ts'
import { type ClusterView, EMPTY_VIEW, isLocked, lockOwner } from '../../cluster/keys/view.ts'
import { primaryStopLimitMs } from '../../cluster/settings/settings.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { aborted, withBudget } from '../../ports/clock.ts'
import type { ShutdownPositions } from '../../ports/postgres-data.ts'
import { endFailsafeOutage, hasGivenFailsafeConsent, openFailsafeConsents } from '../lease/failsafe.ts'
import { isLeader } from '../lease/lease.ts'
import { deleteLock, renewLock } from '../lock/lock.ts'
import { isStandbyBeingStopped, type OwnMember, publishMember } from '../member-key.ts'
import { writeLastLsn } from '../status.ts'
import { recordAgentStopping } from '../sync/memory.ts'
import { freshCycle, loadView, newCycle, type StoreReader } from '../view-loading.ts'
import { awaitDcsEvent, awaitInDcs } from '../waiting.ts'
import { type Ha, holdsLock, journalAction } from '../world.ts'
import { endLongAction } from './demotion.ts'
import { sendFailsafeRelease } from './failsafe-release.ts'
import { endOfShutdown, isAnotherServerRunning, stopStallLimitMs, successorHasCheckpoint } from './handover.ts'

type ShutdownScope = AbsenceScope & Pick<Ha, 'fence' | 'dataDirectory' | 'peers'>

/** How long the agent of a stopped leader stays up to tell the other members that its server has stopped. */
const STAY_MS = 5000
const POLL_MS = 250

/**
 * Whether this agent has to answer `GET /patroni` until `shutdown` returns. In failsafe mode a member that was just started takes a free lock
 * only when the old leader says that it has stopped, or after `ttl` (race-rules.ts). A rolling update stops the leader just after it has
 * restarted such a member. In any mode, members also wait for the answer of a leader whose member key has vanished early, as that of a
 * deleted pod does.
 */
export function successorsMayAsk(ha: Pick<Ha, 'memory' | 'clock' | 'name'>): boolean {
  return !ha.memory.settings.paused && (isOrSeemsLeader(ha) || awaitsSuccessor(ha))
}

/**
 * Whether this agent should stay up until a successor has the lock, because it has seen no other lock holder after itself. A Kubernetes drain
 * evicts its pod as soon as a switchover has released the lock. A member that has given failsafe consent to another primary does not stay,
 * because once its server has stopped, its answer no longer reports that consent.
 */
function awaitsSuccessor(ha: Pick<Ha, 'memory' | 'clock' | 'name'>): boolean {
  const { settings, store } = ha.memory
  const wasLast = store.lastLeaderView !== null && lockOwner(store.lastLeaderView) === ha.name
  return settings.failsafeMode && wasLast && !hasGivenFailsafeConsent(ha)
}

/** Whether this member's lease still runs, or the last read of the DCS named it as the lock holder. */
function isOrSeemsLeader(ha: Pick<Ha, 'memory' | 'clock' | 'name'>): boolean {
  const { view } = ha.memory.store
  return isLeader(ha) || (view !== null && lockOwner(view) === ha.name)
}

/** Shuts the agent down cleanly. The caller must have ended the HA loop. */
export async function shutdown(ha: ShutdownScope, signal: AbortSignal): Promise<void> {
  const { memory, postgres, fence, log } = ha
  await endLongAction(ha)
  if (memory.settings.paused) {
    log.info('The cluster is paused, so the agent exits and leaves PostgreSQL and the leader key as they are')
    await fence.disable()
    return
  }
  // This replica was not allowed to join the cluster, so its PostgreSQL is left as it is.
  if (memory.bootstrap.joinAborted) return
  const wasLeader = isOrSeemsLeader(ha)
  const staysForSuccessor = wasLeader ? memory.settings.failsafeMode : awaitsSuccessor(ha)
  // A synchronous standby announces its stop, and waits a while for the leader to take it out of the `sync` key, so that no commit waits for it.
  if (!wasLeader && postgres.isAlive()) recordAgentStopping(memory)
  await awaitSyncStandbyRelease(ha, signal)
  // Even if no server runs, the agent must disable the watchdog, release the lock and publish its last member key.
  await stopServer(ha, wasLeader, signal)
  if (staysForSuccessor) await waitForSuccessor(ha, signal)
}

/** The wait ends early if the DCS does not answer, or if no other member runs. */
function waitForSuccessor(ha: Pick<Ha, 'clock' | 'dcs' | 'name'>, signal: AbortSignal): Promise<void> {
  return withBudget(ha.clock, STAY_MS, signal, async (budget) => {
    while (!budget.signal.aborted && ha.clock.now() < budget.deadline) {
      const read = await ha.dcs.load(budget)
      if (read.kind !== 'done') return
      const view = read.value
      if (isLocked(view) && lockOwner(view) !== ha.name) return
      if (!isAnotherServerRunning(view, ha.name)) return
      await awaitDcsEvent(ha, POLL_MS, budget.signal, ['leader'])
    }
  })
}

/**
 * Renews the lock during the shutdown, when no cycle runs any more. A lock that expired during a long shutdown checkpoint would go to a
 * replica that may lack commits.
 */
async function renewUntil(ha: StoreReader & Pick<Ha, 'fence'>, end: AbortSignal, signal: AbortSignal): Promise<void> {
  const { clock, memory } = ha
  while (isLeader(ha) && !end.aborted) {
    const pauseMs = Math.max(POLL_MS, elapsedMs(clock.now(), memory.lease.until) / 3)
    await withBudget(clock, pauseMs, end, (pause) => aborted(pause.signal))
    const c = end.aborted ? null : await freshCycle(ha, signal)
    if (c && holdsLock(c)) await renewLock(c)
  }
}

/** Stops PostgreSQL. A leader releases its lock early if a successor has the shutdown checkpoint, and otherwise once the server has stopped. */
async function stopServer(ha: ShutdownScope, wasLeader: boolean, signal: AbortSignal): Promise<void> {
  const { memory, lifecycle, postgres, fence, log } = ha
  const view = memory.store.view ?? EMPTY_VIEW
  const { role } = postgres
  let released = false
  const renewals = new AbortController()
  let renewing = Promise.resolve()
  const endRenewals = (): Promise<void> => {
    renewals.abort()
    return renewing
  }
  // A primary in failsafe mode that has just read the free lock no longer counts as the leader, but the consents to it still hold.
  const hasFailsafeConsent = openFailsafeConsents(ha) !== null
  // This runs beside the release of the lock, so that neither a silent DCS nor a silent member delays the other.
  let failsafeRelease: Promise<void> | undefined
  // The stop repeats this for as long as it returns `false`.
  const onCheckpointWritten = async ({ checkpoint, previous }: ShutdownPositions): Promise<boolean> => {
    if (released) return true
    // The archiver may keep the postmaster running for a long time. The role `demoted` tells the other members that the server takes no more
    // writes.
    postgres.setRole('demoted')
    failsafeRelease ??= sendFailsafeRelease(ha, checkpoint, signal)
    if (!wasLeader) return true
    await endRenewals()
    if (!(await successorHasCheckpoint(newCycle(ha, view, signal), checkpoint))) {
      await writeLastLsn({ ...ha, signal }, previous)
      return false
    }
    released = true
    await deleteLock(ha, signal, previous)
    return true
  }
  const stallLimitMs = wasLeader ? stopStallLimitMs(memory.settings) : null
  const stopped = await lifecycle.stop(
    {
      mode: 'fast',
      checkpoint: false,
      limitMs: primaryStopLimitMs(memory.settings),
      untilFenced: true,
      callbackRole: role,
      stallLimitMs,
      onSafePoint: () => fence.disable(),
      beforeSignal: async () => {
        if (stallLimitMs !== null) renewing = renewUntil(ha, renewals.signal, signal)
      },
      ...(wasLeader || hasFailsafeConsent ? { onShutdownCheckpoint: onCheckpointWritten } : {}),
    },
    signal,
  )
  await endRenewals()
  postgres.setRole(role)
  journalAction(ha, 'stop PostgreSQL for shutdown', { outcome: stopped, releasedEarly: released })
  if (stopped !== 'stopped') {
    log.error(
      `PostgreSQL did not stop and may still take writes, so no leader key is released.${fence.isRunning ? ' Fencing stays active.' : ''}`,
    )
    return failsafeRelease
  }
  if ((wasLeader || hasFailsafeConsent) && !released) {
    // If killed processes still hang in I/O, the data directory is not read, and the lock is released without a shutdown position.
    const positions = postgres.hasKilledProcesses ? null : await endOfShutdown(ha, signal)
    if (positions) failsafeRelease ??= sendFailsafeRelease(ha, positions.checkpoint, signal)
    if (wasLeader) await deleteLock(ha, signal, positions?.previous ?? null)
  }
  endFailsafeOutage(ha)
  await Promise.all([publishMember(ha, signal), failsafeRelease])
}

/*
 * Before a synchronous standby stops, it waits for the leader to take it out of the `sync` key, because commits would stall while it is away. It asks
 * for that with the tag `nosync`, which its member key has for as long as the agent is stopping or restarting the server (`isStandbyBeingStopped`). The stop may
 * be delayed, but it is never refused.
 */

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
