import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Rng } from '../engine/random.ts'
import { bootHost, crashHost } from '../faults/processes.ts'
import { commitsWithin } from '../ordinary/events.ts'
import { LAYOUTS } from '../ordinary/table.ts'
import { cutFrom, playArmed, votersOf } from './incidents.ts'

for (const isStrict of [false, true])
  test(`three members on Raft, synchronous_mode_strict ${isStrict}: fast failover stays armed while a lost primary is away, which votes again within a second of its return`, async () => {
    for (const awayMs of [5000, 8000, 45_000, 48_000]) {
      const violations = await playArmed({
        config: { synchronous_mode: 'quorum', synchronous_mode_strict: isStrict },
        options: LAYOUTS['three members, Raft'],
        async play(stage) {
          await stage.run(12_000)
          const { leader: old, world } = stage
          crashHost(world, old)
          await stage.until('a replica takes writes', () => stage.primary !== null, 5000)
          await stage.run(awayMs)
          stage.expect(votersOf(stage).length === 1, 'it is armed')
          bootHost(world, old)
          await stage.settled()
          await stage.until('it is armed', () => votersOf(stage).length === 2, 1000)
        },
      })
      assert.deepEqual(violations, [], `away for ${awayMs} ms`)
    }
  })

test('a primary that is lost while a member is off or out of its reach is replaced long before ttl, if that member is there for the election', async () => {
  for (const isOff of [true, false]) {
    const violations = await playArmed({
      config: { synchronous_mode: 'quorum', synchronous_mode_strict: true },
      options: LAYOUTS['three members, Raft'],
      async play(stage) {
        await stage.run(12_000)
        const { leader, standbys, world } = stage
        const [absent = assert.fail()] = standbys
        if (isOff) crashHost(world, absent)
        else cutFrom(stage, leader, [absent.name])
        await stage.run(45_000)
        stage.expect(votersOf(stage).length === 1, 'it is armed')
        crashHost(world, leader)
        bootHost(world, absent)
        stage.expect(await commitsWithin(stage, 9000), 'commits resume')
      },
    })
    assert.deepEqual(violations, [], isOff ? 'off' : 'out of reach')
  }
})

test('each of forty hosts in a row is replaced within 3 s, although it is lost only 0 to 10 s after all members stream', async () => {
  const rng = new Rng('hosts in a row')
  const violations = await playArmed({
    config: { synchronous_mode: 'quorum', synchronous_mode_strict: true, fast_failover_agent_grace: 10 },
    options: LAYOUTS['three members, Raft'],
    async play(stage) {
      const { world } = stage
      await stage.run(12_000)
      for (let loss = 1; loss <= 40; loss++) {
        const old = stage.leader
        crashHost(world, old)
        stage.expect(await commitsWithin(stage, 3000), `commits resume after loss ${loss}`)
        await stage.run(1000)
        bootHost(world, old)
        await stage.until('it streams', () => old.server.postmaster?.receiver.link != null)
        await stage.run(rng.int(0, 10_000))
      }
    },
  })
  assert.deepEqual(violations, [])
})
