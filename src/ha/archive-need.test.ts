import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../cluster/json.ts'
import { archiveNeed } from './archive-need.ts'
import { Scene } from './testing/scene.ts'

/** Member a is at 1000 and has run one cycle. */
async function needOf(leader: string | null, published: number, config: JsonObject = {}, keys: JsonObject = {}) {
  const s = new Scene().config({ maximum_lag_on_failover: 1e9, ...config }).leader(leader)
  s.server.lsn = 1000
  for (const [key, value] of Object.entries({ status: { optime: published }, ...keys }))
    s.keys.set(key, JSON.stringify(value))
  const { rule } = await s.cycle()
  return [archiveNeed(s.ha), rule.startsWith('promote')]
}

test('a promotion needs the archive only for WAL that the last primary may have acknowledged', async () => {
  assert.deepEqual(await needOf(null, 1000), ['nothing', true])
  assert.deepEqual(await needOf(null, 5000), ['missing WAL', true])
  const sync = { leader: 'b', sync_standby: 'a' }
  assert.deepEqual(await needOf(null, 5000, { synchronous_mode: true }, { sync }), ['nothing', true])
  const ordered = { sync: { leader: 'b', sync_standby: 'c' }, failover: { member: 'a' } }
  assert.deepEqual(await needOf(null, 5000, { synchronous_mode: true }, ordered), ['missing WAL', true])
})

test('a standby cluster and a paused cluster keep their archive', async () => {
  assert.equal((await needOf('b', 5000))[0], 'beside a leader')
  assert.equal((await needOf('b', 1000, { standby_cluster: { restore_command: 'fetch' } }))[0], 'only source')
  assert.equal((await needOf('b', 1000, { pause: true }))[0], 'only source')
})
