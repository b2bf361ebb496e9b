/**
 * In failsafe mode, a primary that has lost the DCS stays up as long as all members consent, by promising not to take the leader lock. A replica that
 * has consented treats the sender of that request as the leader. It streams from that primary even if the DCS has lost its member key, because the
 * primary goes on acknowledging commits.
 * Invariant: a request alone proves nothing. A deposed primary asks too, and so may the primary of another cluster after an address was reused. So a
 * replica follows only a sender that the DCS has a record of, and only that sender's own member key can justify a rewind.
 */
import { clusterTimeline } from '../../cluster/keys/history.ts'
import { type Member, memberDataFrom } from '../../cluster/keys/member.ts'
import { version } from '../../cluster/keys/stored.ts'
import { isSyncLeader } from '../../cluster/keys/sync-state.ts'
import { type ClusterView, failsafeMembers, isLocked, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { withLastLeader } from '../leadership/facts/last-leader.ts'
import type { Memory } from '../memory.ts'
import type { GivenConsent } from '../state/consent.ts'

type FailsafeMemory = Readonly<Pick<Memory, 'consent' | 'store' | 'settings'>>

/** Returns the view with the primary to which this member has given failsafe consent as its leader. */
export function withFailsafeLeader(memory: FailsafeMemory, view: ClusterView): ClusterView {
  const sender = memory.consent.given
  // If the sender still has the lock and a member key, that key is current.
  if (!sender || (isLocked(view) && (lockOwner(view) !== sender.name || memberNamed(view, sender.name)))) return view
  const primary = entryToFollow(sender, memory, view)
  const others = view.members.filter(({ name }) => name !== sender.name)
  const members = primary ? [...others, primary].sort((a, b) => (a.name < b.name ? -1 : 1)) : others
  if (isLocked(view)) return { ...view, members }
  // The lock is free, so the sender is shown as its holder. The slot positions from its request replace those in the DCS, which it cannot update.
  const leader = { name: sender.name, version: null, session: null }
  return { ...view, members, leader, status: { ...view.status, slots: sender.slots } }
}

/**
 * The member entry by which a replica follows the sender of a failsafe request. If the sender must not be followed, the result is `null` or an
 * entry without an address. A sender without a current member key is followed only if the failsafe record has its REST address. If the DCS names a
 * later leader, the sender must also have asked for a whole `ttl`.
 */
function entryToFollow(sender: GivenConsent, { store, settings }: FailsafeMemory, view: ClusterView): Member | null {
  const { name, apiUrl } = sender
  const lastLedView = isLocked(view) ? view : (withLastLeader(store.lastLeaderView, view) ?? view)
  // The DCS names a later leader if that view or the `sync` key has another leader than the sender.
  const hasSuccessor =
    (lockOwner(lastLedView) ?? name) !== name || (view.sync.leader !== null && !isSyncLeader(view.sync, name))
  const isInFailsafeKey = (failsafeMembers(view) ?? failsafeMembers(lastLedView))?.[name] === apiUrl
  const listed = memberNamed(view, name)
  const isKeyOfAnotherHost = isInFailsafeKey && listed?.data.apiUrl !== apiUrl
  const isOutdated = (listed?.data.timeline ?? Number.POSITIVE_INFINITY) < clusterTimeline(view.history)
  if (listed?.data.connUrl && !hasSuccessor && !isKeyOfAnotherHost && !isOutdated) return listed

  // A primary stops when its lease ends unless all members consent, and a successor would refuse to consent. So a sender that has been asking for
  // consent for a whole `ttl` has no successor.
  const leadsByConsent = elapsedMs(sender.since, sender.at) >= settings.ttlMs
  if (!isInFailsafeKey || (hasSuccessor && !leadsByConsent))
    return listed && { ...listed, data: { ...listed.data, connUrl: null } }

  // The replica sends its password to this address, so an address from the DCS is preferred to the one in the request.
  const published = [listed, memberNamed(store.lastLeaderView ?? view, name), memberNamed(lastLedView, name)]
    .map((member) => member?.data)
    .find((data) => data?.apiUrl === apiUrl && data.connUrl !== null)
  // The entry has no role and no state, so that it causes neither a check for divergence nor a rebuild of this replica.
  const data = {
    conn_url: published?.connUrl ?? sender.connUrl,
    api_url: apiUrl,
    version: published?.agentVersion ?? null,
  }
  return { name, version: version('0'), session: null, data: memberDataFrom(data) }
}
