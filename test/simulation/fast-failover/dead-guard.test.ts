import assert from 'node:assert/strict'
import { test } from 'node:test'
import { killAgent } from '../faults/processes.ts'
import type { Stage } from '../scenario.ts'
import type { Host } from '../world/host.ts'
import { cutFrom, playArmed } from './incidents.ts'

function loseAgentAndGuards({ world, leader }: Stage): void {
  killAgent(world, leader, true)
  leader.guard.process.freeze()
}

/** With TLS, the first reply takes four round trips, and a login with a query takes seven. */
function moveAway({ standbys }: Stage, roundTripMs: number): void {
  for (const { agent } of standbys) {
    const { clock, probes, recovery } = agent?.ha ?? assert.fail()
    const [reaches, roleOf] = [probes.reaches.bind(probes), recovery.roleOf.bind(recovery)]
    probes.reaches = (url, budget) => clock.sleep(4 * roundTripMs, budget.signal).then(() => reaches(url, budget))
    recovery.roleOf = (server, signal) =>
      clock.sleep(7 * roundTripMs, signal).then(() => (signal.aborted ? 'unknown' : roleOf(server, signal)))
  }
}

const CIRCUMSTANCES: Readonly<Record<string, (stage: Stage, first: Host, second: Host) => unknown>> = {
  ...Object.fromEntries([0, 30, 80, 200].map((ms) => [`it is ${ms} ms away`, (stage: Stage) => moveAway(stage, ms)])),
  'only one standby reaches it': (stage, first) => cutFrom(stage, stage.leader, [first.name]),
  'it refuses logins, and one standby cascades': async (stage, first, second) => {
    second.tags = { replicatefrom: first.name }
    await stage.run(40_000)
    for (const { agent } of stage.standbys) Object.assign(agent?.ha.recovery ?? {}, { roleOf: async () => 'unknown' })
  },
  'it is distant, and pre_promote takes longer than ttl': (stage) => {
    moveAway(stage, 80)
    for (const { agent, server } of stage.standbys) {
      Object.assign(agent?.ha.lifecycle ?? {}, { hasPrePromoteScript: () => true })
      server.prePromote = { ms: 35_000, passes: true }
    }
  },
}

for (const mode of [false, 'quorum'])
  for (const [circumstance, arrange] of Object.entries(CIRCUMSTANCES))
    test(`a primary that has lost its agent and its guards stays the only one if ${circumstance}: synchronous_mode ${mode}`, async () => {
      const violations = await playArmed({
        config: { synchronous_mode: mode },
        options: { writeEveryMs: 1000 },
        async play(stage) {
          const { leader: old, world } = stage
          const [first = assert.fail(), second = assert.fail()] = stage.standbys
          await arrange(stage, first, second)
          const { promotions } = world.timelines
          loseAgentAndGuards(stage)
          await stage.run(120_000)
          stage.expect(stage.primary === old && world.timelines.promotions === promotions, 'no standby was promoted')
          old.server.kill()
          await stage.until('a standby takes over once it has stopped', () => stage.primary !== null)
        },
      })
      assert.deepEqual(violations, [])
    })

test('a guard that suspends the primary a second late still allows a fast failover', async () => {
  const violations = await playArmed({
    async play(stage) {
      const { standbys, leader: old } = stage
      loseAgentAndGuards(stage)
      await stage.run(2500)
      old.guard.process.thaw({ timersFirst: true })
      await stage.until('a standby takes over', () => standbys.some(({ server }) => server.isWritable), 3000)
    },
  })
  assert.deepEqual(violations, [])
})
