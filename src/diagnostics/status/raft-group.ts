import { hostsIn, rulesIn } from '../../cluster/connections/listed-hosts.ts'
import { lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { hostOf, splitHostPort } from '../../cluster/text/host-port.ts'
import { namesText } from '../../cluster/text/quantities.ts'
import { majority } from '../../raft/core/membership.ts'
import type { Found } from './causes.ts'
import { commandLine } from './command-line.ts'
import { type ClusterFacts, hearsStore, leaderOf, type SeenMember } from './facts.ts'
import { foreignDataText } from './outsiders.ts'

interface Votes {
  readonly present: readonly string[]
  readonly absent: readonly string[]
  readonly needed: number
}

/** A connection to a host that lost power stays open for a while, so a member that gives no sign at all counts as absent too. */
export function votesOf(facts: ClusterFacts): Votes | null {
  const voters = facts.raftGroup?.members.filter(({ isVoter }) => isVoter) ?? []
  if (voters.length === 0) return null
  const gone = facts.members
    .filter(({ name, report }) => report === null && !(hearsStore(facts) && memberNamed(facts.view, name)))
    .map(({ raftAddress }) => raftAddress)
  const addresses = (isPresent: boolean): readonly string[] =>
    voters.filter((one) => (one.isConnected && !gone.includes(one.address)) === isPresent).map(({ address }) => address)
  return { present: addresses(true), absent: addresses(false), needed: majority(voters.length) }
}

/** Reports a lost Raft majority. Returns `null` with another DCS, or if the number of voters is not why the DCS is silent. */
export function lostMajority(facts: ClusterFacts): Found | null {
  const votes = votesOf(facts)
  if (!votes || votes.present.length >= votes.needed || hearsStore(facts)) return null
  const { present, absent, needed } = votes
  return {
    severity: 'error',
    text: `the Raft group has lost its quorum: ${facts.teller} reaches ${present.length} of ${present.length + absent.length} voters, and ${needed} are needed`,
    todo: `Start the agents at ${namesText(absent)}, or repair the network to them. If they are lost for good, run matriarchctl recover on a host that is left.`,
  }
}

/** Reports the absent voters that are not listed as silent members, such as a witness or a member that was stopped or is long gone. */
export function absentVoters(facts: ClusterFacts): Found | null {
  const silent = facts.members.filter(({ report }) => report === null).map(({ raftAddress }) => raftAddress)
  const absent = votesOf(facts)?.absent.filter((address) => !silent.includes(address)) ?? []
  // A member of an older release does not publish its address.
  if (absent.length === 0 || silent.includes(undefined) || !hearsStore(facts)) return null
  const removal = listsHosts(facts)
    ? 'run matriarchctl member replace or, without a new host, matriarchctl member remove'
    : 'add another and run matriarchctl raft remove'
  return {
    severity: 'warning',
    text: `${facts.teller} does not reach the Raft ${absent.length === 1 ? 'voter' : 'voters'} at ${namesText(absent)}`,
    todo: `Start the agent there, or repair the network.${mayAdviseRemoval(facts) ? ` If the host is gone for good, ${removal}.` : ''}`,
  }
}

/** Until a member leads, an absent host may have the only copy of the newest commits. */
function mayAdviseRemoval(facts: ClusterFacts): boolean {
  return leaderOf(facts) !== null
}

/**
 * Returns the command that removes a silent member from the Raft group. Returns `null` if the member is in no group or may still be
 * running, or if the group cannot be changed now.
 */
export function removalAdvice(facts: ClusterFacts, { name, raftAddress }: SeenMember): string | null {
  const isInGroup = facts.raftGroup?.members.some(({ address }) => address === raftAddress)
  if (raftAddress === undefined || !isInGroup || !hearsStore(facts) || memberNamed(facts.view, name)) return null
  if (!mayAdviseRemoval(facts)) return null
  if (!listsHosts(facts)) return commandLine`matriarchctl raft remove ${raftAddress}`
  const { host } = splitHostPort(raftAddress, null)
  return commandLine`matriarchctl member replace ${host} NAME=ADDRESS --ca DIRECTORY or, without a new host, matriarchctl member remove ${host}`
}

/** A voter that is no member. One that is not connected may also be a member whose agent was stopped. */
export interface Witness {
  readonly address: string
  readonly isConnected: boolean
}

export function witnessesOf(facts: ClusterFacts): readonly Witness[] {
  const servers = listsHosts(facts) ? hostsIn(rulesIn(facts.view.config?.document ?? {})) : []
  // A member of an older release does not publish its Raft address, but it is on the host of its REST address.
  const unplaced = facts.members.flatMap(({ raftAddress, apiUrl }) =>
    raftAddress === undefined && apiUrl !== null ? [hostOf(apiUrl)] : [],
  )
  return (facts.raftGroup?.members ?? [])
    .filter(({ address, isVoter }) => isVoter && !facts.members.some(({ raftAddress }) => raftAddress === address))
    .filter(({ address }) => ![...servers, ...unplaced].includes(splitHostPort(address, null).host))
    .map(({ address, isConnected }) => ({ address, isConnected }))
}

/** Reports the hosts for which `member add` has changed the configuration, and whose agents have not joined. */
export function unjoinedHosts({ raftGroup, settings }: ClusterFacts): readonly Found[] {
  const joined = raftGroup?.members.map(({ address }) => splitHostPort(address, null).host) ?? settings.joiningHosts
  return settings.joiningHosts
    .filter((host) => !joined.includes(host))
    .map((host) => ({
      severity: 'warning',
      text: `member add is unfinished: the host ${host} has not joined the Raft group`,
      todo: commandLine`Install the files that it wrote on that host, and start the agent there. If the address is wrong, run matriarchctl member remove ${host}`,
    }))
}

/** Leaves out members that were removed from the Raft group. Their keys last for up to `ttl`, and their silence is no fault. */
export function withoutRemoved(facts: ClusterFacts): ClusterFacts {
  const { raftGroup, view } = facts
  const isRemoved = (member: SeenMember): boolean =>
    member.report === null &&
    member.name !== lockOwner(view) &&
    member.raftAddress !== undefined &&
    raftGroup?.members.every(({ address }) => address !== member.raftAddress) === true &&
    foreignDataText(facts, member) === null
  const members = facts.members.filter((member) => !isRemoved(member))
  const candidates = facts.candidates.filter(({ member }) => members.some(({ name }) => name === member))
  return { ...facts, members, candidates }
}

/** Whether `pg_hba` lists the cluster's hosts. Only then does `member remove` work, which also takes the host out of `pg_hba`. */
function listsHosts({ view, raftGroup }: ClusterFacts): boolean {
  return !!raftGroup && hostsIn(rulesIn(view.config?.document ?? {})).includes(splitHostPort(raftGroup.self, null).host)
}
