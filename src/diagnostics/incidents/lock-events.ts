/* Recognizes the journal events that tell of the leader lock and of who leads. Several steps can mean the same. */
import { isStep, type JournalEvent, textOf } from './events.ts'

export function isLockAcquisition(event: JournalEvent): boolean {
  return (
    (isStep(event, 'asked', 'acquire lock') || isStep(event, 'asked', 'take lock')) && event.detail.answer === 'done'
  )
}

export function isLockLoss(event: JournalEvent): boolean {
  return isStep(event, 'saw', 'leader') && event.detail.to === null
}

/** Returns the member that lost the leader key, if the event reports such a loss. */
export function loserOf(event: JournalEvent): string | null {
  return isStep(event, 'saw', 'leader') && event.detail.to === null ? textOf(event.detail.from) : null
}

/**
 * Returns the member that had the leader key last, if the event reports that it no longer has it. An agent journals `last leader` when it may have
 * missed a change of leader, as after its own start.
 */
export function lastLeaderIn(event: JournalEvent): string | null {
  return isStep(event, 'saw', 'last leader') && event.detail.hasKey !== true
    ? textOf(event.detail.member)
    : loserOf(event)
}

/** Whether the DCS gave no usable answer to a read or to a renewal of the leader lock. */
export function isStoreSilent(event: JournalEvent): boolean {
  return (
    isStep(event, 'saw', 'store unreachable') ||
    (isStep(event, 'asked', 'renew lock') && event.detail.answer === 'unknown')
  )
}

/** Whether the member released the lock, either in a cycle or while its agent shut down. */
export function isRelease(event: JournalEvent): boolean {
  if (isStep(event, 'did', 'stop PostgreSQL for shutdown')) return event.detail.releasedEarly === true
  return isStep(event, 'did', 'delete leader key') && event.detail.outcome === 'done'
}

export function isLossAfterShutdown(event: JournalEvent): boolean {
  return isStep(event, 'saw', 'leader') && event.detail.wasShutDown === true
}

/** Whether the event is the end of a successful promotion. */
export function isPromotion(event: JournalEvent): boolean {
  return isStep(event, 'did', 'promote') && event.detail.outcome === 'promoted'
}

export function isLeading({ kind, what }: JournalEvent): boolean {
  return kind === 'result' && ['leader-with-lock', 'standby-leader-with-lock'].includes(what)
}
