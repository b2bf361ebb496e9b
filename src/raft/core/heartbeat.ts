import { type State, schedule, send } from './state.ts'

/** Tells every follower that this member leads. The answers show which followers are alive. */
export function broadcastHeartbeat(state: State): void {
  schedule(state, 'heartbeat', state.options.heartbeatTicks)
  state.round += 1
  for (const [id, { match }] of state.followers) {
    const commit = Math.min(match, state.log.committed)
    send(state, id, { kind: 'heartbeat', commit, round: state.round })
  }
}
