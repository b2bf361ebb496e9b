/**
 * Reports missing redundancy in `status`. A cluster that is meant to survive the loss of one host is healthy only if it
 * would survive it now.
 */

import { type Redundancy } from '../../../cluster/problems/concluded/redundancy.ts'
import { type Found, found } from '../../../cluster/problems/table.ts'
import type { Problem } from '../../../cluster/reports/problem.ts'
import type { Layout, Obstacle } from '../../../ha/leadership/succession/outcome.ts'
import {
  answeringMembers,
  type ClusterFacts,
  hasProblem,
  hasRecentDcsContact,
  isPrimary,
  leaderOf,
  type SeenMember,
  successors,
} from '../facts.ts'
import { absentVoters } from '../store/raft-group.ts'
import { storeProblems } from '../store/store-servers.ts'
import { verdictOf } from '../verdict.ts'
import { servesClients, VERDICTS } from '../verdict-codes.ts'
import { singlePointsOfFailure } from './forecast.ts'
import { layoutOf } from './leader-loss.ts'
import { ownNamesText } from './own-standby-names.ts'
import { lockedOutText, otherAccessRules, refusedLogins } from './rehearsal.ts'
import { brokenLinks, lateStandbysText } from './slow-failover.ts'
import { candidateWords, takeoverOf } from './takeover.ts'

/** Reports that no standby could take over from the leader. That is only a warning while the verdict on some candidate is uncertain. */
export function noSuccessorProblem(facts: ClusterFacts): Found | null {
  const { members, settings, candidates } = facts
  if (members.length < 2 || leaderOf(facts) === null || settings.standbyCluster || successors(facts).length > 0)
    return null
  return found('no_successor', {
    objections: candidates.map((candidate) => `${candidate.member} ${candidateWords(facts, candidate)}`),
    isUncertain: candidates.some((candidate) => takeoverOf(facts, candidate).unknown),
  })
}

/**
 * Reports that no standby receives the primary's commits. It is only a note, because the standby's own problem decides the exit code. A cluster
 * that is meant to have one server gets no such note.
 */
export function singleCopyProblem(facts: ClusterFacts): Found | null {
  const { members, view, raftGroup, settings } = facts
  const leader = leaderOf(facts)
  if (!leader || !isPrimary(leader) || !VERDICTS[verdictOf(facts).code].canWrite) return null
  if (leader.report.standbys.length > 0 || answeringMembers(facts).some(({ report }) => report.isStreaming)) return null
  // The problem `strict_mode_suspended` already says that commits have only one copy.
  if (hasProblem(leader.report, 'strict_mode_suspended')) return null
  // A member that was shut down leaves the list of members, but stays a Raft voter or keeps its slot.
  const hasAbsent = raftGroup ? absentVoters(facts) !== null : view.status.retainSlots.length > 1
  // For a single member, `expect_redundancy` decides. If it is not set, the note appears only if another member seems to be absent.
  if (members.length < 2 && !(settings.expectsRedundancy ?? hasAbsent)) return null
  return found('single_copy', { leader: leader.name })
}

/**
 * Lists what would make a failover fail: faults of the DCS, refused logins, single points of failure, blocked connections and differing pg_hba.conf
 * rules.
 */
export function missingRedundancy(facts: ClusterFacts, memberProblems: readonly Problem[]): readonly Found[] {
  const rules = otherAccessRules(facts)
  const layout = layoutOf(facts)
  // `storeProblems` reports the quorum of an external DCS. That DCS is left out of the forecast for the hosts, where a lost quorum would hide another
  // reason why a host is a single point of failure.
  const layoutWithoutExternalDcs = layout?.voters?.isExternal ? { ...layout, voters: null } : layout
  return [
    ...storeProblems(facts, layout),
    ...refusedLogins(facts),
    ...singlePointProblems(facts, layoutWithoutExternalDcs, memberProblems),
    ...brokenLinks(facts).map((link) => found('link_broken', { link })),
    ...(rules ? [rules] : []),
  ]
}

/** Reports single points of failure, unless their cause is already listed: a broken replica, an absent voter, a refused login, or the lack of a successor. */
function singlePointProblems(
  facts: ClusterFacts,
  layout: Layout | null,
  memberProblems: readonly Problem[],
): readonly Found[] {
  if (!layout || !hasRecentDcsContact(facts) || !servesClients(verdictOf(facts))) return []
  const isBroken = ({ name, report }: SeenMember): boolean =>
    name !== layout.leader &&
    !report?.isStreaming &&
    memberProblems.some(({ member, severity }) => member === name && severity !== 'note')
  if (facts.members.some(isBroken) || absentVoters(facts) || noSuccessorProblem(facts)) return []
  // With fewer than three hosts, a single point of failure is reported only if `expect_redundancy` asks for it, or is unset and a failover seems
  // intended.
  const isSmall = (layout.voters?.total ?? facts.members.length) < 3
  if (isSmall && !(facts.settings.expectsRedundancy ?? isMeantToFailOver(facts, layout))) return []
  // If a successor would lack a standby only because a login is refused, that refusal is already reported.
  const isLockedOut = lockedOutText(facts, layout.leader) !== ''
  const points = singlePointsOfFailure(layout).filter(({ obstacle }) => obstacle !== 'no standby' || !isLockedOut)
  return points.map(({ obstacle, text, todo }) => {
    const unready = memberProblems.flatMap(({ reason, member }) =>
      reason === 'not_ready' && member !== layout.leader ? (member ?? []) : [],
    )
    const isPassing = unready.length > 0 && obstacle !== 'no quorum'
    const cure: Redundancy = isPassing
      ? { needs: 'patience', unready }
      : { ...remedyFor(facts, layout, obstacle, todo), isSmall }
    return found('no_redundancy', { risk: text, cure })
  })
}

function remedyFor(facts: ClusterFacts, { leader }: Layout, obstacle: Obstacle, advice: string) {
  if (obstacle === 'no named standby')
    return {
      needs: 'setting',
      advice: `${ownNamesText(facts, leader) ?? 'A standby has its own list'}. ${advice}`,
    } as const
  if (obstacle !== 'no standby') return { needs: 'member', advice } as const
  const add = 'Add or start a server that can be a synchronous standby.'
  return { needs: 'standby', advice: `${lateStandbysText(facts, leader)} ${add}`.trimStart() } as const
}

/**
 * Whether the cluster is assumed to want a failover. With the built-in Raft that takes three configured voters. Another DCS records no former
 * members, so there any cluster of more than one member counts.
 */
function isMeantToFailOver({ raftGroup, members }: ClusterFacts, { voters }: Layout): boolean {
  return voters ? (raftGroup?.configured?.length ?? 0) >= 3 : members.length > 1
}
