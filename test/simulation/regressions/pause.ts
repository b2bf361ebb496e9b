import assert from 'node:assert/strict'
import { setPause } from '../faults/operator.ts'
import { bootHost, crashHost, killAgent, release } from '../faults/processes.ts'
import { copiedDataFiles } from '../pg/data.ts'
import type { Scenario, Stage } from '../scenario.ts'
import { overriding } from '../world/filters.ts'
import type { Host } from '../world/host.ts'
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

/**
 * Pauses the cluster, and then acts as a DBA who stops the primary and starts a restore from the archive in its place. The restore takes about 100 s.
 */
async function beginRestore(stage: Stage, { server }: Host, beforeStop: () => void): Promise<void> {
  const files = server.files ?? assert.fail()
  const backup = { ...copiedDataFiles(files, files.position), standbySignal: false }
  setPause(stage.world, true)
  await stage.run(20_000)
  beforeStop()
  server.postmaster?.stop('fast')
  await stage.until('it has stopped', () => server.postmaster === null)
  const archiveEnd = files.position.lsn
  const bytesPerSecond = Math.ceil((archiveEnd - backup.position.lsn) / 100)
  server.files = { ...backup, restore: { archiveEnd, bytesPerSecond, hasCommand: true } }
  server.launch()
  await stage.run(10_000)
}

const restoreWithoutAgent = (dies: 'before' | 'during'): Scenario => ({
  name: `the agent of the primary dies ${dies} a restore by hand, and the cluster is resumed too early`,
  guard: {
    name: 'the server of a leader that was left in pause is asked whether it will open for writes',
    out: {
      filters: {
        postgres: (ports) => ({
          ...ports,
          recovery: overriding(ports.recovery, { roleAfterPause: (...asked) => ports.recovery.roleOf(...asked) }),
        }),
      },
    },
  },
  async play(stage) {
    const { world, leader } = stage
    await beginRestore(stage, leader, () => dies === 'before' && killAgent(world, leader, true))
    if (dies === 'during') killAgent(world, leader, true)
    setPause(world, false)
    await stage.until('the restored server opens', () => leader.server.isWritable, 120_000)
    await stage.run(40_000)
    stage.expect(world.singleWriter.writers().length === 1, 'it is the only primary')
    release(world, leader)
    await stage.settled()
    stage.expect(stage.primary === leader, 'the restored server leads')
  },
})

export const restoreAfterAgentDied = restoreWithoutAgent('before')
export const agentDiesInRestore = restoreWithoutAgent('during')
