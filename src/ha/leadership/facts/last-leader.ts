/**
 * The keys of a leader vanish with its session, although its server may still take writes. A candidate needs the old leader's address, and has to know how
 * long that leader may count on its lease. This file works out both from the agent's earlier reads and from the record that the leader keeps in `status`.
 */
import { clusterTimeline } from '../../../cluster/keys/history.ts'
import { type Member, memberDataFrom } from '../../../cluster/keys/member.ts'
import { printLastLeader } from '../../../cluster/keys/status.ts'
import { type ClusterView, leaderMember, lockOwner, memberNamed } from '../../../cluster/keys/view.ts'
import { type Instant, later } from '../../../cluster/time.ts'
import type { DcsTrust } from './dcs-trust.ts'
import type { WalPosition } from './facts.ts'

/**
 * Updates `lastLeaderView`, the last view in which this agent saw a leader, with the record of the last leader in the current `status` key. That record
 * outlives the leader's session, so it can name a leader that this agent has never seen. The view stays as it is if it already has that leader, with
 * its address and the same pause state. Otherwise the leader gets a member key that is made from the record.
 */
export function withLastLeader(lastLeaderView: ClusterView | null, view: ClusterView): ClusterView | null {
  const { leader: record, version } = view.status
  if (!record || version === null || !lastLeaderView) return lastLeaderView
  const seenLeader = lockOwner(lastLeaderView)
  if (
    seenLeader === record.name &&
    leaderMember(lastLeaderView)?.data.connUrl &&
    lastLeaderView.status.leader?.paused === record.paused
  )
    return lastLeaderView
  // The record in `status` may be outdated: Patroni writes none, and on Kubernetes it leaves its predecessor's record in place. So the record
  // overrules the leader that this agent has seen only if the record or the reserved timeline has changed since.
  const isRecordNewer =
    lastLeaderView.status.leader?.name !== record.name || lastLeaderView.status.timeline !== view.status.timeline
  if (seenLeader !== null && seenLeader !== record.name && !isRecordNewer) return lastLeaderView
  const { name } = record
  const member: Member = { name, version, session: null, data: memberDataFrom(printLastLeader(record)) }
  const others = lastLeaderView.members.filter((one) => one.name !== name)
  return { ...lastLeaderView, leader: { name, version: null, session: null }, members: [...others, member] }
}

/**
 * Whether the last winner of an election has become a primary. A winner reserves its timeline and names itself in the DCS before its
 * promotion. Until the history or a member shows that timeline, the previous primary may still run.
 */
export function wasWinnerPromoted(
  { status, history }: Pick<ClusterView, 'status' | 'history'>,
  members: readonly (Pick<WalPosition, 'timeline'> | null)[],
): boolean {
  return Math.max(clusterTimeline(history), ...members.map((one) => one?.timeline ?? 0)) >= (status.timeline ?? 0)
}

/**
 * Distinguishes a lock that expired on time from one that the DCS ended early. A lock has expired on time if it lasted for this share of the lease
 * after the leader's last known renewal. The share is below 1 because a leader publishes its position a moment after it renews.
 */
const ON_TIME_SHARE = 0.75

/**
 * Until when the last leader may count on its lease, if the DCS has ended its session early. A leader that releases the lock keeps its member
 * key, so only a missing member key points to a lost session.
 * @returns `null`: nothing shows an early end
 */
export function leaseOfLostSession(
  view: ClusterView,
  { renewedAfter, renewal }: DcsTrust,
  now: Instant,
): Instant | null {
  const { leader } = view.status
  if (!leader || memberNamed(view, leader.name)) return null
  const isEarly = renewedAfter !== null && now < later(renewedAfter, leader.leaseMs * ON_TIME_SHARE)
  // The leader may have renewed its lease once more than it has published, so a whole lease is counted from now.
  if (isEarly) return later(now, leader.leaseMs)
  return renewal ? later(renewal.seenAt, leader.leaseMs) : null
}
