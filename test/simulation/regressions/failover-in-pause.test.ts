import assert from 'node:assert/strict'
import { test } from 'node:test'
import { orderFailover, writePause } from '../faults/operator.ts'
import { crashHost, killAgent } from '../faults/processes.ts'
import { isolate } from '../faults/wires.ts'
import { perform, type Stage } from '../scenario.ts'
import type { Host } from '../world/host.ts'

/** A simulated host that has only crashed would still refuse connections. */
function loseHost({ world }: Stage, host: Host): void {
  isolate(world, host.name)
  crashHost(world, host)
}

/** Plays in a paused cluster whose primary runs on without its agent. `ttl` is 20 s. */
async function assertClean(name: string, play: (stage: Stage, old: Host, candidate: Host) => Promise<void>) {
  const scenario = {
    name,
    guard: { name: 'none', out: {} },
    async play(stage: Stage) {
      const { world, leader, standbys } = stage
      writePause(world, true)
      await stage.run(12_000)
      killAgent(world, leader, true)
      await play(stage, leader, standbys[0] ?? assert.fail())
    },
  }
  const { violations, trace } = await perform(scenario, { guarded: true, traceLines: 40 })
  assert.deepEqual(violations, [], [name, ...trace].join('\n'))
}

test('in a pause, a candidate that is cut off from the old primary waits while another standby sees it', async () => {
  for (const orderedAfterMs of [0, 40_000])
    await assertClean(`ordered after ${orderedAfterMs} ms`, async (stage, old, candidate) => {
      stage.world.network.cutBothWays(old.name, candidate.name)
      await stage.run(orderedAfterMs)
      orderFailover(stage.world, candidate)
      await stage.run(90_000)
      stage.expect(stage.holder === undefined, 'the lock is free')
      loseHost(stage, old)
      await stage.until('the candidate takes writes', () => candidate.server.isWritable, 35_000)
    })
})

test('in a pause, a manual failover does not wait for an old primary that has stopped, or was lost with its lock', async () => {
  await assertClean('stopped', async (stage, old, candidate) => {
    await stage.run(40_000)
    old.server.kill()
    orderFailover(stage.world, candidate)
    candidate.agent?.wake()
    await stage.until('the candidate takes writes', () => candidate.server.isWritable, 2000)
  })
  await assertClean('lost', async (stage, old, candidate) => {
    loseHost(stage, old)
    await stage.run(25_000)
    orderFailover(stage.world, candidate)
    candidate.agent?.wake()
    await stage.until('the candidate takes writes', () => candidate.server.isWritable, 11_000)
  })
})

test('the silence of a primary during a pause does not shorten the wait for it after the pause', () =>
  assertClean('resumed', async (stage, old) => {
    loseHost(stage, old)
    await stage.run(60_000)
    writePause(stage.world, false)
    await stage.run(19_000)
    stage.expect(stage.holder === undefined, 'the lock is free')
    await stage.until('a standby takes writes', () => stage.primary !== null, 20_000)
  }))
