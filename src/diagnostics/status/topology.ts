import type { ClusterState, MemberState } from './state.ts'
import { treesOf } from './trees.ts'

/** How a member is connected to the one above it. `streaming`: its upstream does not say in which mode. */
export type LinkKind = 'sync' | 'quorum' | 'async' | 'streaming' | 'none'

const ORDER: readonly LinkKind[] = ['sync', 'quorum', 'async', 'streaming', 'none']

/** A box of the replication diagram. */
export interface TopologyNode {
  readonly name: string
  /** `null`: an address outside the cluster, such as the source of a standby cluster. */
  readonly member: MemberState | null
  /** `null`: a root. */
  readonly link: LinkKind | null
  readonly downstream: readonly TopologyNode[]
}

/** Each replica below its upstream member, the leader's tree first. A member that does not stream stands below the leader, with the link `none`. */
export function topologyOf({
  members,
  lockOwner,
}: Pick<ClusterState, 'members' | 'lockOwner'>): readonly TopologyNode[] {
  const leader = (members.find(({ isLeader }) => isLeader) ?? members.find(({ name }) => name === lockOwner))?.name
  const parentOf = ({ name, isStreaming, upstream }: MemberState): string | null =>
    (isStreaming ? upstream : null) ?? (name === leader ? null : (leader ?? null))
  const names = new Set(members.map(({ name }) => name))
  const outside = new Set(members.flatMap((one) => parentOf(one) ?? []).filter((name) => !names.has(name)))
  const boxes = [
    ...[...outside].map((name) => ({ name, member: null })),
    ...members
      .toSorted((a, b) => ORDER.indexOf(linkOf(a)) - ORDER.indexOf(linkOf(b)))
      .map((member) => ({ name: member.name, member })),
  ]
  const trees = treesOf(
    boxes,
    ({ name }) => name,
    ({ member }) => member && parentOf(member),
  )
  const hasLeader = (tree: (typeof trees)[number]): number => Number(tree.some(({ item }) => item.name === leader))
  const roots: TopologyNode[] = []
  // The list that takes the next box of each depth.
  const levels = [roots]
  for (const { item, depth } of trees.toSorted((a, b) => hasLeader(b) - hasLeader(a)).flat()) {
    const downstream: TopologyNode[] = []
    levels[depth]?.push({ ...item, link: depth === 0 || !item.member ? null : linkOf(item.member), downstream })
    levels[depth + 1] = downstream
  }
  return roots
}

function linkOf({ isStreaming, syncState }: MemberState): LinkKind {
  if (!isStreaming) return 'none'
  if (syncState === null) return 'streaming'
  // `potential` confirms no commit yet.
  return syncState === 'sync' || syncState === 'quorum' ? syncState : 'async'
}
