import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { PeerAddress, PeerStatus } from '../../ports/peers.ts'
import type { Memory } from '../memory.ts'
import type { FreeLock, Suspect, Win } from '../state/free-lock.ts'
import type { Cycle } from '../world.ts'

const NO_WAITS = { since: null, startSeenAt: null, aheadSeenAt: null, outdatedSeenAt: null } as const
const NOBODY_LEADS = { ...NO_WAITS, suspect: null, catchUpFrom: null } as const

export const NO_FREE_LOCK: FreeLock = {
  ...NOBODY_LEADS,
  win: null,
  raced: [],
  isOldPrimaryEnded: false,
  promisesAskedAt: null,
  primarySeen: null,
  promotionFailedAt: null,
  fenceFailedAt: null,
}

type Known = Pick<Memory, 'freeLock'>

function change(memory: Known, changes: Partial<FreeLock>): void {
  memory.freeLock = { ...memory.freeLock, ...changes }
}

/** Somebody has the lock: what was noted while nobody had it is of the past. */
export function forgetFreeLock(memory: Known): void {
  change(memory, NOBODY_LEADS)
}

/** A whole term may have passed unseen, so the waits of a race begin again. */
export function restartRaceWaits(memory: Known): void {
  change(memory, NO_WAITS)
}

/** @returns since when the lock has been free */
export function noteFreeLock(memory: Known, now: Instant): Instant {
  const since = memory.freeLock.since ?? now
  change(memory, { since })
  return since
}

export function noteSuspect(memory: Known, suspect: Suspect | null): void {
  change(memory, { suspect })
}

export function noteCatchUp(memory: Known, catchUpFrom: string | null): void {
  change(memory, { catchUpFrom })
}

export function noteStandbyAhead(memory: Known, isAhead: boolean, now: Instant): void {
  change(memory, { aheadSeenAt: isAhead ? (memory.freeLock.aheadSeenAt ?? now) : null })
}

export function noteOutdatedDcs(memory: Known, now: Instant): void {
  change(memory, { outdatedSeenAt: memory.freeLock.outdatedSeenAt ?? now })
}

export function noteWin(memory: Known, win: Win, raced: readonly PeerAddress[]): void {
  change(memory, { win, raced, isOldPrimaryEnded: false, promisesAskedAt: null })
}

export function noteOldPrimaryEnded(memory: Known): void {
  change(memory, { isOldPrimaryEnded: true })
}

/** @returns when the wait began */
export function beginPromiseWait(memory: Known, now: Instant): Instant {
  const promisesAskedAt = memory.freeLock.promisesAskedAt ?? now
  change(memory, { promisesAskedAt })
  return promisesAskedAt
}

export function endPromiseWait(memory: Known): void {
  change(memory, { promisesAskedAt: null })
}

/** What the others have answered in a race. */
export function noteRaceAnswers(memory: Known, answers: readonly PeerStatus[], now: Instant): void {
  const alive = answers.find((peer) => peer.kind === 'reachable' && !peer.inRecovery)
  if (alive) change(memory, { primarySeen: { name: alive.name, at: now } })
  const isStartSeen = answers.some((peer) => peer.kind === 'unreachable' && peer.startsFrom !== undefined)
  change(memory, { startSeenAt: isStartSeen ? (memory.freeLock.startSeenAt ?? now) : null })
}

export function noteGivenBack(memory: Known, failed: 'promotion' | 'fence', now: Instant): void {
  change(memory, failed === 'promotion' ? { promotionFailedAt: now } : { fenceFailedAt: now })
}

/**
 * The server that a standby goes on following while nobody has the lock: a primary that still takes writes. What it acknowledges
 * until its lease ends would be on no other server; with synchronous replication nobody could write. `null`: there is none, or its
 * time is over, and whoever takes the lock must not find that others still confirm commits of another.
 */
export function livingPrimary({
  memory,
  settings,
  clock,
}: Pick<Cycle, 'memory' | 'settings' | 'clock'>): Suspect | null {
  const { suspect } = memory.freeLock
  if (settings.paused || !suspect?.isPrimary) return null
  const from = suspect.sign === 'lease-may-run' ? suspect.since : suspect.heardAt
  const isOver = elapsedMs(from, clock.now()) >= settings.ttlMs
  return isOver ? null : suspect
}
