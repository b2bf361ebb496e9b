// The Raft leader's side of log replication. One event sends a follower at most one append, so a long backlog flows at the pace of its answers.
import { FollowerFeed } from './feed.ts'
import { memberIds, reachedByMajority } from './membership.ts'
import { confirmReads } from './reads.ts'
import { becomeFollower, isVoter, type State, send } from './state.ts'
import type { EntryBody, Message, NodeId } from './types.ts'

/**
 * Appends an entry and sends it to all members, including one that the entry itself adds. The leader's own copy counts towards the commit only once
 * it is synced.
 */
export function appendAndReplicate(state: State, body: EntryBody): number {
  const { log, options, followers } = state
  const index = log.lastIndex + 1
  log.append({ index, term: state.hardState.term, body })
  const others = memberIds(log.membership).filter((id) => id !== options.id)
  state.followers = new Map(others.map((id) => [id, followers.get(id) ?? new FollowerFeed(log, options, index - 1)]))
  for (const id of others) sendNextAppend(state, id, false)
  return index
}

/** Sends a follower the entries or the snapshot that are due. With `evenEmpty`, an append without entries is sent too. */
function sendNextAppend(state: State, to: NodeId, evenEmpty: boolean): void {
  const body = state.followers.get(to)?.nextMessage(evenEmpty)
  if (body) send(state, to, body)
}

export function onAccepted(state: State, feed: FollowerFeed, { from, body }: Message<'append-accepted'>): void {
  // An acknowledgement beyond the leader's log is ignored: that follower has committed entries which the group has lost.
  if (body.index > state.log.lastIndex) return
  feed.acknowledge(body.index)
  if (!advanceCommit(state)) sendNextAppend(state, from, false)
  if (state.transferTo === from && feed.match === state.log.lastIndex) send(state, from, { kind: 'campaign-now' })
}

export function onRejected(state: State, feed: FollowerFeed, { from, body }: Message<'append-rejected'>): void {
  if (feed.goBack(body)) sendNextAppend(state, from, true)
}

export function onHeartbeatAnswer(state: State, feed: FollowerFeed, { from, body }: Message<'heartbeat-answer'>): void {
  feed.round = Math.max(feed.round, body.round)
  sendNextAppend(state, from, feed.match < state.log.lastIndex)
  confirmReads(state)
}

/**
 * Commits the highest entry that a majority of the voters has on disk, if that entry is of this term.
 * @returns whether the commit index advanced, in which case the followers have been told
 */
export function advanceCommit(state: State): boolean {
  const { log, options, followers, hardState } = state
  const { voters } = log.membership
  const reached = reachedByMajority(voters, (id) => (id === options.id ? log.saved : (followers.get(id)?.match ?? 0)))
  if (reached <= log.committed || log.term(reached) !== hardState.term) return false
  log.committed = reached
  for (const id of followers.keys()) sendNextAppend(state, id, true)
  confirmReads(state)
  // The leader's own removal is now committed, so it steps down.
  if (log.membershipIndex <= reached && !isVoter(state)) becomeFollower(state)
  return true
}
