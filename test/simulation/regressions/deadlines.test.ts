// Tests time limits of failover and recovery, in simulated time. The acceptance tests cover the same faults on real servers, but do not check these
// limits.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crashHost } from '../faults/processes.ts'
import { perform, type Stage } from '../scenario.ts'
import type { Host } from '../world/host.ts'

/** `loop_wait` is so long that an agent misses the deadlines of these tests if it reacts only in its next cycle. */
const CONFIG = { ttl: 60, loop_wait: 30, retry_timeout: 5 }

function timed(name: string, play: (stage: Stage) => Promise<void>): void {
  test(name, async () => {
    const scenario = { name, config: CONFIG, guard: { name: 'none', out: {} }, play }
    const { violations, trace } = await perform(scenario, { guarded: true, traceLines: 60 })
    assert.deepEqual(violations, [], trace.join('\n'))
  })
}

function replaced(stage: Stage, old: Host, limitMs: number): Promise<void> {
  return stage.until('another member takes writes', () => stage.primary !== null && stage.primary !== old, limitMs)
}

timed('a lost host is replaced within 5 s of the end of its lease', async (stage) => {
  const { leader } = stage
  crashHost(stage.world, leader)
  await stage.until('its lock expires', () => stage.holder !== leader.name, (CONFIG.ttl + 1) * 1000)
  await replaced(stage, leader, 5000)
})

timed('a killed postmaster takes writes again within 15 s', async (stage) => {
  const { leader } = stage
  leader.server.kill()
  await stage.until('it takes writes', () => leader.server.isWritable, 15_000)
})
