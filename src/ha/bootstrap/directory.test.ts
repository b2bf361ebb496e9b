import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NewDataSource, UnfinishedData } from '../../ports/postgres-recovery.ts'
import { Scene } from '../testing/scene.ts'

/**
 * Runs a cycle on data that a marker shows as unfinished, and checks that nothing starts.
 * @returns the sources from which the cycle would replace those data
 */
async function offeredIn(s: Scene): Promise<readonly NewDataSource[]> {
  const offers: NewDataSource[] = []
  const unfinished: Pick<UnfinishedData, 'isMarked' | 'cleanUp'> = {
    isMarked: async () => true,
    async cleanUp(replacements) {
      offers.push(replacements)
      return 'copy'
    },
  }
  Object.assign(s.ha.recovery, { startGuard: unfinished })
  await s.stopped('shut down').cycle()
  for (const call of ['initialize', 'bootstrap', 'clone', 'follow', 'start']) assert.ok(!s.did(call), call)
  return offers
}

test('the data of an unfinished copy are replaced only from a leader that answers and has the same system identifier, and not in a pause', async () => {
  assert.deepEqual(await offeredIn(new Scene().leader('b')), ['leader'])
  const [silent, foreign, wiped, own] = [
    new Scene().leader('b'),
    new Scene().leader('b'),
    new Scene().leader(null),
    new Scene().leader('a'),
  ]
  silent.server.copyObstacle = 'no connection'
  foreign.keys.set('initialize', '7999999999999999999')
  wiped.keys.delete('initialize')
  for (const s of [silent, foreign, wiped, own]) assert.deepEqual(await offeredIn(s), ['none'])
  assert.ok(own.did('release'))
  const paused = new Scene().leader('b')
  paused.keys.set('config', '{"pause":true}')
  assert.deepEqual(await offeredIn(paused), ['hands off'])
})

/** The cluster was shut down at LSN 5000 on timeline 2, and `initialize` was deleted. @returns the DCS writes of one cycle of member `a` */
async function writesOf(
  lastLeader: string,
  data: { readonly timeline: number; readonly lsn: number },
): Promise<string[]> {
  const s = new Scene().leader(null).stopped('shut down')
  Object.assign(s.server, data)
  s.keys.delete('initialize')
  s.keys.set('status', '{"optime":5000,"shutdown_lsn":5000,"timeline":2}')
  s.keys.set(
    'history',
    JSON.stringify([[1, 3000, 'no recovery target specified', '2020-01-01T00:00:00+00:00', lastLeader]]),
  )
  await s.cycle()
  return s.calls.flatMap((call) => /^(acquire|status \d+|history \d+|release|initialize)/.exec(call)?.[0] ?? [])
}

test('after pg_upgrade the old positions and timelines are removed from the DCS before the new system identifier is written', async () => {
  assert.deepEqual(await writesOf('a', { timeline: 1, lsn: 9000 }), [
    'acquire',
    'status 0',
    'history 0',
    'release',
    'initialize',
  ])
})

test('a member that writes a missing initialize key keeps the positions and timelines in the DCS if its data are an old backup, have diverged or were not upgraded', async () => {
  assert.deepEqual(await writesOf('a', { timeline: 1, lsn: 2000 }), ['initialize'])
  assert.deepEqual(await writesOf('b', { timeline: 1, lsn: 9000 }), ['initialize'])
  assert.deepEqual(await writesOf('a', { timeline: 2, lsn: 9000 }), ['initialize'])
})

test('after the cluster was removed from the DCS, the marker that a copy may lack WAL is cleared only if the data were shut down as a primary', async () => {
  for (const state of ['shut down', 'shut down in recovery']) {
    const s = new Scene().leader(null).stopped(state)
    for (const key of ['initialize', 'status', 'sync']) s.keys.delete(key)
    await s.ha.recovery.writeIncompleteWalMarker({ kind: 'copy', evidence: 'a new copy' })
    await s.cycle()
    assert.equal((await s.ha.recovery.readIncompleteWalMarker()) === null, state === 'shut down')
  }
})

/** The member's server runs and cannot be stopped, and its data directory is lost after one ordinary cycle. */
async function unstoppable(s: Scene, directory: Scene['server']['directory']): Promise<Scene> {
  await s.cycle()
  s.calls.length = 0
  s.server.directory = directory
  Object.assign(s.ha.lifecycle, { stop: async () => 'failed' })
  return s
}

for (const directory of [{ kind: 'empty' }, { kind: 'inaccessible', reason: 'EIO' }] as const)
  test(`a primary with an ${directory.kind} data directory keeps its fence and its lock until its server has stopped`, async () => {
    const s = await unstoppable(new Scene().primary(), directory)
    const { rule } = await s.cycle()
    assert.ok(s.ha.fence.isRunning)
    assert.ok(!s.did('release') && !s.did('renew'), s.calls.join(', '))
    assert.equal(rule, 'stop-failed')
    s.server.alive = false
    await s.cycle()
    assert.ok(!s.ha.fence.isRunning && s.did('release'))
  })

test('a leader whose data directory is empty keeps its lock until the fence has killed the server that ran on the lost data', async () => {
  const s = new Scene().leader('a').stopped('shut down')
  s.server.directory = { kind: 'empty' }
  let isKilled = false
  Object.assign(s.ha.fence, { endLostServer: async () => isKilled })
  assert.deepEqual([(await s.cycle()).rule, s.did('release')], ['stop-failed', false])
  isKilled = true
  await s.cycle()
  assert.ok(s.did('release'))
})

test('a pause disarms the fence of a primary without data even if it cannot be stopped', async () => {
  const s = await unstoppable(new Scene().primary(), { kind: 'empty' })
  await s.config({ pause: true }).cycle()
  assert.ok(s.did('fence off') && !s.did('release'), s.calls.join(', '))
})

test('a standby without data that cannot be stopped is not fenced, and gets a new copy only after its server has exited', async () => {
  const s = await unstoppable(new Scene().leader('b'), { kind: 'empty' })
  await s.cycle()
  assert.ok(!s.ha.fence.isRunning && !s.did('clone'), s.calls.join(', '))
  s.server.alive = false
  await s.cycle()
  assert.ok(s.did('clone'), s.calls.join(', '))
})
