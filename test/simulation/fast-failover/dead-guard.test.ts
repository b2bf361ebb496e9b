import assert from 'node:assert/strict'
import { test } from 'node:test'
import { killAgent, release } from '../faults/processes.ts'
import { playArmed } from './incidents.ts'

for (const synchronous_mode of [false, 'quorum'])
  for (const roundTripMs of [0, 30, 80, 200])
    test(`a primary that has lost its agent and its guards stays the only one, ${roundTripMs} ms away with synchronous_mode ${synchronous_mode}`, async () => {
      const violations = await playArmed({
        config: { synchronous_mode },
        options: { writeEveryMs: 1000 },
        async play(stage) {
          const { leader: old, world, standbys } = stage
          for (const { agent } of standbys) {
            const { clock, probes, recovery } = agent?.ha ?? assert.fail()
            // With TLS, the first reply takes four round trips, and a login with a query takes seven.
            const [reaches, roleOf] = [probes.reaches.bind(probes), recovery.roleOf.bind(recovery)]
            probes.reaches = (url, budget) =>
              clock.sleep(4 * roundTripMs, budget.signal).then(() => reaches(url, budget))
            recovery.roleOf = (server, signal) =>
              clock.sleep(7 * roundTripMs, signal).then(() => (signal.aborted ? 'unknown' : roleOf(server, signal)))
          }
          const { promotions } = world.timelines
          killAgent(world, old, true)
          old.guard.process.freeze()
          await stage.run(120_000)
          stage.expect(stage.primary === old && world.timelines.promotions === promotions, 'no standby was promoted')
          old.server.kill()
          await stage.until('a standby takes over once it has stopped', () => stage.primary !== null, 15_000)
          release(world, old)
        },
      })
      assert.deepEqual(violations, [])
    })
