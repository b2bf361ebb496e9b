import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { noteFile } from '../../backup/restore-note.ts'
import { replacedBy } from '../../backup/swap.ts'
import { answered, type Keys, memberKey, ORDERS, type TestWorld, testWorld } from '../testing/world.ts'

const AT = '2030-05-01 09:00:00+00'
const RESTORE = ['restore', 'orders', '--at', AT, '--force']

/** The host of db1, which has the lock. Each agent reports what its member key says. */
function onLeader(t: TestContext, changes: Keys): { readonly world: TestWorld; readonly dataDir: string } {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-restore-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const dataDir = join(folder, 'data')
  mkdirSync(dataDir)
  const keys = { ...ORDERS, ...changes }
  const world = testWorld({ orders: keys })
  world.env = { ...world.env, PATRONI_NAME: 'db1', PATRONI_POSTGRESQL_DATA_DIR: dataDir }
  world.answer = ({ url }) => answered(200, JSON.stringify(keys[`members/db${new URL(url).hostname.at(-1)}`]))
  return { world, dataDir }
}

/** As a run leaves it that was interrupted after it had swapped the data. */
function afterSwap(t: TestContext, changes: Keys): ReturnType<typeof onLeader> {
  const host = onLeader(t, changes)
  mkdirSync(replacedBy(host.dataDir))
  const target = JSON.stringify([AT, null, null, null, null])
  writeFileSync(noteFile(host.dataDir), JSON.stringify({ pid: 2 ** 30, target, hasPaused: true }))
  return host
}

const reinitialized = ({ sent }: TestWorld): readonly string[] =>
  sent.map(({ url }) => url).filter((url) => url.endsWith('/reinitialize'))

test('restore refuses a standby cluster, whose restored data would be a second primary', async (t) => {
  const { world } = onLeader(t, {
    config: { standby_cluster: { host: 'east1' } },
    'members/db1': memberKey('10.20.0.11', { role: 'standby_leader' }),
  })
  const { code, err } = await world.run(...RESTORE)
  assert.deepEqual([code, world.sent, world.written], [1, [], []])
  assert.match(err, /orders is a standby cluster.*Restore its primary cluster/)
})

test('restore leaves the replica alone that keeps the old data of an upgrade', async (t) => {
  const kept = { state: 'stopped', problems: [{ code: 'way_back', text: 'it keeps the data of PostgreSQL 15' }] }
  const { world } = afterSwap(t, { 'members/db3': memberKey('10.20.0.13', kept) })
  const { code, out } = await world.run(...RESTORE)
  assert.deepEqual([code, reinitialized(world)], [0, []])
  assert.match(out, /db2 follows the restored data\nSuccess/)
})

test('restore fails if the cluster stays paused, and neither copies a replica nor forgets the run', async (t) => {
  const { world, dataDir } = afterSwap(t, {
    config: { pause: true },
    'members/db2': memberKey('10.20.0.12', { version: '5.3.0', timeline: 3, replication_state: '' }),
    'members/db3': memberKey('10.20.0.13', { version: '5.3.0' }),
  })
  const { answer } = world
  world.answer = (sent) => (sent.method === 'PATCH' ? answered(503, 'the DCS does not answer') : answer(sent))
  const { code, err } = await world.run(...RESTORE)
  assert.deepEqual([code, reinitialized(world), existsSync(noteFile(dataDir))], [1, [], true])
  assert.match(err, /still paused.*Run this command again/)
})

/** A cluster whose pause ends when that is asked for. */
function pausedAfterSwap(t: TestContext, members: Keys): TestWorld {
  const { world } = afterSwap(t, { config: { pause: true }, ...members })
  const { answer } = world
  world.answer = (sent) => {
    if (sent.method === 'PATCH') world.clusters.set('orders', { ...ORDERS, ...members })
    return answer(sent)
  }
  return world
}

test('restore copies the replicas of Patroni and of older releases before the pause ends', async (t) => {
  for (const version of ['4.1.4', '5.2.0']) {
    const world = pausedAfterSwap(t, {
      'members/db2': memberKey('10.20.0.12', { version }),
      'members/db3': memberKey('10.20.0.13', { version: '5.3.0' }),
    })
    const { code } = await world.run(...RESTORE)
    const changes = world.sent.filter(({ method }) => method !== 'GET').map(({ url }) => url)
    assert.equal(code, 0)
    assert.deepEqual(changes, [
      'https://10.20.0.11:8008/restart?for=restore',
      'https://10.20.0.12:8008/reinitialize',
      'https://10.20.0.11:8008/config',
    ])
  }
})

test('restore stays paused while an older replica refuses its new copy', async (t) => {
  const world = pausedAfterSwap(t, {})
  const { answer } = world
  world.answer = (sent) => (sent.url.endsWith('2:8008/reinitialize') ? answered(503, 'not now') : answer(sent))
  const { code, err } = await world.run(...RESTORE)
  assert.deepEqual([code, world.sent.filter(({ method }) => method === 'PATCH')], [1, []])
  assert.match(err, /db2 .*not now.*still paused/s)
})

test('restore copies a delayed replica at once, instead of waiting for its delay', async (t) => {
  const { world } = afterSwap(t, {})
  const { answer } = world
  let replayed = 0
  world.answer = (sent) => {
    if (!sent.url.includes('10.20.0.12') || reinitialized(world).length > 0) return answer(sent)
    const late = { timeline: 3, xlog: { replayed_location: ++replayed }, vote: { replay_waits: true } }
    return answered(200, JSON.stringify(memberKey('10.20.0.12', late)))
  }
  const { code, out } = await world.run(...RESTORE)
  assert.deepEqual([code, replayed, reinitialized(world)], [0, 1, ['https://10.20.0.12:8008/reinitialize']])
  assert.match(out, /db2 has a delayed or paused replay, and is reinitialized\n.*Success/s)
})

test('a run that only finishes an earlier one says that it has restored nothing, and how to restore again', async (t) => {
  const { world, dataDir } = afterSwap(t, {})
  const { code, out } = await world.run(...RESTORE)
  assert.deepEqual([code, existsSync(noteFile(dataDir))], [0, false])
  assert.match(out, /commits since then stay. To restore again, .*data\.before-restore/)
})

test('a repeated run does not end a pause that began after the restore had resumed the cluster', async (t) => {
  const { world, dataDir } = afterSwap(t, {})
  const { answer } = world
  world.answer = (sent) => (sent.url.includes('writable') ? answered(503, '') : answer(sent))
  assert.deepEqual([(await world.run(...RESTORE)).code, existsSync(noteFile(dataDir))], [1, true])
  world.clusters.set('orders', { ...ORDERS, config: { pause: true } })
  const { code, err } = await world.run(...RESTORE)
  assert.deepEqual([code, world.sent.filter(({ method }) => method === 'PATCH')], [1, []])
  assert.match(err, /paused, and not by the earlier restore/)
})
