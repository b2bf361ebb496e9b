// The membership of a Raft group, and its majorities. Learners receive the log, but only voters count in elections and for commits.

import type { Membership, NodeId } from './types.ts'

export const NOBODY: Membership = { voters: [], learners: [] }

/** One step from one membership to the next. A majority before a single step and a majority after it always share a voter. */
export type MembershipChange =
  | { readonly kind: 'add-learner'; readonly id: NodeId }
  | { readonly kind: 'promote'; readonly id: NodeId }
  | { readonly kind: 'remove'; readonly id: NodeId }

/** @returns the membership after the step, or why there is no such step */
export function applyMembershipChange(current: Membership, change: MembershipChange): Membership | string {
  const { voters, learners } = current
  const { id } = change
  switch (change.kind) {
    case 'add-learner':
      if (isMember(current, id)) return `${id} belongs to the group already`
      return { voters, learners: [...learners, id] }
    case 'promote':
      if (!learners.includes(id)) return `${id} is no learner`
      return { voters: [...voters, id], learners: learners.filter((one) => one !== id) }
    case 'remove':
      if (!isMember(current, id)) return `${id} does not belong to the group`
      if (voters.length === 1 && voters[0] === id) return `${id} is the only voter`
      return { voters: voters.filter((one) => one !== id), learners: learners.filter((one) => one !== id) }
  }
}

export function memberIds({ voters, learners }: Membership): NodeId[] {
  return [...voters, ...learners]
}

export function isMember({ voters, learners }: Membership, id: NodeId): boolean {
  return voters.includes(id) || learners.includes(id)
}

export function majority(voters: number): number {
  return Math.floor(voters / 2) + 1
}

export type Tally = 'won' | 'lost' | 'open'

/** Counts the votes of an election. Answers from members that are not voters are ignored. */
export function tally(voters: readonly NodeId[], votes: ReadonlyMap<NodeId, boolean>): Tally {
  const needed = majority(voters.length)
  const granted = voters.filter((id) => votes.get(id) === true).length
  const open = voters.filter((id) => !votes.has(id)).length
  if (voters.length > 0 && granted >= needed) return 'won'
  return granted + open < needed ? 'lost' : 'open'
}

/** The highest value of `reached`, such as a log index, that a majority of the voters has reached. */
export function reachedByMajority(voters: readonly NodeId[], reached: (id: NodeId) => number): number {
  const sorted = voters.map(reached).sort((a, b) => b - a)
  return sorted[majority(voters.length) - 1] ?? 0
}
