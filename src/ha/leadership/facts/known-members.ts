/**
 * Which other members an election or a handover has to consider. The DCS alone does not list them all, because a member key expires while its server
 * may still have the last commits.
 */
import { isVersionBelow, type Member, mayBePromoted } from '../../../cluster/keys/member.ts'
import { isSyncMember } from '../../../cluster/keys/sync-state.ts'
import { isNofailover } from '../../../cluster/keys/tags.ts'
import { failsafeMembers } from '../../../cluster/keys/view.ts'
import { FIRST_WITH_DEFAULT_QUORUM } from '../../../cluster/version.ts'
import type { PeerAddress } from '../../../ports/peers.ts'
import { type ClusterFacts, isQuorumActive, isSyncActive, type OwnFacts } from './facts.ts'

/** Another member as the DCS shows it. */
export interface KnownMember {
  readonly name: string
  /** `null`: it has published none. */
  readonly address: PeerAddress | null
  readonly isNofailover: boolean
}

export function addressOf({ name, data }: Member): PeerAddress | null {
  const { apiUrl, state } = data
  return apiUrl === null ? null : { name, apiUrl, ...(state === 'stopped' ? { stopped: true } : {}) }
}

export function addressesOf(members: readonly Member[]): readonly PeerAddress[] {
  return members.map(addressOf).filter((address) => address !== null)
}

export function knownMember(member: Member): KnownMember {
  return { name: member.name, address: addressOf(member), isNofailover: isNofailover(member.data.tags) }
}

/**
 * All other members that may exist, each with the newest data about it. They come from the last view that had a leader (`lastLeaderView`), the `failsafe`
 * key and the current view, because the key of a member that has lost the DCS expires although that member may have the best copy.
 */
export function otherMembers({
  view,
  settings,
  name: self,
  lastLeaderView,
}: Pick<OwnFacts, 'view' | 'settings' | 'name' | 'lastLeaderView'>): readonly KnownMember[] {
  const known = new Map<string, KnownMember>()
  for (const member of lastLeaderView?.members ?? []) known.set(member.name, knownMember(member))
  const failsafeUrls = settings.failsafeMode ? (failsafeMembers(view) ?? {}) : {}
  for (const [name, apiUrl] of Object.entries(failsafeUrls))
    known.set(name, { name, address: { name, apiUrl }, isNofailover: false })
  for (const member of view.members) known.set(member.name, knownMember(member))
  known.delete(self)
  return [...known.values()]
}

export function otherAddresses(facts: Parameters<typeof otherMembers>[0]): readonly PeerAddress[] {
  return otherMembers(facts).flatMap(({ address }) => address ?? [])
}

/**
 * Returns those of `members` that count as having every acknowledged commit. With synchronous replication these are the ones that the `sync` key
 * names. Without it, none is left out.
 */
export function withEveryCommit(cluster: ClusterFacts, members: readonly KnownMember[]): readonly KnownMember[] {
  return isSyncActive(cluster) ? members.filter(({ name }) => isSyncMember(cluster.view.sync, name)) : members
}

/**
 * The members whose keys in the DCS let them succeed the leader `name`. They have no `nofailover` tag, and match the candidate and the site of the
 * switchover or failover `request`, if it names those.
 */
export function successorCandidates(
  question: Pick<OwnFacts, 'view' | 'settings' | 'name' | 'request'>,
): readonly Member[] {
  const { view, name, request } = question
  // In synchronous mode a successor must be in the `sync` key, with two exceptions. A manual failover (a request that
  // names no leader) accepts the loss of commits. And quorum mode can elect a member that the key leaves out, by its
  // votes. A switchover does so only for a named candidate, and not for an older agent, which may stand back.
  const isByVotes = ({ data }: Member): boolean =>
    isQuorumActive(question) &&
    (!request || (request.candidate !== null && !isVersionBelow(data.agentVersion, FIRST_WITH_DEFAULT_QUORUM)))
  const needsSyncKey = isSyncActive(question) && request?.leader !== null
  return view.members
    .filter((member) => member.name !== name && mayBePromoted(member))
    .filter((member) => member.name === (request?.candidate ?? member.name))
    .filter((member) => request?.site === undefined || member.data.site === request.site)
    .filter((member) => !needsSyncKey || isSyncMember(view.sync, member.name) || isByVotes(member))
}
