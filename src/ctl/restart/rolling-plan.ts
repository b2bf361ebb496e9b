/** Chooses the next step of `restart --rolling`, which restarts the replicas one by one and then moves the leader away by a switchover. */

import { isVoter } from '../../cluster/keys/sync-state.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { printServerVersion } from '../../cluster/text/quantities.ts'
import { type Group, promotionCandidates, type Target } from '../dcs/snapshot.ts'
import { isInService, isLeading, type LiveStatus } from '../members/live-status.ts'
import { pendingChanges } from '../members/pending-changes.ts'
import { nameList } from '../members/selection.ts'
import { loweredLimits } from './restart-order.ts'

/*
 * Invariant: a member is stopped only while all members are in service, and the leader only by a switchover. Each step follows from what
 * the members report now, so an interrupted command continues when it is run again.
 */

export interface LiveMember extends Target {
  /** It is `null` if the member does not answer. */
  readonly status: LiveStatus | null
}

/** Which members the user wants restarted. */
export interface RollingRequest {
  /** An empty list means all members. */
  readonly names: readonly string[]
  readonly onlyPending: boolean
}

export type RollingStep =
  | { readonly kind: 'finished' }
  | { readonly kind: 'wait'; readonly reason: string }
  | { readonly kind: 'refuse'; readonly reason: string }
  | { readonly kind: 'restart'; readonly member: LiveMember }
  /** `member` is the leader. If `candidate` is `null`, the cluster chooses the successor. */
  | { readonly kind: 'switchover'; readonly member: LiveMember; readonly candidate: string | null }

/** Whether the member has settings, or a new minor version, that wait for a restart. */
export function hasPendingRestart({ status }: LiveMember): boolean {
  return status?.pending_restart === true
}

export function isSelectedForRestart(member: LiveMember, { names, onlyPending }: RollingRequest): boolean {
  return (names.length === 0 || names.includes(member.name)) && (!onlyPending || hasPendingRestart(member))
}

/** `due` has those of `members` that are still to be restarted. */
export function nextRollingStep(group: Group, members: readonly LiveMember[], due: readonly LiveMember[]): RollingStep {
  const leaderName = lockOwner(group.view)
  const leader = due.find(({ name }) => name === leaderName)
  const refusal = group.settings.paused ? 'the cluster is paused' : leader && whyLeaderCannotSwitch(leader)
  if (refusal) return { kind: 'refuse', reason: refusal }
  const notReady = whyNotReady(group, members)
  if (notReady) return { kind: 'wait', reason: notReady }
  const replica = due.find((one) => one !== leader)
  if (replica) return { kind: 'restart', member: replica }
  return leader ? planSwitchover(leader, members) : { kind: 'finished' }
}

/**
 * Finds what would block the leader's switchover, so that the command fails before the first replica is restarted. That is a lowered limit such as
 * `max_connections` (which the leader must apply first), a scheduled switchover, or the lack of a member that may lead.
 */
function whyLeaderCannotSwitch({ name, group, status }: LiveMember): string | null {
  const inPlace = `restart ${name} in place, without --rolling`
  const lowered = loweredLimits(pendingChanges(status?.pending_restart_reason))
  if (lowered.length > 0) return `no replica can lower ${lowered.join(', ')} before its leader has: ${inPlace}`
  if (promotionCandidates(group).length === 0) return `no member can take over from ${name}: ${inPlace}`
  return group.view.failover?.scheduledAt ? 'a switchover is scheduled: wait for it, or flush it' : null
}

function whyNotReady({ view }: Group, members: readonly LiveMember[]): string | null {
  const leader = lockOwner(view)
  if (leader === null) return 'the cluster has no leader'
  if (view.failover && !view.failover.scheduledAt && (view.failover.leader || view.failover.candidate))
    return 'a switchover is under way'
  for (const { name, status } of members) {
    if (status === null) return `${name} does not answer`
    // A member is ready if its server runs, gets WAL where it should, and leads exactly if the member holds the lock.
    if (isInService(status) && isLeading(status) === (name === leader)) continue
    const words = [status.role, status.state].filter(Boolean)
    const problems = status.problems.map(({ text }) => `; ${text}`)
    return `${name} is not in service (${words.join(', ')}${problems.join('')})`
  }
  return null
}

/**
 * Plans the switchover that lets the leader restart. The candidate must run at least the minor version that the leader has after its restart, because
 * an older one may be unable to replay what a newer one writes. If the restart is a downgrade, replicas that are downgraded already are preferred.
 */
function planSwitchover(leader: LiveMember, members: readonly LiveMember[]): RollingStep {
  const { group } = leader
  const wanted = versionAfterRestart(leader)
  const promotable = promotionCandidates(group)
  const candidates = members.filter(({ name }) => promotable.includes(name))
  const downgraded = wanted < runningVersion(leader) ? candidates.filter((one) => runningVersion(one) === wanted) : []
  const suitable = downgraded.length > 0 ? downgraded : candidates.filter((one) => runningVersion(one) >= wanted)
  if (suitable.length === candidates.length) return { kind: 'switchover', member: leader, candidate: null }
  // Some candidates are unsuitable, so the request must name one. A synchronous standby (a voter of the `sync` key) is preferred.
  const candidate = suitable.find(({ name }) => isVoter(group.view.sync, name)) ?? suitable[0]
  if (candidate) return { kind: 'switchover', member: leader, candidate: candidate.name }
  const reason = `no replica runs PostgreSQL ${printServerVersion(wanted)} yet: install it on ${nameList(candidates)} first`
  return { kind: 'refuse', reason }
}

function runningVersion({ status }: LiveMember): number {
  return status?.server_version ?? 0
}

/** The version number of the installed binaries. If it differs from the running one, the agent reports it as a reason for a restart. */
function versionAfterRestart(member: LiveMember): number {
  const running = runningVersion(member)
  const update = pendingChanges(member.status?.pending_restart_reason).find(({ name }) => name === 'server_version')
  const minor = /^\d+\.(\d+)$/.exec(update?.after ?? '')?.[1]
  return minor === undefined ? running : running - (running % 100) + Number(minor)
}
