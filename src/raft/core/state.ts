import type { Feed } from './feed.ts'
import { RaftLog } from './log.ts'
import type { Body, HardState, Message, NodeId, RaftOptions, ReadState, Restored, Role } from './types.ts'

/** A read that waits until a majority has confirmed that we led when it came. */
export interface PendingRead {
  readonly read: number
  /** Who asks; ourselves included. */
  readonly from: NodeId
  readonly index: number
  /** Answers to this heartbeat round or later ones confirm it. */
  readonly round: number
}

/** A question that this member has put to the voters, with the first answer of each. */
export interface Ballot {
  readonly kind: 'pre-vote' | 'vote'
  readonly answers: Map<NodeId, boolean>
  readonly onWon: () => void
}

/** Everything that one member knows. Changed by the functions beside this file only. */
export interface State {
  readonly options: RaftOptions
  readonly log: RaftLog
  hardState: HardState
  /** The hard state that the caller was last given. */
  givenHardState: HardState
  role: Role
  leader: NodeId | null
  /** Ticks since a leader was heard of (follower), since it counted who is there (leader), since it campaigned. */
  elapsed: number
  heartbeatElapsed: number
  /** Ticks of silence after which this member campaigns. */
  patience: number
  /** The open ones: at most one of each kind, and none from an earlier term. */
  ballots: Ballot[]
  /** Ticks that fell into the write that is under way, and into the last one. */
  syncTicks: number
  lastSyncTicks: number
  /** The term on the disk. */
  syncedTerm: number
  /** Leader only; of everybody but ourselves. */
  followers: Map<NodeId, Feed>
  /** Leader only: who is to lead next. */
  transferTo: NodeId | null
  round: number
  pendingReads: PendingRead[]
  /** Leader only: the entry with which its term began. */
  firstOwnIndex: number
  outbox: Message[]
  reads: ReadState[]
}

export function newState(options: RaftOptions, restored: Restored): State {
  const state: State = {
    options,
    log: new RaftLog(restored),
    hardState: restored.hardState,
    givenHardState: restored.hardState,
    role: 'follower',
    leader: null,
    elapsed: 0,
    heartbeatElapsed: 0,
    patience: 0,
    ballots: [],
    syncTicks: 0,
    lastSyncTicks: 0,
    syncedTerm: restored.hardState.term,
    followers: new Map(),
    transferTo: null,
    round: 0,
    pendingReads: [],
    firstOwnIndex: 0,
    outbox: [],
    reads: [],
  }
  drawPatience(state)
  return state
}

export function send(state: State, to: NodeId, body: Body, term = state.hardState.term): void {
  state.outbox.push({ from: state.options.id, to, term, body })
}

export function drawPatience(state: State): void {
  const { electionTicks, jitterTicks, random } = state.options
  state.patience = electionTicks + Math.floor(random() * (jitterTicks + 1))
}

/** Moves on to the sender's term if that is later, and notes that the sender is alive. @returns `false`: its term is over */
export function joinTerm(state: State, { from, term }: Pick<Message, 'from' | 'term'>): boolean {
  if (term < state.hardState.term) return false
  if (term > state.hardState.term) becomeFollower(state, term)
  state.followers.get(from)?.heard()
  return true
}

export function becomeFollower(state: State, term = state.hardState.term): void {
  if (term > state.hardState.term) state.hardState = { term, vote: null }
  state.role = 'follower'
  state.leader = null
  state.elapsed = 0
  state.ballots = []
  state.followers = new Map()
  state.transferTo = null
  giveUpReads(state)
  drawPatience(state)
}

/** Nobody can confirm them any more; who asked will ask the next leader. */
function giveUpReads(state: State): void {
  for (const { read, from } of state.pendingReads) answerRead(state, from, read, null)
  state.pendingReads = []
}

export function answerRead(state: State, to: NodeId, read: number, index: number | null): void {
  if (to === state.options.id) state.reads.push({ read, index })
  else send(state, to, { kind: 'read-index-answer', read, index })
}

export function isVoter(state: State): boolean {
  return state.log.membership.voters.includes(state.options.id)
}

/**
 * Who is being removed may be needed, and may alone be able, to see that through: it campaigns until it is settled, as
 * far as it knows. How much is committed is not on its disk, so that any membership since then may be the one.
 */
export function mayCampaign({ log, options }: State): boolean {
  return log.membershipsSince(log.committed).some(({ voters }) => voters.includes(options.id))
}
