import { setPause } from '../faults/operator.ts'
import { bootHost, crashHost, release } from '../faults/processes.ts'
import type { Scenario } from '../scenario.ts'
import { MUTE_SERVERS, NO_LAST_LEADER } from './blind.ts'

export const leftInPause: Scenario = {
  name: 'the agent of the primary is stopped in pause, and the cluster is resumed without it',
  guard: {
    name: 'the server of a leader that was left in pause is asked itself',
    out: { filters: MUTE_SERVERS },
  },
  async play(stage) {
    const { world, leader } = stage
    setPause(world, true)
    await stage.run(20_000)
    world.heldDown.add(leader.name)
    leader.agent?.terminate()
    await stage.run(10_000)
    setPause(world, false)
    await stage.run(120_000)
    stage.expect(leader.server.isWritable, 'the primary goes on')
    release(world, leader)
    await stage.settled()
    stage.expect(stage.leader === leader, 'the primary is still the same')
  },
}

export const forgottenPrimary: Scenario = {
  name: 'all agents are stopped in pause, the cluster is resumed, and those of the standbys come back first',
  guard: leftInPause.guard,
  async play(stage) {
    const { world, leader, standbys } = stage
    setPause(world, true)
    await stage.run(20_000)
    for (const host of world.hosts.values()) {
      world.heldDown.add(host.name)
      host.agent?.terminate()
    }
    await stage.run(40_000)
    setPause(world, false)
    for (const host of standbys) release(world, host)
    await stage.run(60_000)
    stage.expect(leader.server.isWritable, 'the primary goes on')
    release(world, leader)
    await stage.settled()
    stage.expect(stage.leader === leader, 'the primary is still the same')
  },
}

export const unseenPrimary: Scenario = {
  name: 'the agent of the primary is stopped in pause, and the standbys boot after its keys have expired',
  guard: { name: 'the address of the leader outlives its session', out: { filters: NO_LAST_LEADER } },
  async play(stage) {
    const { world, leader, standbys } = stage
    setPause(world, true)
    await stage.run(20_000)
    world.heldDown.add(leader.name)
    leader.agent?.terminate()
    for (const host of standbys) crashHost(world, host)
    await stage.run(40_000)
    setPause(world, false)
    world.exemptions.end()
    for (const host of standbys) bootHost(world, host)
    await stage.run(60_000)
    release(world, leader)
    await stage.settled()
    stage.expect(stage.leader === leader, 'the primary is still the same')
  },
}
