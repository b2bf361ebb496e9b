import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cutReplication, orderFailover, setPause } from '../faults/operator.ts'
import { crashHost } from '../faults/processes.ts'
import { perform, type Stage } from '../scenario.ts'
import { type Filters, overriding } from '../world/filters.ts'
import type { Host } from '../world/host.ts'

test("in a pause, a standby that a DBA promotes in the middle of the agent's cycle is not restarted, and gets the leader lock", async () => {
  let inCycle: (() => Promise<void>) | null = null
  const postgres: Filters['postgres'] = (ports) => ({
    ...ports,
    configuration: overriding(ports.configuration, {
      async recoveryDifference(...asked) {
        await inCycle?.()
        return ports.configuration.recoveryDifference(...asked)
      },
    }),
  })
  async function play(stage: Stage): Promise<void> {
    const { world, leader } = stage
    const [{ server, name }] = stage.standbys as [Host]
    const postmaster = server.postmaster ?? assert.fail()
    setPause(world, true)
    await stage.run(20_000)
    const held = new Promise<() => void>((reached) => {
      inCycle = () => new Promise((goOn) => reached(goOn))
    })
    await stage.run(5500)
    inCycle = null
    leader.server.postmaster?.stop('fast')
    await stage.until('the primary has stopped', () => leader.server.postmaster === null)
    postmaster.promote()
    await stage.until('the promotion has ended', () => server.isWritable)
    ;(await held)()
    await stage.until('the promoted server has the lock', () => stage.holder === name)
    stage.expect(server.postmaster === postmaster && server.isWritable, 'it was not restarted')
  }
  const scenario = {
    name: 'promoted',
    members: ['a', 'b'],
    filters: { postgres },
    guard: { name: 'none', out: {} },
    play,
  }
  const { violations, trace } = await perform(scenario, { guarded: true, traceLines: 40 })
  assert.deepEqual(violations, [], trace.join('\n'))
})

test('in a pause, a diverged standby that a DBA promotes just before the agent would stop it for a rewind keeps running', async () => {
  let diverged: Host | null = null
  const postgres: Filters['postgres'] = (ports, host) => ({
    ...ports,
    lifecycle: overriding(ports.lifecycle, {
      async stop(...asked) {
        if (host === diverged) {
          host.server.postmaster?.promote()
          await ports.sql.observeNow(asked[1])
        }
        return ports.lifecycle.stop(...asked)
      },
    }),
  })
  async function play(stage: Stage): Promise<void> {
    const { world, leader } = stage
    const [behind, ahead] = stage.standbys as [Host, Host]
    const { postmaster } = ahead.server
    setPause(world, true)
    await stage.run(20_000)
    const repair = cutReplication(world, [behind])
    await stage.run(1000)
    crashHost(world, leader)
    repair()
    await stage.until('the lock expires', () => stage.holder === undefined)
    diverged = ahead
    orderFailover(world, behind)
    await stage.until('the diverged standby is promoted', () => ahead.server.isWritable)
    await stage.run(30_000)
    stage.expect(ahead.server.postmaster === postmaster, 'it was not stopped')
  }
  const scenario = { name: 'promoted, not rewound', filters: { postgres }, guard: { name: 'none', out: {} }, play }
  const { violations, trace } = await perform(scenario, { guarded: true, traceLines: 40 })
  assert.deepEqual(violations, [], trace.join('\n'))
})
