/**
 * The warnings about commits that `failover`, `member remove`, `remove` and `reinit` may lose. They rest on the WAL positions in the DCS, because the
 * member that has the newest commits may be down.
 */

import { clusterTimeline } from '../../cluster/keys/history.ts'
import {
  lackWords,
  lastLeaderOf,
  provenMissingBytes,
  type ReportedEnd,
  sharedEnd,
} from '../../cluster/keys/last-leader.ts'
import { type Member, type MemberData, mayBePromoted } from '../../cluster/keys/member.ts'
import { isVoter } from '../../cluster/keys/sync-state.ts'
import { type ClusterView, isSystemIdentifier, leaderMember, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { hostOf } from '../../cluster/text/host-port.ts'
import { bytesText } from '../../cluster/text/quantities.ts'
import { canonicalAddress } from '../../system/host-files.ts'

/**
 * The warning for `failover`. Returns `null` if a member leads, or if nothing suggests that the last leader has commits which the candidate lacks.
 */
export function failoverLoss(view: ClusterView, candidate: string | null): string | null {
  const member = memberNamed(view, candidate)
  const lack = member && missingCommitsText(view, member)
  return lack && `${lack}. A failover gives up those commits. To keep them, start ${lastLeaderOf(view)} instead`
}

/** For `member remove`. Returns `null` if a member leads, or if a member that stays has every commit. */
export function removalLoss(view: ClusterView, address: string): string | null {
  if (lockOwner(view) !== null || !isSystemIdentifier(view.initialize)) return null
  const isLeaving = ({ apiUrl, connUrl }: Pick<MemberData, 'apiUrl' | 'connUrl'>): boolean =>
    [apiUrl, connUrl].some((url) => canonicalAddress(hostOf(url ?? '') ?? '') === address)
  const last = lastLeaderOf(view)
  const staying = view.members.filter((one) => hasData(one) && !isLeaving(one.data))
  if (staying.some((one) => one.name === last || hasEveryCommit(view, one))) return null
  const { leader } = view.status
  const bestMember = mostAdvanced(view, staying)
  // The DCS does not show that the host to be removed is that of the last leader, so the loss cannot be measured.
  if (leader?.name !== last || !isLeaving(leader))
    return `No member leads, and it is unknown whether ${address} has commits that the other hosts lack. To keep them, start its agent instead`
  const lack = bestMember
    ? missingCommitsText(view, bestMember)
    : `${last} led last, and no other member reports any data`
  return lack && `${lack}. The cluster gives up those commits with that host. To keep them, start ${last} instead`
}

/** The warning for `matriarchctl remove`. Without its DCS keys, a cluster no longer waits for the member that has the newest commits. */
export function clusterRemovalLoss(view: ClusterView): string | null {
  if (lockOwner(view) !== null || !isSystemIdentifier(view.initialize)) return null
  const last = lastLeaderOf(view)
  const withData = view.members.filter(hasData)
  // The last leader is back, but with an empty data directory.
  const wasEmptied = view.members.some((member) => member.name === last && !hasData(member))
  const keep = last === null || wasEmptied ? 'start all members' : `start ${last}`
  if (view.members.length > 0 && withData.length === 0)
    return `No member that runs has data. Without the keys they create an EMPTY cluster, which gives up every commit. To keep the commits, ${wasEmptied ? 'check the mounts or restore a backup' : keep} instead`
  const bestMember = mostAdvanced(
    view,
    withData.filter((member) => member.name !== last && mayBePromoted(member)),
  )
  if (bestMember && hasEveryCommit(view, bestMember)) return null
  const lack = bestMember && missingCommitsText(view, bestMember)
  if (lack)
    return `${lack}. Without the keys ${bestMember.name} may take over, which gives up those commits. To keep them, ${keep} instead`
  // Of the members that run, only the last leader has data.
  if (view.members.length > 0 && withData.every(({ name }) => name === last)) return null
  const known = last === null || wasEmptied ? 'It is unknown which member has the newest commits' : `${last} led last`
  return `${known}. Without the keys any member may take over, and the commits that it lacks are given up. To keep them, ${keep} first`
}

/**
 * The warning for `reinit`. Returns `null` if the member has no data, or if its WAL is a part of the leader's. It also returns `null` if no member
 * leads, because the agent then refuses the copy. Otherwise it says how much diverged WAL the copy would give up, or that this is unknown.
 */
export function newCopyLoss(view: ClusterView, member: Member): string | null {
  const leader = leaderMember(view)
  if (!leader || !hasData(member)) return null
  const { name, data } = member
  const [end, theirs] = [reportedWalEnd(member), reportedWalEnd(leader)]
  const surplus = (end.lsn ?? 0) - (sharedEnd(view, end) ?? 0)
  const keep = 'To keep them, copy its data directory first'
  if (surplus > 0)
    return `${name} has diverged: it has at least ${bytesText(surplus)} of WAL that the leader ${leader.name} lacks. Reinitializing it gives up the commits in that WAL. ${keep}`
  const whyUnknown = data.problems.some(({ code }) => code === 'cannot_rewind')
    ? 'it cannot follow the leader'
    : whyMayBeAhead(view, end, theirs, data.replicationState === 'streaming')
  return (
    whyUnknown &&
    `It is unknown whether ${name} has commits that the leader ${leader.name} lacks, because ${whyUnknown}. Reinitializing it would give them up. ${keep}`
  )
}

/**
 * Returns why the member may have WAL that the leader lacks, or `null`. A member that streams may only seem to be ahead of its leader, because each
 * member publishes its position at a different moment.
 */
function whyMayBeAhead(view: ClusterView, own: ReportedEnd, leader: ReportedEnd, streams: boolean): string | null {
  if (own.lsn === null) return 'it reports no WAL position'
  if (own.timeline === null || leader.timeline === null) return streams ? null : 'a timeline is not reported'
  if (own.timeline === leader.timeline)
    return streams || own.lsn <= (leader.lsn ?? 0) ? null : 'it reports a later WAL position than the leader'
  // An earlier timeline that the `history` key covers needs no warning here, because the caller has measured its WAL past the fork.
  const isInHistory = own.timeline < leader.timeline && own.timeline < clusterTimeline(view.history)
  return isInHistory ? null : `it is on timeline ${own.timeline}, and the leader on timeline ${leader.timeline}`
}

function hasData({ data }: Member): boolean {
  return data.role !== 'uninitialized'
}

function mostAdvanced(view: ClusterView, members: readonly Member[]): Member | undefined {
  return members.toSorted(
    (a, b) => (sharedEnd(view, reportedWalEnd(b)) ?? 0) - (sharedEnd(view, reportedWalEnd(a)) ?? 0),
  )[0]
}

/** While no member leads, says which commits of the last leader this member may lack. Returns `null` if there is nothing to warn of. */
function missingCommitsText(view: ClusterView, member: Member): string | null {
  const last = lastLeaderOf(view)
  if (lockOwner(view) !== null || last === null || last === member.name || hasEveryCommit(view, member)) return null
  if (memberNamed(view, last)?.data.role === 'uninitialized') return null
  return `By the positions in the DCS, ${lackWords(last, member.name, provenMissingBytes(view, reportedWalEnd(member)))}`
}

/** Whether the member was a synchronous standby of the last leader, or has the WAL up to that leader's shutdown. */
function hasEveryCommit(view: ClusterView, member: Member): boolean {
  const { sync, status } = view
  const end = reportedWalEnd(member)
  if (sync.leader === lastLeaderOf(view) && sync.quorum === 0 && isVoter(sync, member.name)) return true
  return status.shutdownLsn !== undefined && end.lsn !== null && provenMissingBytes(view, end) === 0
}

function reportedWalEnd({ data }: Member): ReportedEnd {
  return { lsn: data.xlogLocation, timeline: data.timeline }
}
