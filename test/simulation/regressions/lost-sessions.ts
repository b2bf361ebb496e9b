import { KEYS } from '../../../src/cluster/keys/view.ts'
import { bootHost, crashHost, killAgent } from '../faults/processes.ts'
import { sessionLost } from '../faults/store.ts'
import { isolate } from '../faults/wires.ts'
import type { Scenario } from '../scenario.ts'
import { STORE } from '../store/service.ts'
import { REAL_STORES } from '../store/styles.ts'
import { DEAF_MEMBERS, MUTE_SERVERS, NO_LAST_LEADER } from './blind.ts'

export const lostWithoutAgent: Scenario = {
  name: 'the store ends the session of a leader whose agent was killed a moment ago',
  config: { synchronous_mode: true },
  options: { store: { ...REAL_STORES.zookeeper, tellsAll: false, watchDelayMs: 5 } },
  guard: {
    name: 'a primary whose agent is silent is left alone until its lease has ended',
    out: { filters: MUTE_SERVERS },
  },
  async play(stage) {
    const { world, leader } = stage
    // This waits until a synchronous standby has been chosen.
    await stage.run(15_000)
    killAgent(world, leader, true)
    stage.fault(sessionLost)
    stage.expect(!world.store.tree.keys.has(KEYS.leader), 'the lock is free at once')
    await stage.run(3000)
    const rows = world.durability.rows
    await stage.run(3000)
    stage.expect(world.durability.rows > rows, 'writes go on: the synchronous standby still follows the old leader')
    await stage.until('another one is the primary', () => stage.primary !== null && stage.primary !== leader)
    world.heldDown.clear()
    world.startAgent(leader)
    await stage.settled()
  },
}

export const lostByHealthyLeader: Scenario = {
  name: 'the store ends the session of a healthy leader',
  options: { store: { ...REAL_STORES.zookeeper, tellsAll: false, watchDelayMs: 5 } },
  guard: {
    name: 'a primary that answers keeps its role',
    out: { filters: DEAF_MEMBERS },
  },
  async play(stage) {
    const { leader } = stage
    for (let times = 0; times < 5; times++) {
      stage.fault(sessionLost)
      await stage.run(20_000)
      stage.expect(stage.primary === leader, 'there is no failover')
    }
    await stage.settled()
  },
}

export const lostBeforeAStart: Scenario = {
  name: 'the store ends the session of the leader, and a member starts that has never seen its address',
  members: ['a', 'b'],
  options: { store: { ...REAL_STORES.consul, tellsAll: true, watchDelayMs: 5 } },
  guard: { name: 'the address of the leader outlives its session', out: { filters: NO_LAST_LEADER } },
  async play(stage) {
    const { world, leader, standbys } = stage
    await stage.run(10_000)
    for (const host of standbys) crashHost(world, host)
    const reconnect = world.network.cutBothWays(leader.name, STORE)
    stage.fault(sessionLost)
    for (const host of standbys) bootHost(world, host)
    await stage.run(30_000)
    reconnect()
    await stage.settled()
  },
}

export const lostWhileCutOff: Scenario = {
  name: 'the store ends the session of a busy leader that is cut off from the store and all members',
  options: { store: { ...REAL_STORES.zookeeper, tellsAll: false, watchDelayMs: 5 } },
  guard: { name: 'a lease that has ended early is waited out', out: { filters: NO_LAST_LEADER } },
  async play(stage) {
    const { world, leader } = stage
    await stage.run(15_000)
    const reconnect = isolate(world, leader.name)
    world.store.tree.revoke(world.store.tree.keys.get(KEYS.leader)?.session ?? '')
    await stage.run(25_000)
    stage.expect(stage.primary !== null && stage.primary !== leader, 'another member has taken over')
    reconnect()
    await stage.settled()
  },
}

export const lostWhileIdle: Scenario = {
  ...lostWhileCutOff,
  name: 'the store ends the session of an idle leader that is cut off from the store and all members',
  options: { ...lostWhileCutOff.options, writeEveryMs: 3_600_000 },
  async play(stage) {
    await stage.run(60_000)
    await lostWhileCutOff.play(stage)
  },
}

export const lostWhileCutOffBeforeAStart: Scenario = {
  ...lostWhileCutOff,
  name: 'the store ends the session of a leader that is cut off, and the other members have just started',
  async play(stage) {
    const { world, leader, standbys } = stage
    await stage.run(15_000)
    for (const host of standbys) crashHost(world, host)
    const reconnect = isolate(world, leader.name)
    world.store.tree.revoke(world.store.tree.keys.get(KEYS.leader)?.session ?? '')
    for (const host of standbys) bootHost(world, host)
    await stage.until('another member has taken over', () => stage.primary !== null && stage.primary !== leader)
    reconnect()
    await stage.settled()
  },
}
