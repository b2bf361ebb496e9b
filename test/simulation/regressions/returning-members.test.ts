import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bootHost, crashHost } from '../faults/processes.ts'
import { perform, type Stage } from '../scenario.ts'
import type { Host } from '../world/host.ts'

/** Declares a test that begins after a total outage: the standby `stale` was lost 30 s before the other two hosts, and all their keys have expired. */
function story(name: string, play: (stage: Stage, stale: Host, fresh: Host) => Promise<void>): void {
  test(name, async () => {
    const outage = async (stage: Stage): Promise<void> => {
      const { world, leader, standbys } = stage
      const [stale, fresh] = standbys
      assert.ok(stale && fresh)
      crashHost(world, stale)
      await stage.run(30_000)
      for (const host of [leader, fresh]) crashHost(world, host)
      await stage.run(60_000)
      await play(stage, stale, fresh)
    }
    const scenario = { name, guard: { name: 'none', out: {} }, play: outage }
    const { violations, trace } = await perform(scenario, { guarded: true, traceLines: 60 })
    assert.deepEqual(violations, [], trace.join('\n'))
  })
}

for (const delayMs of [0, 3000, 8000])
  story(
    `the standby with more WAL leads if it returns ${delayMs} ms after a stale one`,
    async (stage, stale, fresh) => {
      bootHost(stage.world, stale)
      await stage.run(delayMs)
      bootHost(stage.world, fresh)
      await stage.until('a member leads', () => stage.primary !== null)
      stage.expect(stage.primary === fresh, 'the member with more WAL leads')
    },
  )

story('a standby that returns alone leads after loop_wait and retry_timeout', async (stage, stale) => {
  bootHost(stage.world, stale)
  await stage.until('it has the lock', () => stage.holder === stale.name, 15_000)
})
