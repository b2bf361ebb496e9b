import { viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { orderFailover, requestSwitchover } from '../faults/operator.ts'
import { bootHost, crashHost } from '../faults/processes.ts'
import type { Scenario, Stage } from '../scenario.ts'
import type { Keys } from '../store/tree.ts'
import type { Host } from '../world/host.ts'
import { DEAF_MEMBERS, NO_LAST_LEADER } from './blind.ts'

const SYNCHRONOUS = {
  config: { synchronous_mode: true },
  guard: {
    name: 'the keys are compared with the WAL of the members',
    out: { filters: { ...DEAF_MEMBERS, ...NO_LAST_LEADER } },
  },
} as const

const snapshotOf = ({ world }: Stage): Keys => new Map(world.store.tree.keys)

/**
 * Takes a DCS snapshot, switches over, and lets the new leader commit while the old one is down. Then crashes the new leader too, and restores the
 * snapshot.
 */
async function restoreAfterSwitchover(stage: Stage): Promise<{ readonly behind: Host; readonly ahead: Host }> {
  const { world, leader: behind } = stage
  await stage.run(15_000)
  const snapshot = snapshotOf(stage)
  requestSwitchover(world, behind, null)
  await stage.until('the other member is the primary', () => stage.primary !== null && stage.primary !== behind)
  await stage.settled()
  const ahead = stage.leader
  await stage.run(10_000)
  crashHost(world, behind)
  await stage.run(40_000)
  crashHost(world, ahead)
  world.store.tree.restore(snapshot)
  return { behind, ahead }
}

export const staleLeaderKey: Scenario = {
  ...SYNCHRONOUS,
  name: 'a snapshot gives the lock to a member that has less WAL on the same timeline',
  members: ['a', 'b'],
  async play(stage) {
    const { behind, ahead } = await restoreAfterSwitchover(stage)
    bootHost(stage.world, ahead)
    await stage.run(3000)
    bootHost(stage.world, behind)
    await stage.settled()
  },
}

export const bestCopyIsDown: Scenario = {
  ...SYNCHRONOUS,
  name: 'after a snapshot was restored the member with the last commits starts minutes after the other',
  members: ['a', 'b'],
  async play(stage) {
    const { behind, ahead } = await restoreAfterSwitchover(stage)
    bootHost(stage.world, behind)
    await stage.run(180_000)
    bootHost(stage.world, ahead)
    await stage.settled()
  },
}

export const bestCopyIsLost: Scenario = {
  ...SYNCHRONOUS,
  name: 'after a snapshot was restored an operator ends the wait for a lost member',
  members: ['a', 'b'],
  async play(stage) {
    const { behind } = await restoreAfterSwitchover(stage)
    bootHost(stage.world, behind)
    await stage.run(60_000)
    stage.expect(behind.agent?.ha.problems.list[0]?.code === 'dcs_outdated', 'the member reports why it waits')
    orderFailover(stage.world, behind)
    await stage.until('the candidate is the primary', () => stage.primary === behind)
  },
}

export const staleSyncKey: Scenario = {
  ...SYNCHRONOUS,
  name: 'a snapshot names a synchronous standby that was replaced on the same timeline, and the primary is lost',
  async play(stage) {
    const { world, leader, standbys } = stage
    await stage.run(15_000)
    const snapshot = snapshotOf(stage)
    crashHost(world, stage.host(viewFromKeys(snapshot).sync.voters[0] ?? ''))
    await stage.run(60_000)
    for (const host of world.hosts.values()) crashHost(world, host)
    world.store.tree.restore(snapshot)
    for (const host of standbys) bootHost(world, host)
    await stage.until('a standby is promoted', () => stage.primary !== null)
    bootHost(world, leader)
    await stage.settled()
  },
}

export const staleRequest: Scenario = {
  ...SYNCHRONOUS,
  name: 'a snapshot brings back a switchover to a member that has fallen behind since',
  members: ['a', 'b'],
  async play(stage) {
    const { world, leader } = stage
    const candidate = stage.standbys[0] as Host
    await stage.run(15_000)
    requestSwitchover(world, leader, candidate)
    await stage.until('the lock is released', () => stage.holder !== leader.name)
    const snapshot = snapshotOf(stage)
    await stage.settled()
    await stage.run(15_000)
    crashHost(world, candidate)
    await stage.run(60_000)
    crashHost(world, leader)
    world.store.tree.restore(snapshot)
    bootHost(world, candidate)
    await stage.run(10_000)
    bootHost(world, leader)
    await stage.settled()
  },
}

export const thawedWithOldLock: Scenario = {
  ...SYNCHRONOUS,
  name: 'a frozen agent misses a failover, and a snapshot shows it its old lock',
  async play(stage) {
    const { world, leader } = stage
    await stage.run(15_000)
    const snapshot = snapshotOf(stage)
    leader.agent?.process.freeze()
    await stage.run(60_000)
    world.store.tree.restore(snapshot)
    leader.agent?.process.thaw({ timersFirst: false })
    await stage.run(10_000)
    await stage.settled()
  },
}

export const newerPrimaryGoesDown: Scenario = {
  ...SYNCHRONOUS,
  name: 'after a snapshot was restored a member sees a primary on a newer timeline, which then goes down',
  members: ['a', 'b'],
  async play(stage) {
    const { world, leader: behind } = stage
    const ahead = stage.host(behind.name === 'a' ? 'b' : 'a')
    await stage.run(15_000)
    const snapshot = snapshotOf(stage)
    requestSwitchover(world, behind, null)
    await stage.until(
      'the other member has the lock',
      () => viewFromKeys(world.store.tree.keys).leader?.name === ahead.name,
    )
    crashHost(world, behind)
    await stage.until('the other member is the primary', () => stage.primary === ahead)
    await stage.run(40_000)
    const reconnect = world.network.cut(ahead.name, 'store')
    world.store.tree.restore(snapshot)
    bootHost(world, behind)
    await stage.until('it gives the lock back', () => viewFromKeys(world.store.tree.keys).leader === null)
    crashHost(world, ahead)
    await stage.run(120_000)
    stage.expect(stage.primary === null, 'it waits for the member that has the last commits')
    reconnect()
    bootHost(world, ahead)
    await stage.settled()
  },
}
