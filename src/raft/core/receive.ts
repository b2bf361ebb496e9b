// Dispatches each incoming Raft message to the receiver for its kind, which also handles the sender's term.
import { campaign, onPreVote, onPreVoteAnswer, onVote, onVoteAnswer } from './election.ts'
import type { FollowerFeed } from './feed.ts'
import { onAppend, onHeartbeat, onSnapshot } from './following.ts'
import type { RaftLog } from './log.ts'
import { startReadAsLeader } from './reads.ts'
import { onAccepted, onHeartbeatAnswer, onRejected } from './replication.ts'
import { acceptMessageTerm, answerRead, becomeFollower, resetElectionTimer, type State, send } from './state.ts'
import type { Body, Message, MessageKind } from './types.ts'

type Receiver<K extends MessageKind> = (state: State, message: Message<K>) => void

const RECEIVERS: { readonly [K in MessageKind]: Receiver<K> } = {
  'pre-vote': onPreVote,
  'pre-vote-answer': onPreVoteAnswer,
  vote: onVote,
  'vote-answer': onVoteAnswer,
  append: fromLeader(onAppend),
  snapshot: fromLeader(onSnapshot),
  heartbeat: fromLeader(onHeartbeat),
  'append-accepted': fromFollower(onAccepted),
  'append-rejected': fromFollower(onRejected),
  'heartbeat-answer': fromFollower(onHeartbeatAnswer),
  // The leader transfers its leadership by asking this follower to start an election at once.
  'campaign-now': (state, message) => {
    if (acceptMessageTerm(state, message) && state.role === 'follower' && message.from === state.leader)
      campaign(state, true)
  },
  // A follower asks the leader which log index a linearizable read has to wait for. Any other member answers `null`.
  'read-index': (state, message) => {
    if (acceptMessageTerm(state, message) && state.role === 'leader')
      startReadAsLeader(state, message.from, message.body.read)
    else answerRead(state, message.from, message.body.read, null)
  },
  'read-index-answer': (state, message) => {
    if (acceptMessageTerm(state, message)) state.reads.push({ read: message.body.read, index: message.body.index })
  },
}

export function receive<K extends MessageKind>(state: State, message: Message<K>): void {
  const kind: K = message.body.kind
  RECEIVERS[kind](state, message)
}

/** Wraps the handler of a leader's message. Unless the sender's term is outdated, this member follows the sender and sends the handler's answer. */
function fromLeader<K extends MessageKind>(answer: (log: RaftLog, message: Message<K>) => Body): Receiver<K> {
  return (state, message) => {
    const { from } = message
    if (!acceptMessageTerm(state, message)) {
      // The answer carries the current term, which makes the outdated leader step down. Heartbeat round 0 does not count towards confirming a read.
      send(state, from, { kind: 'heartbeat-answer', round: 0 })
      return
    }
    if (state.role !== 'follower') becomeFollower(state)
    state.leader = from
    resetElectionTimer(state)
    send(state, from, answer(state.log, message))
  }
}

/** Wraps the receiver of a follower's message, which runs only if this member leads and the sender belongs to the group. */
function fromFollower<K extends MessageKind>(
  handle: (state: State, feed: FollowerFeed, message: Message<K>) => void,
): Receiver<K> {
  return (state, message) => {
    const feed = acceptMessageTerm(state, message) && state.followers.get(message.from)
    if (feed) handle(state, feed, message)
  }
}
