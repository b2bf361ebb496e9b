import assert from 'node:assert/strict'
import { test } from 'node:test'
import { perform, type Stage } from '../scenario.ts'
import { STORE } from '../store/service.ts'

/** A standby loses the DCS, and then the primary does. Both agents keep running, and the third member must win the election with their votes. */
async function play(stage: Stage): Promise<void> {
  const { world, leader: old } = stage
  await stage.run(20_000)
  const [winner = assert.fail(), voter = assert.fail()] = stage.standbys
  const ends = [world.network.cutBothWays(voter.name, STORE)]
  await stage.run(12_000)
  ends.push(world.network.cutBothWays(old.name, STORE))
  await stage.until('it has the lock', () => stage.holder === winner.name, 60_000)
  await stage.until('it is promoted', () => stage.primary === winner, 10_000)
  for (const end of ends) end()
  await stage.run(30_000)
  await stage.settled()
}

test('the winner of a quorum election is promoted with the votes of members that are running but whose member keys have expired', async () => {
  const scenario = { name: 'expired', config: { synchronous_mode: 'quorum' }, guard: { name: 'none', out: {} }, play }
  const { violations } = await perform(scenario, { guarded: true })
  assert.deepEqual(violations, [])
})
