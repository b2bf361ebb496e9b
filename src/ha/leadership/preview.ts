import { mayBePromoted } from '../../cluster/member.ts'
import { isSyncLeader, isSyncMember } from '../../cluster/sync-state.ts'
import { isNostream, isNosync, replicatefrom } from '../../cluster/tags.ts'
import { memberNamed } from '../../cluster/view.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import { isQuorumActive, isSyncActive } from '../sync/active.ts'
import { isSiteExcluded } from '../sync/by-site.ts'
import type { ClusterFacts } from './facts.ts'
import { dataObjection, inability, type MemberObjection, positionOf } from './member-rules.ts'
import type { Considered } from './rule.ts'
import { consideredAs } from './succession.ts'

/**
 * How each member but the leader would stand in the race if the leader were lost now, given that it has the best copy then. For
 * those who look on: nothing is logged, nothing is noted in the journal, and no request of an operator counts.
 * @param leader `null`: nobody leads
 */
export function previewSuccession(
  cluster: ClusterFacts,
  leader: string | null,
  heard: readonly PeerStatus[],
): readonly Considered[] {
  const { members, sync } = cluster.view
  // A member that the key names counts itself; any other one needs the word of as many.
  const voters = heard.filter(
    (peer) => peer.name !== leader && isSyncMember(sync, peer.name) && peer.kind === 'reachable',
  )
  const lacksVotes = isQuorumActive(cluster) && voters.length <= sync.quorum
  return members
    .filter(({ name }) => name !== leader)
    .map((member): Considered => {
      const { name } = member
      if (!mayBePromoted(member)) return { member: name, verdict: 'not-allowed' }
      if (isSyncActive(cluster) && !isQuorumActive(cluster) && !isSyncMember(sync, name))
        return { member: name, verdict: 'not-synchronous' }
      const peer = heard.find((one) => one.name === name)
      if (peer?.kind !== 'reachable') return { member: name, verdict: 'unreachable' }
      const objection = inability(peer) ?? dataObjection({ ...cluster, position: positionOf(peer) })
      if (!objection && lacksVotes && !isSyncLeader(sync, name)) return { member: name, verdict: 'too-few-votes' }
      return consideredAs(peer, objection ?? (leader === null ? newerTimeline(cluster, peer, heard) : null))
    })
}

/** The members that would stream directly from `primary`, and may be its synchronous standbys, once the key of `lost` has expired. */
export function previewStandbys({ view, settings }: ClusterFacts, primary: string, lost: string): readonly string[] {
  const policy = { mode: settings.synchronousCrossSite, primarySite: memberNamed(view, primary)?.data.site ?? null }
  const replicas = view.members.filter(({ name }) => name !== primary && name !== lost)
  return replicas
    .filter(({ data: { tags, site } }) => !isNosync(tags) && !isNostream(tags) && !isSiteExcluded(policy, site))
    .filter((member) => !replicas.some((other) => other !== member && other.name === replicatefrom(member.data.tags)))
    .map(({ name }) => name)
}

/** A member stands back for a rival on a newer timeline, however much WAL it has itself. */
function newerTimeline(
  cluster: ClusterFacts,
  { name, timeline }: Extract<PeerStatus, { kind: 'reachable' }>,
  heard: readonly PeerStatus[],
): MemberObjection | null {
  const { sync } = cluster.view
  if (timeline === null || (isSyncActive(cluster) && isSyncLeader(sync, name))) return null
  const newer = heard
    .filter((peer) => peer.kind === 'reachable')
    .filter((peer) => inability(peer) === null && (!isSyncActive(cluster) || isSyncMember(sync, peer.name)))
    .find((peer) => (peer.timeline ?? timeline) > timeline)?.timeline
  return newer ? { rule: 'old-timeline', timeline, clusterTimeline: newer } : null
}
