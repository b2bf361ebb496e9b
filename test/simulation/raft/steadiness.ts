import { Violation } from './checks.ts'
import type { SimMember } from './member.ts'
import type { RaftWorld } from './world.ts'

/** How long the two checks of `tryPatience` take together. */
export const STEADINESS_MS = 20_000
const AWAY_MS = 5000
/** The time allowed for a leader that hears no member to step down, and for the other members to elect a new one. */
const NOTICE_MS = 7000

/** In a group without other faults, a member that returns must not depose the leader, and a leader that hears no member must step down. */
export function tryPatience(world: RaftWorld): void {
  const { scheduler } = world
  const leader = world.leader()
  const raft = leader?.replica?.raft
  if (!leader || !raft) return
  const { term } = raft
  const { voters } = raft.log.membership
  const present = world.members.filter(({ id }) => voters.includes(id))
  const follower = present.find((member) => member !== leader)
  // If a voter is missing already, the loss of another one might cost the majority.
  if (!follower || present.length < 3 || present.length < voters.length) return
  cutOff(world, follower)
  scheduler.after(AWAY_MS, () => world.network.cut.clear())
  scheduler.after(2 * AWAY_MS, () => {
    if (!raft.isLeader || raft.term !== term) {
      throw new Violation('steadiness', `${follower.id} was away, and when it came back ${leader.id} lost the lead`)
    }
    deafen(world, leader)
    let before = 0
    scheduler.after(NOTICE_MS, () => {
      before = world.answered()
    })
    scheduler.after(STEADINESS_MS - 2 * AWAY_MS - 1, () => {
      if (world.answered() - before < 10) {
        throw new Violation('progress', `${leader.id} hears nobody, and keeps the others from having another leader`)
      }
    })
  })
}

function cutOff(world: RaftWorld, member: SimMember): void {
  deafen(world, member)
  for (const { id } of world.members) world.network.cut.add(`${member.id}>${id}`)
}

function deafen(world: RaftWorld, member: SimMember): void {
  for (const { id } of world.members) world.network.cut.add(`${id}>${member.id}`)
}
