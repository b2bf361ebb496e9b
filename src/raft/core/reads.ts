/*
 * Linearizable reads without a write. A read is given an index that covers every commit before it. The leader answers once that
 * index is committed and a majority has shown, since the read began, that it is still in this term. So there was no later leader.
 *
 * A member shows that by answering a heartbeat that was sent after the read. The member that asks shows it by the term of its request, so in a
 * group of three a follower's read needs no heartbeat, and takes one round trip.
 */
import { broadcastHeartbeat } from './heartbeat.ts'
import { majority, reachedByMajority } from './membership.ts'
import { answerRead, type State, send } from './state.ts'
import type { NodeId } from './types.ts'

export function startRead(state: State, read: number): void {
  const { id } = state.options
  if (state.role === 'leader') startReadAsLeader(state, id, read)
  else if (state.leader === null) answerRead(state, id, read, null)
  else send(state, state.leader, { kind: 'read-index', read })
}

/** @param from must have asked in this leader's term */
export function startReadAsLeader(state: State, from: NodeId, read: number): void {
  // A new leader does not know how much its predecessors committed, but all of it precedes its own first entry.
  const index = Math.max(state.log.committed, state.firstOwnIndex)
  if (index <= state.log.committed && isMajorityWith(state, from)) return answerRead(state, from, read, index)
  broadcastHeartbeat(state)
  state.pendingReads.push({ read, from, index, round: state.round })
  confirmReads(state)
}

/** Whether the leader and the member `other` are a majority of the voters by themselves. */
function isMajorityWith({ log, options }: State, other: NodeId): boolean {
  const { voters } = log.membership
  return voters.filter((id) => id === options.id || id === other).length >= majority(voters.length)
}

/** Answers the reads that are confirmed. Heartbeat rounds and indexes never decrease along the queue, so reads become due in order. */
export function confirmReads(state: State): void {
  const { log, options, followers, pendingReads } = state
  const confirmed = reachedByMajority(log.membership.voters, (id) =>
    id === options.id ? state.round : (followers.get(id)?.round ?? 0),
  )
  const due = pendingReads.findLastIndex(({ round, index }) => round <= confirmed && index <= log.committed) + 1
  for (const { from, read, index } of pendingReads.splice(0, due)) answerRead(state, from, read, index)
}
