/**
 * The leader election of the built-in Raft.
 *
 * A member must win two ballots. The pre-vote changes no term and writes nothing, so a member that cannot win disturbs no leader. The vote
 * is binding: a member gives one in each term, and only to a candidate whose log is at least as recent as its own.
 *
 * An answer counts while its ballot is open, whatever role the asking member has by then. A vote and a pre-vote can be open at once. So a candidate
 * that has already begun its next pre-vote can still win by a late vote from a member with a slow disk. Both ballots close when the member wins or
 * loses, hears from a leader, or sees a later term.
 */
import { tally } from './membership.ts'
import { appendAndReplicate } from './replication.ts'
import { isInSlowSync } from './slow-disk.ts'
import {
  acceptMessageTerm,
  type Ballot,
  becomeFollower,
  mayCampaign,
  redrawElectionTimeout,
  type State,
  send,
} from './state.ts'
import type { Body, Message, NodeId } from './types.ts'

/** Begins a pre-vote, and the real vote if that is won. */
export function preCampaign(state: State): void {
  // A learner holds no election, but must not go on reporting a leader that is silent.
  if (state.log.membership.learners.includes(state.options.id)) becomeFollower(state)
  if (!mayCampaign(state)) return
  const { lastIndex, lastTerm } = state.log
  const stillOpen = state.ballots.filter(({ kind }) => kind === 'vote')
  becomeFollower(state)
  state.role = 'pre-candidate'
  state.ballots = stillOpen
  openBallot(state, { kind: 'pre-vote', lastIndex, lastTerm }, state.hardState.term + 1, () => campaign(state, false))
}

/** @param transfer the leader has handed over to this member, so voters may vote for it although they have just heard from that leader */
export function campaign(state: State, transfer: boolean): void {
  if (!mayCampaign(state)) return
  const { lastIndex, lastTerm } = state.log
  const term = state.hardState.term + 1 + (state.options.termsToSkip?.() ?? 0)
  becomeFollower(state, term)
  state.role = 'candidate'
  state.hardState = { term, vote: state.options.id }
  openBallot(state, { kind: 'vote', lastIndex, lastTerm, transfer }, term, () => becomeLeader(state))
}

/** Asks the other voters, and counts this member's own yes. */
function openBallot(state: State, question: Body & { kind: Ballot['kind'] }, term: number, onWon: () => void): void {
  const { log, options } = state
  state.ballots.push({ kind: question.kind, answers: new Map(), onWon })
  for (const id of log.membership.voters) if (id !== options.id) send(state, id, question, term)
  count(state, question.kind, options.id, true)
}

function count(state: State, kind: Ballot['kind'], from: NodeId, granted: boolean): void {
  const ballot = state.ballots.find((open) => open.kind === kind)
  if (!ballot || ballot.answers.has(from)) return
  const outcome = tally(state.log.membership.voters, ballot.answers.set(from, granted))
  if (outcome === 'won') ballot.onWon()
  if (outcome === 'lost') becomeFollower(state)
}

function becomeLeader(state: State): void {
  state.role = 'leader'
  state.leader = state.options.id
  state.ballots = []
  const { now, options } = state
  state.deadlines = { 'check-majority': now + options.electionTicks, heartbeat: now + options.heartbeatTicks }
  state.round = 0
  // Entries of earlier terms are committed together with this no-op entry, because Raft never commits them by themselves.
  state.firstOwnIndex = appendAndReplicate(state, { kind: 'nothing' })
}

/**
 * Whether this member leads or has recently heard from a leader, in which case it refuses candidates. That blocks no needed election, because a
 * leader that has lost its majority steps down by itself.
 */
function hasLiveLeader({ role, leader, now, refusesVotesUntil }: State): boolean {
  return role === 'leader' || (leader !== null && now < refusesVotesUntil)
}

export function onPreVote(state: State, { from, term, body }: Message<'pre-vote'>): void {
  const ours = state.hardState.term
  const granted = term > ours && !hasLiveLeader(state) && state.log.isUpToDate(body.lastIndex, body.lastTerm)
  // A pre-vote gets no answer while this member's vote is still being synced. The answer would be sent together with that vote, and would let the
  // asking member campaign against the candidate that the vote elects.
  if (term >= ours && isInSlowSync(state) && ours > state.savedHardState.term) return
  send(state, from, { kind: 'pre-vote-answer', granted }, granted ? term : ours)
}

/** A granted pre-vote repeats the term that was asked for, which has not begun. A refusal carries the sender's real term. */
export function onPreVoteAnswer(state: State, message: Message<'pre-vote-answer'>): void {
  const { from, term, body } = message
  const isCurrent = body.granted ? term === state.hardState.term + 1 : acceptMessageTerm(state, message)
  if (isCurrent) count(state, 'pre-vote', from, body.granted)
}

export function onVote(state: State, message: Message<'vote'>): void {
  const { from, term, body } = message
  // A candidate with a later term is ignored while a leader is alive, unless that leader has handed over to it.
  const wouldDepose = term > state.hardState.term && hasLiveLeader(state) && !body.transfer
  if (wouldDepose || !acceptMessageTerm(state, message)) return
  // A member that has voted in this term, or knows its leader, supports no other candidate.
  const choice = state.hardState.vote ?? state.leader ?? from
  const granted = choice === from && state.log.isUpToDate(body.lastIndex, body.lastTerm)
  if (granted) {
    state.hardState = { term, vote: from }
    redrawElectionTimeout(state)
  }
  send(state, from, { kind: 'vote-answer', granted })
}

export function onVoteAnswer(state: State, message: Message<'vote-answer'>): void {
  if (acceptMessageTerm(state, message)) count(state, 'vote', message.from, message.body.granted)
}
