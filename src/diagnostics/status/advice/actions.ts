import { commandLine } from '../../../cluster/text/command-line.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { namesText } from '../../../cluster/text/quantities.ts'
import type { ClusterState, MemberState } from '../state.ts'

/* The dashboard's buttons: which actions make sense in the cluster's present state, and the REST request behind each. */

export type ActionName =
  | 'switchover'
  | 'failover'
  | 'restart'
  | 'reinitialize'
  | 'pause'
  | 'resume'
  | 'cancel-switchover'
  | 'cancel-restart'

/** An action that the user can take now, with its consequence. */
export interface Action {
  readonly name: ActionName
  /** The text on the dashboard's button. */
  readonly label: string
  readonly consequence: string
  /** The equivalent `matriarchctl` command. */
  readonly command: string
  /** The text that the user must type to confirm an action that loses data, or `null` if the action loses none. */
  readonly confirmation: string | null
  readonly request: {
    readonly method: 'POST' | 'PATCH' | 'DELETE'
    /** The path is relative to the root of any member's REST API. */
    readonly path: string
    readonly body: JsonObject | null
  }
}

/** The buttons for the whole cluster: pause or resume, and the cancellation of a scheduled switchover. */
export function clusterActions({ scope, settings, planned }: ClusterState): readonly Action[] {
  const pause: Action = settings.paused
    ? {
        name: 'resume',
        label: 'Resume automatic failover',
        consequence: 'A replica is promoted automatically when the leader is lost.',
        command: commandLine`matriarchctl resume ${scope}`,
        confirmation: null,
        request: { method: 'PATCH', path: 'config', body: { pause: null } },
      }
    : {
        name: 'pause',
        label: 'Pause automatic failover',
        consequence: 'No replica is promoted when the leader is lost, until you resume.',
        command: commandLine`matriarchctl pause ${scope}`,
        confirmation: null,
        request: { method: 'PATCH', path: 'config', body: { pause: true } },
      }
  if (!planned) return [pause]
  const cancel: Action = {
    name: 'cancel-switchover',
    label: 'Cancel the scheduled switchover',
    consequence: `The switchover at ${planned.at} does not happen.`,
    command: commandLine`matriarchctl flush ${scope} switchover`,
    confirmation: null,
    request: { method: 'DELETE', path: 'switchover', body: null },
  }
  return [pause, cancel]
}

/** The buttons for one member. */
export function memberActions(state: ClusterState, member: MemberState): readonly Action[] {
  const { scope } = state
  const { name } = member
  const leader = state.members.find(({ isLeader }) => isLeader)
  const actions: Action[] = []
  // In quorum mode a standby that is no voter can win an election, but a switchover to it is refused. Without synchronous replication `state.sync` is
  // `null`, and every standby passes.
  const isVoter = state.sync?.voters.some((voter) => voter.toLowerCase() === name.toLowerCase()) ?? true
  if (member.takeover?.can && leader && isVoter)
    actions.push({
      name: 'switchover',
      label: `Switch over to ${name}`,
      consequence: `Writes stop for a moment. Then ${name} leads, and ${leader.name} follows it. Nothing is lost.`,
      command: commandLine`matriarchctl switchover ${scope} --leader ${leader.name} --candidate ${name}`,
      confirmation: null,
      request: { method: 'POST', path: 'switchover', body: { leader: leader.name, candidate: name } },
    })
  if (!leader && member.answers)
    actions.push({
      name: 'failover',
      label: `Fail over to ${name}`,
      consequence: `Commits that ${name} has not received are lost, although they were acknowledged to clients.`,
      command: commandLine`matriarchctl failover ${scope} --candidate ${name}`,
      confirmation: scope,
      request: { method: 'POST', path: 'failover', body: { candidate: name } },
    })
  if (member.answers) actions.push(restart(state, member))
  if (member.scheduledRestart !== null)
    actions.push({
      name: 'cancel-restart',
      label: `Cancel the scheduled restart of ${name}`,
      consequence: `The restart at ${member.scheduledRestart} does not happen.`,
      command: commandLine`matriarchctl flush ${scope} ${name} restart`,
      confirmation: null,
      request: { method: 'POST', path: toMember(name, 'cancel-restart'), body: null },
    })
  if (member.answers && !member.isLeader && leader)
    actions.push({
      name: 'reinitialize',
      label: `Reinitialize ${name}`,
      consequence: `Replaces all data on ${name} with a copy of another member. Until then it cannot take over.`,
      command: commandLine`matriarchctl reinit ${scope} ${name}`,
      confirmation: name,
      request: { method: 'POST', path: toMember(name, 'reinitialize'), body: {} },
    })
  return actions
}

function restart({ scope }: ClusterState, { name, isLeader, pendingRestart }: MemberState): Action {
  const pending = pendingRestart.length === 0 ? '' : ` It takes effect: ${namesText(pendingRestart)}.`
  const writes = isLeader ? 'Writes stop until it is up again. To avoid that, switch over first.' : ''
  return {
    name: 'restart',
    label: `Restart PostgreSQL of ${name}`,
    consequence: `Connections to ${name} end.${pending} ${writes}`.trimEnd(),
    command: commandLine`matriarchctl restart ${scope} ${name}`,
    confirmation: null,
    request: { method: 'POST', path: toMember(name, 'restart'), body: {} },
  }
}

/** The path by which the agent that serves the dashboard passes an action on to the member `name`. */
function toMember(name: string, action: string): string {
  return `dashboard?member=${encodeURIComponent(name)}&action=${action}`
}
