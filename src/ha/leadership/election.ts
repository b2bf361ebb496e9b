/**
 * One member's run for the free leader lock. Several members may run at once: the rules (take-lock.ts) decide whether this one should, and the DCS
 * lets only one create the key. The facts can change while that request is on its way. So the winner checks again that it has not promised a primary
 * in failsafe mode not to lead, and it has won only if its lease still runs after the next read of the DCS.
 */
import { withDistance } from '../../cluster/distance.ts'
import { pendingRequest } from '../../cluster/keys/failover-request.ts'
import { isLocked, memberNamed } from '../../cluster/keys/view.ts'
import { boundedWait } from '../../cluster/reports/waits.ts'
import { elapsedMs, LONG_AGO } from '../../cluster/time.ts'
import { hasGivenFailsafeConsent } from '../lease/failsafe.ts'
import { isLeader } from '../lease/lease.ts'
import { isPrimary, isReceiving, observeServer } from '../local-server.ts'
import { acquireLock, releaseLock } from '../lock/lock.ts'
import { type OwnMember, publishMember } from '../member-key.ts'
import { type CycleResult, result } from '../messages.ts'
import { isDiskStalled } from '../progress/watch.ts'
import type { Facts } from '../situation/situation.ts'
import { chooseUpstream } from '../upstream.ts'
import { reloadView, type StoreReader } from '../view-loading.ts'
import { awaitDcsEvent, awaitNextLeader, reportWait } from '../waiting.ts'
import { type Cycle, holdsLock } from '../world.ts'
import { recordLockFreeSince } from './facts/free-lock.ts'
import type { ElectionSources } from './gather.ts'
import { clearRequestAsWinner } from './gathering/operator-request.ts'
import { ELECTION_POLL_MS } from './rules/rule.ts'
import { judgeCandidacy } from './take-lock.ts'

type Scope = ElectionSources & OwnMember & StoreReader & Pick<Cycle, 'alarm'>

/** A member with a stalled disk waits this long for another member to take the lock. */
const STALLED_DISK_MS = 2000

/**
 * A standby that does not run for the lock gives the winner this long to take the lock. Otherwise the standby would clear `primary_conninfo` and then
 * set it again, and the new leader would wait for both reloads before its promotion.
 */
const WAIT_FOR_WINNER_MS = 250

/**
 * An election changes only the lock. What then happens to the server follows from the member's situation. The results are:
 * - `won`: this member leads.
 * - `deferred`: `primary_race_backoff` has put the election off.
 * - `stood back`: the rules keep this member from running.
 * - `beaten`: another member was faster, or this one has released the lock again.
 * - `unknown`: the DCS has not answered the request for the lock.
 * - `unconfirmed`: the DCS has granted the lock, but after the next read this member does not count as the leader.
 * - `own key`: the cycle's view was outdated, and this member has the lock already.
 */
export async function runForLock(c: Scope): Promise<Facts['lock'] | 'own key'> {
  // The other members find a leader's server through its member key, so that key must exist before the lock does.
  if (!memberNamed(c.view, c.name)) await publishMember(c, c.signal)
  if (await isInRaceBackoff(c)) return 'deferred'
  // A promotion would hang on this disk, so an equally good member goes first.
  if (c.postgres.role === 'replica' && isDiskStalled(c.memory)) await awaitNextLeader(c, STALLED_DISK_MS, c.signal)
  if (!(await judgeCandidacy(c))) {
    // A replica that would now follow no member waits briefly for the winner (`WAIT_FOR_WINNER_MS`). That includes a replica of a standby cluster,
    // which would connect to the remote primary, and take the slot that the winner needs there.
    const wouldLeaveUpstream =
      c.postgres.role === 'replica' && !c.settings.paused && chooseUpstream(c)?.kind !== 'member'
    // A member that polls is about to enter the election again, so it does not wait for a winner.
    const isPolling = c.alarm.at !== null && elapsedMs(c.clock.now(), c.alarm.at) <= ELECTION_POLL_MS
    await (wouldLeaveUpstream && !isPolling ? reloadWithWinner(c) : reloadView(c))
    return 'stood back'
  }
  const answer = await acquireLock(c)
  if (answer === 'unknown') return 'unknown'
  // While the request for the lock was on its way, this member may have promised a primary in failsafe mode that it would not lead.
  if (answer === 'done' && hasGivenFailsafeConsent(c)) {
    await releaseLock(c, c.signal)
    return 'beaten'
  }
  if (answer === 'done') await clearRequestAsWinner(c)
  await reloadView(c)
  if (answer === 'refused') return holdsLock(c) ? 'own key' : 'beaten'
  return isLeader(c) ? 'won' : 'unconfirmed'
}

/** Reads the view again. If the lock is still free, this waits a moment for the winner, and then reads once more. */
async function reloadWithWinner(c: Scope): Promise<void> {
  let isOver = false
  await awaitDcsEvent(c, withDistance(WAIT_FOR_WINNER_MS, 'dcs', c.peers), c.signal, ['leader'], async () => {
    isOver = !(await reloadView(c)) || isLocked(c.view)
    return isOver
  })
  if (!isOver) await reloadView(c)
}

/**
 * Whether to put off the election (`primary_race_backoff`), because a primary that still sends WAL may only have lost the DCS. It takes one
 * `loop_wait` to see whether WAL arrives.
 */
async function isInRaceBackoff(c: Scope): Promise<boolean> {
  const { settings, memory, clock } = c
  const isWanted = settings.primaryRaceBackoffMs > 0 && !settings.paused && !settings.standbyCluster
  // There is no backoff for a request that names its candidate, or without the WAL position of the previous cycle to compare with.
  if (!isWanted || pendingRequest(c.view.failover)?.candidate || memory.position.previousLsn === null) return false
  if (await isPrimary(c)) return false
  const now = clock.now()
  const since = recordLockFreeSince(memory, now)
  const wait = boundedWait('race backoff', since, { settings, now }, 'the primary may only have lost the DCS')
  // The election always waits for one `loop_wait`, and after that only while WAL arrives and the backoff lasts.
  const isPutOff =
    elapsedMs(since, now) < settings.loopWaitMs || (wait !== null && isReceiving(memory, await observeServer(c)))
  if (isPutOff) reportWait(c, wait)
  return isPutOff
}

/**
 * Returns the result of a cycle that leaves the server as it is. The view is outdated or the election is still to come, so it is too early to choose
 * an upstream. The last line is for a member whose renewal of the lock was refused (`lost`).
 */
export function waitForNextCycle(c: Pick<Cycle, 'name' | 'memory' | 'clock'>, { lock, role }: Facts): CycleResult {
  const leftMs = c.memory.settings.primaryRaceBackoffMs - elapsedMs(c.memory.freeLock.since ?? LONG_AGO, c.clock.now())
  if (lock === 'deferred') return result('race-backoff', c.name, Math.round(Math.max(0, leftMs) / 1000))
  if (lock === 'unconfirmed') return result('follow-race-lost')
  return result(role === 'standby' ? 'not-promoting-renewal-refused' : 'paused-keep-primary-without-renewal')
}
