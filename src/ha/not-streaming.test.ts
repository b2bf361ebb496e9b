import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scene } from './testing/scene.ts'

test('a replica that gets no WAL from a running leader for long says so, and no more once it streams', async () => {
  const s = new Scene().leader('b')
  s.server.streams = false
  await s.cycle()
  assert.deepEqual(s.problems.list, [], 'after a failover a standby needs a moment')
  s.nowMs += 31_000
  await s.cycle()
  assert.deepEqual(
    s.problems.list.map(({ code }) => code),
    ['cannot_reach_leader'],
  )
  assert.ok(s.said('ERROR This member gets no WAL: it does not stream although b runs'))
  s.server.streams = true
  await s.cycle()
  assert.deepEqual(s.problems.list, [])
})

test('a replica that must not stream, or has no leader, has no such problem', async () => {
  for (const scene of [(s: Scene) => Object.assign(s.leader('b'), { tags: { nostream: true } }), (s: Scene) => s]) {
    const s = new Scene()
    s.tags = { nofailover: true }
    scene(s)
    s.server.streams = false
    await s.cycle()
    s.nowMs += 31_000
    await s.cycle()
    assert.deepEqual(s.problems.list, [])
  }
})

test('a replica that waits for its apply delay is not told to make a new copy', async () => {
  const s = new Scene().leader('b')
  s.server.streams = false
  const seen = await s.ha.sql.observe(new AbortController().signal)
  assert.ok(seen.kind === 'observed')
  Object.assign(s.ha.sql, {
    observe: async () => ({ ...seen, observation: { ...seen.observation, replayDelayed: true } }),
  })
  await s.cycle()
  s.nowMs += 31_000
  await s.cycle()
  assert.deepEqual(s.problems.list, [])
})
