/**
 * A Raft member sends nothing while it waits for an fsync (a sync), so the others would take it for dead if that outlasts the election timeout. The
 * rules in this file keep a group alive whose majority includes a member with such a slow disk.
 *
 * Invariants: the rules only change when things happen, and no vote or acknowledgement leaves before its sync. No rule applies to a sync that is
 * shorter than a tick. A leader stays silent during its sync, so members with faster disks replace it.
 */
import type { State } from './state.ts'
import type { Message } from './types.ts'

/** A sync that takes this many election timeouts means that the disk is hung, not slow. */
const HUNG_TIMEOUTS = 16

const hungTicks = ({ options }: State): number => HUNG_TIMEOUTS * options.electionTicks

/** Even the shortest sync can span one tick, so only a second tick proves that it is slow. */
export function isInSlowSync(state: State): boolean {
  return state.syncTicks > 1
}

function isDiskHung(state: State): boolean {
  return state.syncTicks > hungTicks(state)
}

/** A leader in a slow sync sends no heartbeats, so it must not blame its followers for their silence. */
export function isLeaderMuted(state: State): boolean {
  return state.role === 'leader' && isInSlowSync(state) && !isDiskHung(state)
}

/**
 * The ticks that a member with a slow disk adds to its election timeout, because the leader's disk may be just as slow, and a member with a
 * faster disk should campaign first.
 */
export function extraElectionTicks(state: State): number {
  if (state.role === 'pre-candidate') return 0
  const ticks = Math.max(state.syncTicks, state.lastSyncTicks)
  return ticks > 1 ? Math.min(2 * ticks, hungTicks(state)) : 0
}

/**
 * Takes the heartbeat answers from the outbox, to be sent during a slow sync. They promise nothing about the disk, and keep the leader in office.
 */
export function takeHeartbeatAnswers(state: State): Message[] {
  if (!isInSlowSync(state) || isDiskHung(state)) return []
  const mayLeave = ({ body, term }: Message): boolean =>
    body.kind === 'heartbeat-answer' && term === state.savedHardState.term
  const answers = state.outbox.filter(mayLeave)
  state.outbox = state.outbox.filter((message) => !mayLeave(message))
  return answers
}
