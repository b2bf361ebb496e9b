import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { Scene } from '../testing/scene.ts'

const found = (): Scene => new Scene().leader('a')

test('a standby with an inherited lock, which has its name but was not taken by its agent, is promoted if no other member is a primary or ahead', async () => {
  const s = found().peer('b')
  assert.equal((await s.cycle()).rule, 'promote-with-lock')
})

test('an inherited lock is given back where another member is a primary', async () => {
  const s = found().peer('b', { inRecovery: false })
  assert.equal((await s.cycle()).rule, 'lock-released-found')
  assert.ok(s.said('WARNING Primary (b) is still alive'))
  assert.ok(s.did('release') && !s.did('promote'))
})

test('an inherited lock is given back where another member is on a newer timeline', async () => {
  const s = found().peer('b', { timeline: timeline(2) })
  assert.equal((await s.cycle()).rule, 'lock-released-found')
  assert.ok(s.did('release') && !s.did('promote'))
})

test('an inherited lock is given back where another member has more WAL', async () => {
  const s = found().peer('b', { lsn: lsn(0x9000000) })
  assert.match((await s.cycle()).text, /b has more WAL \(0\/9000000 on timeline 1\)/)
  assert.ok(s.did('release') && !s.did('promote'))
})

test('an inherited lock is given back where the DCS is older than the data', async () => {
  const s = found()
  Object.assign(s.server, { timeline: timeline(2) })
  const leader = { name: 'a', conn_url: 'postgres://a/', api_url: 'http://a/', version: '5.0.0', lease_ms: 30_000 }
  s.keys.set('status', JSON.stringify({ optime: 1, last_leader: leader }))
  assert.match((await s.cycle()).text, /older than the data \(it ends at timeline 1, a is on 2\)/)
  assert.ok(s.did('release') && !s.did('promote'))
})

test('a cloned member is not promoted with the lock of the original member, which has the same name and is still a primary', async () => {
  const s = found().peer('a', { inRecovery: false })
  const original = { name: 'a', conn_url: 'postgres://original/', api_url: 'http://original:8008/patroni' }
  s.keys.set(
    'status',
    JSON.stringify({ optime: 1000, last_leader: { ...original, version: '5.1.0', lease_ms: 30_000 } }),
  )
  assert.equal((await s.cycle()).rule, 'lock-released-found')
})
