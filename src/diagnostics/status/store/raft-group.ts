import { hostsIn, rulesIn } from '../../../cluster/connections/listed-hosts.ts'
import { lastLeaderOf, sharedEnd } from '../../../cluster/keys/last-leader.ts'
import { lockOwner, memberNamed } from '../../../cluster/keys/view.ts'
import { type LostHost } from '../../../cluster/problems/concluded/dcs.ts'
import { type Found, found } from '../../../cluster/problems/table.ts'
import { hostOf, splitHostPort } from '../../../cluster/text/host-port.ts'
import { majority } from '../../../raft/core/membership.ts'
import {
  answeringMembers,
  type ClusterFacts,
  hasNoData,
  hasRecentDcsContact,
  leaderOf,
  type SeenMember,
} from '../facts.ts'
import { foreignDataProblem } from '../problems/shared-problems.ts'
import { type ClusterState } from '../reading/read-state.ts'

/**
 * What `status` finds out about the built-in Raft: a lost majority, absent voters and witnesses (voters without PostgreSQL). A member is silent if its
 * agent does not answer.
 */

interface RaftVoters {
  readonly present: readonly string[]
  readonly absent: readonly string[]
  readonly needed: number
}

/**
 * Counts the present and the absent Raft voters. A connection to a host that lost power stays open for a while, so a connected voter also counts as
 * absent if its agent does not answer and is not known to have a member key.
 */
export function raftVotersOf(facts: ClusterFacts): RaftVoters | null {
  const voters = facts.raftGroup?.members.filter(({ isVoter }) => isVoter) ?? []
  if (voters.length === 0) return null
  const goneAddresses = facts.members
    .filter(({ name, report }) => report === null && !(hasRecentDcsContact(facts) && memberNamed(facts.view, name)))
    .map(({ raftAddress }) => raftAddress)
  const addresses = (isPresent: boolean): readonly string[] =>
    voters
      .filter((one) => (one.isConnected && !goneAddresses.includes(one.address)) === isPresent)
      .map(({ address }) => address)
  return { present: addresses(true), absent: addresses(false), needed: majority(voters.length) }
}

/** Reports a lost Raft majority. Returns `null` with another DCS, or if the number of voters is not why the DCS does not answer. */
export function lostMajority(facts: ClusterFacts): Found | null {
  const votes = raftVotersOf(facts)
  if (!votes || votes.present.length >= votes.needed || hasRecentDcsContact(facts)) return null
  const { present, absent, needed } = votes
  // The last leader is named first. If a majority returns without it, the cluster may fail over and lose that leader's last commits.
  const last = lockOwner(facts.view) ?? lastLeaderOf(facts.view)
  const hosts = absent.map((one) => hostAt(facts, one)).sort((a, b) => Number(b === last) - Number(a === last))
  const survivor = bestSurvivor(facts)
  return found('raft_majority_lost', {
    teller: facts.reporter,
    present: present.length,
    needed,
    absent,
    hosts,
    survivor,
  })
}

/** Returns the member at a Raft address, or the address for a witness. */
export function hostAt({ members }: ClusterFacts, address: string): string {
  return members.find(({ raftAddress }) => raftAddress === address)?.name ?? address
}

/** The answering member with the most WAL. WAL that has diverged from the cluster's history does not count. */
function bestSurvivor(facts: ClusterFacts): string | null {
  const endOf = ({ report }: SeenMember): number => (report && sharedEnd(facts.view, report)) ?? 0
  const [best] = answeringMembers(facts)
    .filter((one) => !hasNoData(one))
    .sort((a, b) => endOf(b) - endOf(a))
  return best?.name ?? null
}

/** Reports the absent voters that are not listed as silent members, such as a witness or a member that was stopped or is long gone. */
export function absentVoters(facts: ClusterFacts): Found | null {
  const silentAddresses = facts.members.filter(({ report }) => report === null).map(({ raftAddress }) => raftAddress)
  const absent = raftVotersOf(facts)?.absent.filter((address) => !silentAddresses.includes(address)) ?? []
  // If the Raft address of a silent member is unknown, any absent voter may be that member.
  if (absent.length === 0 || silentAddresses.includes(undefined) || !hasRecentDcsContact(facts)) return null
  const lost = absent.flatMap((address) => removable(facts, address, address) ?? [])
  return found('voter_absent', { teller: facts.reporter, absent, lost })
}

/** Returns `null` if the silent member is in no group, or may still be running. */
export function lostHostOf(facts: ClusterFacts, { name, raftAddress }: SeenMember): LostHost | null {
  const isInGroup = facts.raftGroup?.members.some(({ address }) => address === raftAddress)
  if (raftAddress === undefined || !isInGroup || !hasRecentDcsContact(facts) || memberNamed(facts.view, name))
    return null
  return removable(facts, name, raftAddress)
}

/** Until a member leads and is promoted, an absent host may have the only copy of the newest commits. */
function removable(facts: ClusterFacts, member: string, address: string): LostHost | null {
  const leader = leaderOf(facts)
  if (leader === null || (leader.report.inRecovery !== false && !facts.settings.standbyCluster)) return null
  return { member, address, isListed: pgHbaListsHosts(facts) }
}

/** Lists the Raft voters that are not known to run PostgreSQL: no member has their address, and `pg_hba` does not list their host for replication. */
export function witnessesOf(facts: ClusterFacts): ClusterState['witnesses'] {
  const serverHosts = pgHbaListsHosts(facts) ? hostsIn(rulesIn(facts.view.config?.document ?? {})) : []
  // A member whose Raft address is unknown votes from the host of its REST address.
  const hostsWithoutRaftAddress = facts.members.flatMap(({ raftAddress, apiUrl }) =>
    raftAddress === undefined && apiUrl !== null ? [hostOf(apiUrl)] : [],
  )
  return (facts.raftGroup?.members ?? [])
    .filter(({ address, isVoter }) => isVoter && !facts.members.some(({ raftAddress }) => raftAddress === address))
    .filter(({ address }) => ![...serverHosts, ...hostsWithoutRaftAddress].includes(splitHostPort(address, null).host))
    .map(({ address, isConnected }) => ({ address, isConnected }))
}

/** Reports the hosts for which `member add` has changed the configuration, and whose agents have not joined. */
export function unjoinedHosts({ raftGroup, settings }: ClusterFacts): readonly Found[] {
  // If the Raft group is unknown, all hosts count as joined, so that nothing is reported.
  const joined = raftGroup?.members.map(({ address }) => splitHostPort(address, null).host) ?? settings.joiningHosts
  return settings.joiningHosts
    .filter((host) => !joined.includes(host))
    .map((host) => found('join_unfinished', { host }))
}

/**
 * Leaves out members that were removed from the Raft group. Their keys last for up to `ttl`, and their silence is no fault. A member whose agent has
 * exited because it has another cluster's data (`foreignDataProblem`) stays listed.
 */
export function withoutRemoved(facts: ClusterFacts): ClusterFacts {
  const { raftGroup, view } = facts
  const isRemoved = (member: SeenMember): boolean =>
    member.report === null &&
    member.name !== lockOwner(view) &&
    member.raftAddress !== undefined &&
    raftGroup?.members.every(({ address }) => address !== member.raftAddress) === true &&
    foreignDataProblem(facts, member) === null
  const members = facts.members.filter((member) => !isRemoved(member))
  const candidates = facts.candidates.filter(({ member }) => members.some(({ name }) => name === member))
  return { ...facts, members, candidates }
}

/** Whether `pg_hba` lists the cluster's hosts. Only then does `member remove` work, which also takes the host out of `pg_hba`. */
function pgHbaListsHosts({ view, raftGroup }: ClusterFacts): boolean {
  return !!raftGroup && hostsIn(rulesIn(view.config?.document ?? {})).includes(splitHostPort(raftGroup.self, null).host)
}
