/**
 * Advances a Raft member's clock by one tick, and runs the duties whose deadlines have come: an election, the end of a leadership transfer, the
 * leader's check that a majority still answers, and heartbeats.
 */
import { type Duty, dueDuties, postponeFollowerDeadlines } from './deadlines.ts'
import { preCampaign } from './election.ts'
import { broadcastHeartbeat } from './heartbeat.ts'
import { extraElectionTicks, isLeaderMuted } from './slow-disk.ts'
import { becomeFollower, hearsMajority, resetElectionTimer, type State, schedule } from './state.ts'

const ACTIONS: Readonly<Record<Duty, (state: State) => void>> = {
  campaign: (state) => {
    resetElectionTimer(state)
    preCampaign(state)
  },
  'end-transfer': (state) => {
    state.transferTo = null
  },
  'check-majority': (state) => {
    if (hearsMajority(state, state.log.membership)) schedule(state, 'check-majority', state.options.electionTicks)
    else becomeFollower(state)
  },
  heartbeat: broadcastHeartbeat,
}

export function passTick(state: State): void {
  state.now += 1
  if (isLeaderMuted(state)) {
    // The leader sends nothing during a slow disk sync, so its followers get more time to answer. One heartbeat is queued for the end of the
    // sync.
    state.deadlines = postponeFollowerDeadlines(state.deadlines)
    if (!state.outbox.some(({ body }) => body.kind === 'heartbeat')) broadcastHeartbeat(state)
    return
  }
  for (const duty of dueDuties(state.deadlines, state.now, extraElectionTicks(state))) {
    // An earlier duty may have ended the role that this one belongs to.
    if (state.deadlines[duty] === undefined) continue
    state.deadlines = { ...state.deadlines, [duty]: undefined }
    ACTIONS[duty](state)
  }
  for (const follower of state.followers.values()) follower.tick()
}
