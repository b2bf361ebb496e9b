import { type State, schedule, send } from './state.ts'
import type { NodeId } from './types.ts'

/** Tells every follower that this member leads. The answers show which followers are alive. */
export function broadcastHeartbeat(state: State): void {
  schedule(state, 'heartbeat', state.options.heartbeatTicks)
  state.round += 1
  for (const id of state.followers.keys()) sendHeartbeat(state, id)
}

/** Sends the heartbeat of the present round to one follower. To Raft, a repeat is only a message that was delayed. */
export function sendHeartbeat(state: State, to: NodeId): void {
  const feed = state.followers.get(to)
  if (feed)
    send(state, to, { kind: 'heartbeat', commit: Math.min(feed.match, state.log.committed), round: state.round })
}
