/**
 * The duties of a member that gets no answer from the DCS.
 *
 * Invariant: outside a pause, a primary takes writes only while no other member can get the lock. That is so while its lease runs, and while every
 * other member has given its failsafe consent, which is a pledge not to take the lock. Without either, it stops before the lease ends.
 */
import { maxLsn } from '../../cluster/wal/lsn.ts'
import { stepDown } from '../demotion/step-down.ts'
import { allMembersConsent, forgetFailsafe, isFailsafeActive } from '../lease/failsafe.ts'
import { learnTimeline, observeServer } from '../local-server.ts'
import { renewWithinLease } from '../lock/remaining-lease.ts'
import { journalProblemChanges } from '../member-key.ts'
import { type CycleResult, result } from '../messages.ts'
import { testDiskDuringOutage } from '../progress/watch.ts'
import { syncSlotsWithoutStore } from '../retention/slots.ts'
import type { Cycle } from '../world.ts'
import { endStalledPrimary } from './stalled-primary.ts'

/** Reports that the DCS does not answer. The rest of this cycle asks nothing more of the DCS. */
export function reportOutage(
  c: Parameters<typeof testDiskDuringOutage>[0] & Pick<Cycle, 'storeFailed' | 'log' | 'journal' | 'problems'>,
): CycleResult {
  c.storeFailed = true
  // A request that was cancelled because the agent ends says nothing about the DCS.
  if (!c.signal.aborted) {
    c.log.error('Error communicating with DCS')
    // The problems are normally journaled with the member key, which is not written now. One of them may be the cause, such as a full
    // disk under the Raft log.
    journalProblemChanges(c)
    // A hung disk under the Raft log looks like a lost DCS, so a test write runs beside the cycle.
    void testDiskDuringOutage(c)
  }
  return result('store-inaccessible')
}

/**
 * The cycle of a member that only waits for the DCS. A standby keeps its timeline up to date, because members that still reach the DCS may hold an
 * election, in which its vote counts only with its timeline. In failsafe mode the replication slots are advanced too, so that no WAL piles up behind
 * them.
 */
export async function awaitDcs(c: Cycle): Promise<CycleResult> {
  if (!c.settings.paused && !c.signal.aborted) {
    const seen = await observeServer(c)
    if (seen?.inRecovery) await learnTimeline(c, seen, c.signal)
    await syncSlotsWithoutStore(c)
  }
  return result('store-inaccessible')
}

/**
 * In failsafe mode a primary can lead without the DCS for ever, even if it has stalled. So it checks for a stall here too, with the last view that
 * had a leader (`lastLeaderView`). The result is `null` if the primary goes on. It cannot release the lock: the others elect a leader when their consent
 * has expired.
 */
export async function endStallWithoutDcs(c: Cycle): Promise<CycleResult | null> {
  const { store, progress, position } = c.memory
  const last = store.lastLeaderView
  if (!c.settings.failsafeMode || last === null || progress.stalls.length === 0) return null
  // The position in the DCS is as old as the outage, and would hide how far the standbys lag.
  const status = { ...last.status, lastLsn: maxLsn(last.status.lastLsn, position.lsn) }
  const ended = await endStalledPrimary({ ...c, view: { ...last, status } })
  if (ended) forgetFailsafe(c)
  return ended
}

/** In failsafe mode, asks all other members for their consent. The result is `null` unless this primary has it and may go on. */
export async function leadByConsent(c: Cycle): Promise<CycleResult | null> {
  if (!c.settings.failsafeMode || !(await allMembersConsent(c))) return null
  await syncSlotsWithoutStore(c)
  return result('failsafe-primary')
}

/**
 * Keeps retrying the DCS while the lease runs, instead of demoting at once. This is only for a running primary without a long action. It is not for a
 * lease that rests on failsafe consent, because such a lease ends with that consent. The result is `null` if the lock was not renewed.
 */
export async function leadWithinLease(c: Cycle): Promise<CycleResult | null> {
  const { postgres, actions } = c
  if (isFailsafeActive(c) || postgres.role !== 'primary' || postgres.state !== 'running' || actions.running) return null
  // Fast failover suspends a primary that is cut off, and this cycle has then waited in vain for the server's answer.
  const hasLostTime = c.settings.peerLeaseMs !== null && (await observeServer(c)) === null
  // An agent that is exiting needs no demotion, because its shutdown stops the server cleanly.
  if (!(await renewWithinLease(c, hasLostTime))) return c.signal.aborted ? result('store-inaccessible') : null
  c.log.info('The DCS answers again: renewed the leader lock')
  return result('leader-with-lock', c.name)
}

/** Demotes a primary that could neither renew its lease nor get failsafe consent. */
export async function endWritesWithoutDcs(c: Cycle): Promise<CycleResult> {
  forgetFailsafe(c)
  await stepDown(c, 'DCS unreachable')
  return result('demoted-store-inaccessible')
}
