import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { Scene } from '../testing/scene.ts'
import { archiveFacts, archiveNeed, lastSegmentOf } from './archive-need.ts'

const LAST_LEADER = { name: 'b', conn_url: '', api_url: '', version: '4.1.0', lease_ms: 0 }

/** Member a is at LSN 1000. It has followed b for one cycle, and has then run one cycle in which `leader` has the lock. */
async function needOf(leader: string | null, published: number, config: JsonObject = {}, keys: JsonObject = {}) {
  const s = new Scene().config({ maximum_lag_on_failover: 1e9, ...config }).leader('b')
  s.server.lsn = 1000
  await s.cycle()
  s.leader(leader)
  for (const [key, value] of Object.entries({ status: { optime: published, last_leader: LAST_LEADER }, ...keys }))
    s.keys.set(key, JSON.stringify(value))
  const { rule } = await s.cycle()
  return [archiveNeed(s.ha), rule.startsWith('promote')]
}

test('a promotion needs the WAL archive only if the winner may lack WAL that the last primary has acknowledged', async () => {
  assert.deepEqual(await needOf(null, 1000), ['nothing', true])
  assert.deepEqual(await needOf(null, 5000), ['missing WAL', true])
  const sync = { leader: 'b', sync_standby: 'a' }
  assert.deepEqual(await needOf(null, 5000, { synchronous_mode: true }, { sync }), ['nothing', true])
  const ordered = { sync: { leader: 'b', sync_standby: 'c' }, failover: { member: 'a' } }
  assert.deepEqual(await needOf(null, 5000, { synchronous_mode: true }, ordered), ['missing WAL', true])
})

test("the current timeline and its parent, which a member expects in the WAL archive, come from the history key, the status key and the primary's member key; a standby cluster accepts any timeline", async () => {
  const timelinesOf = async (s: Scene, keys: JsonObject = {}) => {
    for (const [key, value] of Object.entries(keys)) s.keys.set(key, JSON.stringify(value))
    await s.cycle()
    return archiveFacts(s.ha).timelines()
  }
  const ledBy = (role: string): Scene => new Scene().leader('b').member('b', { role, timeline: 4 })
  const history = [[2, 5000, '']]
  const status = { last_leader: LAST_LEADER, timeline: 2 }
  assert.equal(archiveFacts(new Scene().ha).timelines(), 'unknown')
  assert.equal(await timelinesOf(ledBy('replica')), 'any')
  assert.equal(
    await timelinesOf(ledBy('standby_leader').config({ standby_cluster: { host: 'far' } }), { history }),
    'any',
  )
  assert.deepEqual(await timelinesOf(ledBy('replica'), { status }), { current: 1, parent: 1, hasPrimary: false })
  assert.deepEqual(await timelinesOf(ledBy('primary'), { history }), { current: 4, parent: 2, hasPrimary: true })
})

test('an election winner that found no `last_leader` in the status key may lack WAL, and so needs the WAL archive, even after it has written itself there as `last_leader`', async () => {
  const nothingKnown = new Scene().config({ synchronous_mode: true }).leader(null)
  const formerStandbyLeader = new Scene().config({ synchronous_mode: true }).leader('a')
  formerStandbyLeader.keys.set('status', JSON.stringify({ optime: 1000 }))
  for (const s of [nothingKnown, formerStandbyLeader]) {
    s.server.lsn = 1000
    assert.match((await s.cycle()).rule, /^promote/)
    s.keys.set('status', JSON.stringify({ optime: 1000, last_leader: { ...LAST_LEADER, name: 'a' } }))
    await s.cycle()
    assert.equal(archiveNeed(s.ha), 'missing WAL')
  }
})

test('an election winner that has all WAL of the last primary does not need the WAL archive, before or after it writes itself into the status key as `last_leader`', async () => {
  const s = new Scene().leader(null)
  s.server.lsn = 1000
  for (const name of ['b', 'a']) {
    s.keys.set('status', JSON.stringify({ optime: 1000, last_leader: { ...LAST_LEADER, name } }))
    await s.cycle()
    assert.equal(archiveNeed(s.ha), 'nothing')
  }
})

test('a standby cluster and a paused cluster keep using the archive', async () => {
  assert.equal((await needOf('b', 5000))[0], 'beside a leader')
  assert.equal((await needOf('b', 1000, { standby_cluster: { restore_command: 'fetch' } }))[0], 'only source')
  assert.equal((await needOf('b', 1000, { pause: true }))[0], 'only source')
})

test("a winner looks for its last segment in the archive, unless it has the WAL up to the last primary's shutdown", async () => {
  const segmentOf = async (status: JsonObject, own = 2): Promise<unknown> => {
    const s = new Scene().leader('b')
    s.keys.set('status', JSON.stringify(status))
    s.keys.set('history', JSON.stringify([[1, 500, '']]))
    await s.cycle()
    const view = s.ha.memory.store.view ?? assert.fail()
    return lastSegmentOf(view, { timeline: timeline(own), end: lsn(2 ** 24 + 100), segmentBytes: 2 ** 24 })
  }
  const stoppedAt = (at: number): JsonObject => ({ optime: at, shutdown_lsn: at })
  assert.deepEqual(await segmentOf(stoppedAt(2 ** 24)), { name: null })
  for (const status of [{ optime: 1000 }, stoppedAt(2 ** 25)])
    assert.deepEqual(await segmentOf(status), { name: '000000020000000000000001' })
  assert.equal(await segmentOf(stoppedAt(1000), 1), 'unknown')
})
