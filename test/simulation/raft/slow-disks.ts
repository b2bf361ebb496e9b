// Tests liveness with slow disks, on a group that has no other faults.
import type { Rng } from '../engine/random.ts'
import { Violation } from './checks.ts'
import type { SimMember } from './member.ts'
import type { RaftWorld } from './world.ts'

/** The longest time that a simulated fsync takes. It equals the default of `retry_timeout`. */
const SLOWEST_SYNC_MS = 10_000
/** The time allowed for an election with fast disks, including a few split votes. */
const ELECTION_MS = 10_000
/** With slow disks, a new leader's first commit may take `ELECTION_MS` plus this many times the slowest fsync (docs/development/raft.md). */
const ELECTION_SYNCS = 12
const STEADY_COMMITS = 3

/**
 * Makes some followers' disks slow for good, and then crashes the leader or hangs its disk.
 * @throws {Violation} if no new leader commits in time
 */
export async function trySlowDisks(world: RaftWorld, rng: Rng): Promise<void> {
  const leader = world.leader()
  const voters = leader?.replica?.raft.log.membership.voters ?? []
  const others = rng.shuffle(world.members.filter((member) => member !== leader && voters.includes(member.id)))
  const majority = Math.floor(voters.length / 2) + 1
  if (!leader || others.length < majority) return
  const survivors = others.slice(0, rng.int(majority, others.length))
  const slow = survivors.slice(0, rng.pick([0, 1, 1, 2, survivors.length, survivors.length]))
  const syncMs = slow.length > 0 ? rng.between(500, rng.pick([3000, SLOWEST_SYNC_MS])) : 0
  for (const { disk } of slow) {
    disk.syncMs = syncMs * rng.pick([1, 1, rng.between(0.2, 1)])
    disk.leastSyncMs = disk.syncMs * rng.pick([1, 0.7])
  }
  await world.scheduler.run(world.scheduler.now + rng.between(0, 2 * syncMs), () => false)

  for (const member of others.slice(survivors.length)) member.crash()
  if (rng.chance(0.7)) leader.crash()
  else Object.assign(leader.disk, { leastSyncMs: 1e9, syncMs: 1e9 })
  const limitMs = Math.round(ELECTION_MS + ELECTION_SYNCS * syncMs)
  const oldTerm = Math.max(...survivors.map(({ replica }) => replica?.raft.term ?? 0))
  for (let commit = 0; commit <= STEADY_COMMITS; commit += 1) {
    if (await commitsWithin(world, survivors, oldTerm, limitMs)) continue
    const disks = survivors.map(({ id, disk }) => `${id} ${Math.round(disk.syncMs)} ms`).join(', ')
    throw new Violation('progress with slow disks', `no commit within ${limitMs} ms after ${commit}; syncs: ${disks}`)
  }
}

/** Whether a leader of a term after `oldTerm` commits a new entry within `limitMs`. */
async function commitsWithin(
  { scheduler }: RaftWorld,
  members: readonly SimMember[],
  oldTerm: number,
  limitMs: number,
): Promise<boolean> {
  const logs = members.flatMap(({ replica }) => (replica ? [replica.raft.log] : []))
  const known = Math.max(...logs.map(({ lastIndex }) => lastIndex))
  const hasCommitted = (): boolean =>
    logs.some((log) => log.committed > known && (log.term(log.committed) ?? 0) > oldTerm)
  await scheduler.run(scheduler.now + limitMs, hasCommitted)
  return hasCommitted()
}
