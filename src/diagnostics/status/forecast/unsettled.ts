/**
 * `status` forecasts what the loss of each host would do. That forecast holds only for a settled cluster: the DCS, as last read, agrees with what the
 * members say now, and no member is between two states. Otherwise a loss may end differently, because a view is up to a cycle old and the agents act
 * on their own. This file says why a cluster is not settled.
 */
import { pendingRequest } from '../../../cluster/keys/failover-request.ts'
import { isNofailover, isNostream, type Tags } from '../../../cluster/keys/tags.ts'
import { failsafeMembers, lockOwner, memberNamed } from '../../../cluster/keys/view.ts'
import { isSyncBarred, syncMode } from '../../../cluster/settings/settings.ts'
import {
  type AnsweringMember,
  answeringMembers,
  type ClusterFacts,
  hasRecentDcsContact,
  leaderOf,
  reportOf,
  type SeenMember,
} from '../facts.ts'
import { isSyncKeyInForce } from './commit-safety.ts'

/** Why the keys that the leader maintains cannot be relied on; `null`: they can. */
export function whyKeysAreUnsettled(facts: ClusterFacts, leader: AnsweringMember): string | null {
  const { view, reporter, settings } = facts
  const lastRead = (key: string): string => `the ${key} key that ${reporter} last read`
  if (!hasRecentDcsContact(facts)) return `${reporter} does not reach the DCS`
  // The reporting member asks only the members in its view, so without a member key it has not asked itself.
  if (!memberNamed(view, reporter)) return `${reporter} has no member key yet`
  if (isLeaderChanging(facts, leader)) return 'a change of leader is under way'
  if (lockOwner(view) !== leader.name) return `${lastRead('leader')} does not name ${leader.name}`
  if (!isSyncKeyInForce(facts, leader))
    return `${lastRead('sync')} differs from synchronous_standby_names on ${leader.name}`
  const listed = Object.keys(failsafeMembers(view) ?? {})
  const answering = answeringMembers(facts).map(({ name }) => name)
  const isFailsafeKeyCurrent = listed.length === answering.length && answering.every((name) => listed.includes(name))
  // The failsafe key matters only with the built-in Raft, because only there can the loss of one host also take the DCS down.
  if (settings.failsafeMode && facts.raftGroup && !isFailsafeKeyCurrent)
    return `${lastRead('failsafe')} does not list exactly the members that answer`
  return null
}

export function isLeaderChanging({ view, settings }: ClusterFacts, { report }: AnsweringMember): boolean {
  return (report.inRecovery === true && !settings.standbyCluster) || pendingRequest(view.failover)?.scheduledAt === null
}

/**
 * Returns why the member's state may be about to change, as a phrase to follow its name. Returns `null` if it is settled or its key has expired. A
 * member that is silent, is cut off from the DCS or does not stream is unsettled too.
 */
export function whyMemberIsUnsettled(facts: ClusterFacts, { name, report }: SeenMember): string | null {
  const key = memberNamed(facts.view, name)?.data
  if (report === null) return key ? 'does not answer' : null
  if (report.isAgentStopping) return 'is shutting down'
  if (!hasRecentDcsContact(facts, name)) return 'does not reach the DCS'
  if (!key) return 'has no member key yet'
  if (report.action !== null || report.state !== 'running') return `is not ready: ${report.action ?? report.state}`
  if ((key.state ?? 'running') !== 'running') return 'has started since the DCS was last read'
  if (name === leaderOf(facts)?.name) return null
  if (!report.isStreaming)
    return isNostream(key.tags) || (report.replayDelayed && isBystander(facts, key.tags)) ? null : 'does not stream'
  return reportsOldTimeline(facts, name) ? OLD_TIMELINE : null
}

/** Whether a member with these tags can neither lead nor be needed for a commit, so that no outcome depends on when it streams. */
function isBystander({ settings }: ClusterFacts, tags: Tags): boolean {
  return isNofailover(tags) && (syncMode(settings) === 'off' || isSyncBarred(settings, tags))
}

export const OLD_TIMELINE = "streams, but has not reported the leader's timeline yet"

/**
 * Whether a member reports an outdated timeline, which its agent reads only once a cycle. Until the next cycle, comparisons with this member may be
 * wrong.
 */
export function reportsOldTimeline(facts: ClusterFacts, name: string): boolean {
  const report = reportOf(facts, name)
  if (!report?.isStreaming || report.timeline === null) return false
  return report.timeline < (leaderOf(facts)?.report.timeline ?? 0)
}
