import type { MembershipChange } from '../../../src/raft/core/membership.ts'
import { NOBODY } from '../../../src/raft/core/membership.ts'
import type { Rng } from '../engine/random.ts'
import type { SimMember } from './member.ts'
import type { RaftWorld } from './world.ts'

/**
 * Changes leaders so fast that none of them replicates its entries to all members. Logs diverge, members restart during votes, and
 * membership changes overtake each other. What happens once in years in production happens many times a minute here.
 */
export function shortReigns(world: RaftWorld, rng: Rng): void {
  const { network, scheduler } = world
  const changes = rng.chance(0.4) ? 2 : 0
  const restartRate = rng.pick([0, 0.3, 0.9])
  const meanMs = rng.pick([8, 20, 60, 300])
  const slowRate = rng.pick([0, 0.2, 0.5])
  const cutRate = rng.pick([0, 0, 0.2, 0.4])
  const syncMs = rng.pick([2, 2, 30])
  const round = (left: number): void => {
    if (world.isCalm) return
    network.heal()
    for (const { disk } of world.members) disk.syncMs = left > 0 ? syncMs : 2
    if (left === 0) return
    spoilWires(world, rng, cutRate)
    network.slowRate = slowRate
    network.slowMs = meanMs
    if (rng.chance(0.7)) network.lagMs.set(rng.pick(world.members).id, rng.between(8, 40))
    for (const leader of world.leaders()) makeWork(world, leader, rng, changes)
    for (const member of rng.shuffle(world.members).slice(0, rng.int(1, 3))) {
      scheduler.after(rng.between(0, 3), () => makeCampaign(world, member))
      if (rng.chance(restartRate)) restartSoon(world, rng.pick(world.members), rng)
    }
    scheduler.after(rng.exponential(meanMs), () => round(left - 1))
  }
  round(rng.int(5, 40))
}

/** Makes some links deliver only short messages, and cuts others. */
function spoilWires({ members, network }: RaftWorld, rng: Rng, cutRate: number): void {
  const blackRate = rng.pick([0, 0.3, 0.6, 0.9])
  for (const { id: from } of members) {
    for (const { id: to } of members) {
      if (rng.chance(blackRate)) network.blackHoles.add(`${from}>${to}`)
      if (rng.chance(cutRate)) network.cut.add(`${from}>${to}`)
    }
  }
}

/**
 * Submits commands without effect to the leader, to fill its log. Sometimes also reports its connections as renewed, or proposes membership changes.
 */
function makeWork(world: RaftWorld, leader: SimMember, rng: Rng, changes: number): void {
  const { replica } = leader
  if (!replica) return
  for (let i = rng.int(0, 3); i > 0; i -= 1) replica.submit({ kind: 'expire', lease: 'nobody', renewal: 0 }, () => {})
  if (rng.chance(0.2))
    for (const { id } of world.members) {
      replica.raft.reportLost(id)
      replica.raft.reportConnected(id)
    }
  for (let i = rng.int(0, changes); i > 0; i -= 1) {
    const change = anyChange(world, leader, rng)
    if (change) replica.raft.proposeMembership(change)
  }
  leader.pump()
}

function anyChange(world: RaftWorld, { replica }: SimMember, rng: Rng): MembershipChange | null {
  const { voters, learners } = replica?.raft.log.membership ?? NOBODY
  const strangers = world.members.filter(({ id }) => !voters.includes(id) && !learners.includes(id))
  const possible: MembershipChange[] = [
    ...learners.map((id) => ({ kind: 'promote', id }) as const),
    ...strangers.map(({ id }) => ({ kind: 'add-learner', id }) as const),
    ...(voters.length > 2 ? voters.map((id) => ({ kind: 'remove', id }) as const) : []),
  ]
  return possible.length === 0 ? null : rng.pick(possible)
}

/** Makes the member campaign, as if its leader had asked it to or its election timeout had passed. */
export function makeCampaign(world: RaftWorld, member: SimMember): void {
  const raft = member.replica?.raft
  if (!raft || world.isCalm) return
  const { leader, term } = raft
  if (leader === null) {
    raft.campaign()
    member.pump()
  } else member.step({ from: leader, to: member.id, term, body: { kind: 'campaign-now' } })
}

/** Crashes and restarts the member within a few milliseconds, which usually falls in the middle of an election. */
function restartSoon(world: RaftWorld, member: SimMember, rng: Rng): void {
  world.scheduler.after(rng.between(1, 12), () => {
    if (world.isCalm) return
    if (rng.chance(0.7)) {
      member.crash()
      world.scheduler.after(rng.exponential(3), () => member.start())
    } else member.powerCut = { restartMs: 3 }
  })
}
