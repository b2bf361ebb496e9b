// The state of one member in the Raft algorithm, and the basic transitions that elections, replication and reads share. Time is counted in ticks.

import type { Deadlines, Duty } from './deadlines.ts'
import type { FollowerFeed } from './feed.ts'
import { RaftLog } from './log.ts'
import { majority } from './membership.ts'
import type { Body, HardState, Membership, Message, NodeId, RaftOptions, ReadState, Restored, Role } from './types.ts'

/** A read that waits until a majority has confirmed that this member was the leader when the read arrived. */
export interface PendingRead {
  readonly read: number
  /** The member that asked, which may be this one. */
  readonly from: NodeId
  readonly index: number
  /** Answers to this heartbeat round or a later one confirm the read. */
  readonly round: number
}

/** A vote or pre-vote that this member has asked the voters for, with the first answer of each. */
export interface Ballot {
  readonly kind: 'pre-vote' | 'vote'
  readonly answers: Map<NodeId, boolean>
  readonly onWon: () => void
}

/** Everything that one member knows. Only the functions in this folder change it. */
export interface State {
  readonly options: RaftOptions
  readonly log: RaftLog
  /** The current term and the vote in it, which must survive a restart. */
  hardState: HardState
  /** The hard state as it is on the disk. */
  savedHardState: HardState
  role: Role
  leader: NodeId | null
  /** Ticks since this member started. */
  now: number
  /** The tick at which each timed duty, such as a campaign, is due. */
  deadlines: Deadlines
  /** Until this tick a follower assumes that its leader is alive, and helps no candidate. */
  refusesVotesUntil: number
  /** Ticks of silence after which this member campaigns. */
  electionTimeoutTicks: number
  /** The open ballots. There is at most one of each kind, and none from an earlier term. */
  ballots: Ballot[]
  /** These two fields count the ticks that the current disk write has taken, and that the last one took. */
  syncTicks: number
  lastSyncTicks: number
  /** A leader has a feed for every other member: its record of how much of the log that member has, and of what to send there next. */
  followers: Map<NodeId, FollowerFeed>
  /** A leader is transferring its leadership to this member. */
  transferTo: NodeId | null
  /** The number of the leader's latest heartbeat in this term. Followers repeat it in their answers. */
  round: number
  pendingReads: PendingRead[]
  /** A leader began its term with this entry. */
  firstOwnIndex: number
  /** The messages that wait for the next flush (`flush.ts`), which sends them. */
  outbox: Message[]
  /** The answers to this member's own reads, which the next flush hands to the caller. */
  reads: ReadState[]
}

export function newState(options: RaftOptions, restored: Restored): State {
  const state: State = {
    options,
    log: new RaftLog(restored),
    hardState: restored.hardState,
    savedHardState: restored.hardState,
    role: 'follower',
    leader: null,
    now: 0,
    deadlines: {},
    refusesVotesUntil: 0,
    electionTimeoutTicks: 0,
    ballots: [],
    syncTicks: 0,
    lastSyncTicks: 0,
    followers: new Map(),
    transferTo: null,
    round: 0,
    pendingReads: [],
    firstOwnIndex: 0,
    outbox: [],
    reads: [],
  }
  redrawElectionTimeout(state)
  return state
}

export function send(state: State, to: NodeId, body: Body, term = state.hardState.term): void {
  state.outbox.push({ from: state.options.id, to, term, body })
}

export function schedule(state: State, duty: Duty, inTicks: number): void {
  state.deadlines = { ...state.deadlines, [duty]: state.now + inTicks }
}

/** Sets the only deadline of a member that does not lead: it campaigns unless it hears from a leader in time. */
export function resetElectionTimer(state: State): void {
  state.deadlines = { campaign: state.now + state.electionTimeoutTicks }
  // The ticks of two members are not aligned, so one of them may be a tick behind.
  state.refusesVotesUntil = state.now + state.options.electionTicks - 1
}

/** Draws a new random election timeout, so that two members do not split the vote again and again. */
export function redrawElectionTimeout(state: State): void {
  const { electionTicks, jitterTicks, random } = state.options
  state.electionTimeoutTicks = electionTicks + Math.floor(random() * (jitterTicks + 1))
  resetElectionTimer(state)
}

/**
 * Adopts the sender's term if that is later, and notes that the sender is alive.
 * @returns `false` if the sender's term is over
 */
export function acceptMessageTerm(state: State, { from, term }: Pick<Message, 'from' | 'term'>): boolean {
  if (term < state.hardState.term) return false
  if (term > state.hardState.term) becomeFollower(state, term)
  state.followers.get(from)?.recordAnswer()
  return true
}

export function becomeFollower(state: State, term = state.hardState.term): void {
  if (term > state.hardState.term) state.hardState = { term, vote: null }
  state.role = 'follower'
  state.leader = null
  state.ballots = []
  state.followers = new Map()
  state.transferTo = null
  giveUpReads(state)
  redrawElectionTimeout(state)
}

/** A former leader cannot confirm its pending reads. Their senders will ask the next leader. */
function giveUpReads(state: State): void {
  for (const { read, from } of state.pendingReads) answerRead(state, from, read, null)
  state.pendingReads = []
}

/** Tells the reader up to which `index` it must apply the log before it reads; `null`: the read could not be confirmed. */
export function answerRead(state: State, to: NodeId, read: number, index: number | null): void {
  if (to === state.options.id) state.reads.push({ read, index })
  else send(state, to, { kind: 'read-index-answer', read, index })
}

/** Whether the leader has heard a majority of these voters within an election timeout. */
export function hearsMajority({ options, followers }: State, { voters }: Membership): boolean {
  const isActive = (id: NodeId): boolean => id === options.id || followers.get(id)?.isActive === true
  return voters.filter(isActive).length >= majority(voters.length)
}

export function isVoter(state: State): boolean {
  return state.log.membership.voters.includes(state.options.id)
}

/**
 * A member that is being removed may be the only one that can commit its removal, so it campaigns until it knows that the removal is
 * committed. The commit index is not stored on the disk, so any membership since the known commit index may be the committed one.
 */
export function mayCampaign({ log, options }: State): boolean {
  return log.membershipsSince(log.committed).some(({ voters }) => voters.includes(options.id))
}
