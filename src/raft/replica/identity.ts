import type { MembershipChange } from '../core/membership.ts'
import { memberIds } from '../core/membership.ts'
import { type Membership, type NodeId, nodeId } from '../core/types.ts'

/**
 * A node ID joins the address with `incarnation`, which is random for each new data directory. A member that comes back with an empty disk has
 * forgotten its votes, so it must count as a new member even at the same address.
 */
export function makeNodeId(address: string, incarnation: string, isVoter = true): NodeId {
  return nodeId(`${address}#${incarnation}${isVoter ? '' : LASTING_LEARNER}`)
}

const LASTING_LEARNER = '-learner'

/** Whether the member gets a vote once it has caught up. The node ID says so, because every leader knows it, even after a `recover`. */
export function mayVote(id: NodeId): boolean {
  return !id.endsWith(LASTING_LEARNER)
}

/** Whether the member has the place in the group that it is meant to keep. */
export function isSeated({ voters, learners }: Membership, id: NodeId): boolean {
  return voters.includes(id) || (!mayVote(id) && learners.includes(id))
}

export function addressOf(id: NodeId): string {
  const end = id.lastIndexOf('#')
  return end < 0 ? id : id.slice(0, end)
}

export type Admission =
  | { readonly kind: 'voter' }
  | { readonly kind: 'learner' }
  | { readonly kind: 'change'; readonly change: MembershipChange }

/**
 * Returns the next step towards making `id` a member. The caller repeats it until `id` belongs to the group. An earlier member at the same address
 * is removed first, which needs a majority without it.
 */
export function nextJoinStep(membership: Membership, id: NodeId): Admission {
  if (membership.voters.includes(id)) return { kind: 'voter' }
  if (membership.learners.includes(id)) return { kind: 'learner' }
  const former = memberAt(membership, addressOf(id))
  if (former) return { kind: 'change', change: { kind: 'remove', id: former } }
  return { kind: 'change', change: { kind: 'add-learner', id } }
}

export function memberAt(membership: Membership, address: string): NodeId | null {
  return memberIds(membership).find((id) => addressOf(id) === address) ?? null
}
