import { walEnd } from '../../../src/cluster/wal/wal-end.ts'
import { cutReplication, requestSwitchover } from '../faults/operator.ts'
import { bootHost, crashHost, release } from '../faults/processes.ts'
import type { Scenario } from '../scenario.ts'
import { mishearing } from '../world/filters.ts'
import type { Host } from '../world/host.ts'
import { SHUTDOWN_POSITION } from './blind.ts'

export const replicationBreaksInSwitchover: Scenario = {
  name: 'replication breaks during a switchover',
  options: { writeEveryMs: 10 },
  guard: {
    name: 'the lock is released only for a member that has the shutdown checkpoint',
    out: {
      filters: {
        ...SHUTDOWN_POSITION.out.filters,
        ...mishearing((answer) =>
          answer.kind === 'reachable' ? { ...answer, lsn: walEnd(answer.lsn + 100_000) } : answer,
        ),
      },
    },
  },
  async play(stage) {
    const { world, leader, standbys } = stage
    requestSwitchover(world, leader, standbys[0] as Host)
    await stage.until('the stop begins', () => leader.agent?.ha.postgres.state === 'stopping')
    const repair = cutReplication(world, standbys)
    await stage.run(10_000)
    stage.expect(stage.primary === leader, 'the old primary has resumed')
    repair()
    await stage.settled()
  },
}

export const candidateDiesAfterRelease: Scenario = {
  name: 'the candidate of a switchover dies when the lock is released, and the third member lags',
  guard: SHUTDOWN_POSITION,
  async play(stage) {
    const { world, leader } = stage
    const [candidate, third] = stage.standbys as [Host, Host]
    const repair = cutReplication(world, [third])
    await stage.run(3000)
    requestSwitchover(world, leader, candidate)
    await stage.until('the lock is released', () => stage.holder === undefined)
    crashHost(world, candidate)
    await stage.until('the old primary leads again', () => stage.primary === leader)
    repair()
    bootHost(world, candidate)
    await stage.settled()
  },
}

export const agentEndsWithLaggingReplicas: Scenario = {
  name: 'the agent of the primary is shut down while its replicas lag',
  guard: SHUTDOWN_POSITION,
  async play(stage) {
    const { world, leader, standbys } = stage
    const repair = cutReplication(world, standbys)
    await stage.run(3000)
    world.heldDown.add(leader.name)
    leader.server.disk.factor = 1000
    leader.agent?.terminate()
    await stage.run(45_000)
    stage.expect(stage.holder === leader.name, 'the lock is kept during a shutdown that takes longer than ttl')
    await stage.until('the agent has ended', () => leader.agent === null, 1_000_000)
    leader.server.disk.factor = 1
    await stage.run(60_000)
    release(world, leader)
    await stage.until('the old primary leads again', () => stage.primary === leader)
    repair()
    await stage.settled()
  },
}
