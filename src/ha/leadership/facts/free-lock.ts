/**
 * An election can last several cycles, and its waits must not begin anew in each. This file keeps what a member remembers while the leader lock is
 * free: when each wait began, which old primary may still run (the suspect), and how the lock was won. state/free-lock.ts describes the fields.
 */
import { waitLimitMs } from '../../../cluster/reports/waits.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../../../cluster/time.ts'
import type { PeerAddress, PeerStatus } from '../../../ports/peers.ts'
import type { Memory } from '../../memory.ts'
import type { FreeLock, Suspect, Win } from '../../state/free-lock.ts'
import type { Cycle } from '../../world.ts'
import { primaryAmong } from './facts.ts'

const NO_WAITS = { since: null, gaveWayAt: null, startSeenAt: null, aheadSeenAt: null, outdatedSeenAt: null } as const
const NO_ELECTION = { ...NO_WAITS, suspect: null, catchUpFrom: null } as const

export const NO_FREE_LOCK: FreeLock = {
  ...NO_ELECTION,
  returnedAt: LONG_AGO,
  request: null,
  win: null,
  raced: [],
  isOldPrimaryStopped: false,
  promisesAskedAt: null,
  primarySeen: null,
  promotionFailedAt: null,
  fenceFailedAt: null,
}

type FreeLockMemory = Pick<Memory, 'freeLock'>

export function updateFreeLock(memory: FreeLockMemory, changes: Partial<FreeLock>): void {
  memory.freeLock = { ...memory.freeLock, ...changes }
}

/** Call this when a member has the lock, because what was recorded during the election is then outdated. */
export function forgetFreeLock(memory: FreeLockMemory): void {
  updateFreeLock(memory, NO_ELECTION)
}

/** Restarts the waits of an election after a long gap in the reads of the DCS, in which another member may have won and lost the lock unseen. */
export function restartRaceWaits(memory: FreeLockMemory, returnedAt: Instant): void {
  updateFreeLock(memory, { ...NO_WAITS, returnedAt })
}

/** @returns since when the lock has been free */
export function recordLockFreeSince(memory: FreeLockMemory, now: Instant): Instant {
  const since = memory.freeLock.since ?? now
  updateFreeLock(memory, { since })
  return since
}

/** Restarts the wait for a silent old primary when a pause ends, because its silence may have been the DBA's maintenance. */
export function restartSuspectWait(memory: FreeLockMemory, now: Instant): void {
  const { suspect } = memory.freeLock
  if (suspect) updateFreeLock(memory, { suspect: { ...suspect, heardAt: now } })
}

/**
 * Records how this member has won the lock: by a request that skips the comparison of WAL (`order`), or by the usual rules (`votes`). `raced` lists
 * the other members that took part in the election.
 */
export function noteWin(memory: FreeLockMemory, win: Win, raced: readonly PeerAddress[]): void {
  updateFreeLock(memory, { win, raced, isOldPrimaryStopped: false, promisesAskedAt: null })
}

/**
 * Records what the other members' answers show in this cycle of an election. Each wait counts from when its cause was first seen, so that polling
 * cannot extend it. A DCS that was found outdated stays so for this election, even if the member that showed it no longer answers.
 */
export function recordElectionWaits(
  memory: FreeLockMemory,
  answers: readonly PeerStatus[],
  found: { readonly isStandbyAhead: boolean; readonly isDcsOutdated: boolean },
  now: Instant,
): Pick<FreeLock, 'primarySeen' | 'startSeenAt' | 'aheadSeenAt' | 'outdatedSeenAt'> {
  const before = memory.freeLock
  const alive = primaryAmong(answers)
  const isStartSeen = answers.some((peer) => peer.kind === 'unreachable' && peer.aboutToStartFrom !== undefined)
  const seen = {
    primarySeen: alive ? { name: alive.name, at: now } : before.primarySeen,
    startSeenAt: isStartSeen ? (before.startSeenAt ?? now) : null,
    aheadSeenAt: found.isStandbyAhead ? (before.aheadSeenAt ?? now) : null,
    outdatedSeenAt: before.outdatedSeenAt ?? (found.isDcsOutdated ? now : null),
  }
  updateFreeLock(memory, seen)
  return seen
}

/** Records that this member has released the lock because its promotion or its fence has failed. */
export function recordLockGivenUp(memory: FreeLockMemory, failed: 'promotion' | 'fence', now: Instant): void {
  updateFreeLock(memory, failed === 'promotion' ? { promotionFailedAt: now } : { fenceFailedAt: now })
}

/**
 * The primary that still takes writes while the lock is free, which a standby goes on following. Otherwise the commits that it acknowledges
 * until its lease ends would be on no other server, and with synchronous replication no client could write.
 * @returns `null`: there is no such primary, or it has been silent for `ttl`. A standby must not confirm its commits any more when
 * the next leader is elected.
 */
export function livingPrimary(c: Pick<Cycle, 'memory' | 'settings' | 'clock'>): Suspect | null {
  return c.settings.paused ? null : seenPrimary(c)
}

/**
 * Like `livingPrimary`, but it also returns the primary in a pause. `livingPrimary` does not, because the DBA then decides which server a standby
 * follows.
 */
export function seenPrimary({ memory, settings, clock }: Pick<Cycle, 'memory' | 'settings' | 'clock'>): Suspect | null {
  const { suspect } = memory.freeLock
  // The suspect counts if it has shown that it is a primary since the lock became free, or has just sent WAL to this standby.
  if (!(suspect?.isPrimary || suspect?.hasSentWal)) return null
  const isOver = elapsedMs(suspect.heardAt, clock.now()) >= waitLimitMs('old lease', settings)
  return isOver ? null : suspect
}
