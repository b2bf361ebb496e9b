import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { Scene } from '../testing/scene.ts'

/** Member `a` has seen `b` lead, and now finds the lock free. */
async function vacancy(): Promise<Scene> {
  const s = new Scene().leader('b')
  await s.cycle()
  return s.leader(null)
}

/** Runs a cycle every 5 s. @returns the second of the cycle that took the lock; `null`: none did in 5 minutes */
async function takesLockAt(s: Scene, each: (second: number) => unknown = () => {}): Promise<number | null> {
  const begin = s.nowMs
  for (let second = 0; second < 300; second += 5) {
    s.nowMs = begin + second * 1000
    each(second)
    await s.cycle()
    if (s.did('acquire')) return second
  }
  return null
}

const SIGNS_OF_LIFE: Readonly<Record<string, (s: Scene, second: number) => unknown>> = {
  'answers as a primary': (s) => (s.server.remoteRole = 'primary'),
  'answers only every fourth probe': (s, second) => (s.server.remoteRole = second % 20 === 0 ? 'primary' : 'unknown'),
  'takes no connection and sends new WAL': (s) => (s.server.lsn += 8),
  'is idle, and refuses the login': (s) => (s.ha.probes.reaches = async () => true),
}
for (const [sign, show] of Object.entries(SIGNS_OF_LIFE))
  test(`no standby takes over, and each goes on streaming, while an old primary of this release ${sign}`, async () => {
    const s = await vacancy()
    Object.assign(s.server, { remoteRole: 'unknown', difference: 'reload' })
    assert.equal(await takesLockAt(s, (second) => show(s, second)), null)
    assert.ok(!s.did('reload following nobody'))
    assert.match(s.ha.memory.wait?.because ?? '', /^b .* without an agent/)
    s.server.remoteRole = 'not-running'
    assert.equal(await takesLockAt(s), 0)
    assert.equal(s.ha.memory.wait, null)
  })

test('WAL from before a watchdog reset the old primary delays the election by one cycle only', async () => {
  const s = await vacancy()
  Object.assign(s.server, { remoteRole: 'unknown', lsn: 1008 })
  assert.equal(await takesLockAt(s), 5)
})

test('a manual failover in a pause waits for a primary whose agent was lost before the pause', async () => {
  const s = (await vacancy()).config({ pause: true }).request({ member: 'a' })
  s.server.remoteRole = 'primary'
  assert.equal(await takesLockAt(s), null)
})

test('a standby that was cut off from the DCS waits for a silent standby, but not if that one answers', async () => {
  const afterPartition = async (): Promise<Scene> => {
    const s = await vacancy()
    s.keys.set('status', '{"optime":2000}')
    for (const name of ['b', 'c']) s.keys.delete(`members/${name}`)
    s.nowMs += 60_000
    return s
  }
  assert.equal(await takesLockAt(await afterPartition()), 20)
  assert.equal(await takesLockAt((await afterPartition()).peer('c')), 0)
  const withStaleRead = (await afterPartition()).member('b').member('c').leader('b')
  await withStaleRead.cycle()
  assert.equal(await takesLockAt(withStaleRead.leader(null)), 20)
})

test('a member with a higher priority that never takes the lock is waited for only ttl + retry_timeout', async () => {
  const s = (await vacancy()).peer('c', { tags: { failover_priority: 2 } })
  assert.equal(await takesLockAt(s), 40)
})

test('a member with more WAL that never takes the lock is streamed from, and no deadline gives its WAL up', async () => {
  const s = (await vacancy()).peer('c', { lsn: lsn(2000) })
  s.server.difference = 'reload'
  assert.equal(await takesLockAt(s), null)
  assert.ok(s.did('reload following c'))
  assert.deepEqual([s.ha.memory.wait?.name, s.ha.memory.wait?.until], ['acknowledged commits', null])
  s.server.lsn = 2000
  assert.equal(await takesLockAt(s), 0)
})

test('a member whose promotion has failed is not waited for, whatever its priority', async () => {
  const s = (await vacancy()).peer('c', { tags: { failover_priority: 2 }, promotionFailed: true })
  assert.equal(await takesLockAt(s), 0)
})

test('a request whose candidate never takes the lock is withdrawn, and another member leads', async () => {
  const s = (await vacancy()).peer('c').request({ leader: 'b', member: 'c' })
  assert.equal(await takesLockAt(s), 45)
  assert.ok(s.said('the request is withdrawn, because no member has taken the lock for it in time'))
})

test('a request that is made after a long wait for a better member gets its own time', async () => {
  const s = (await vacancy()).peer('c', { lsn: lsn(2000) })
  await takesLockAt(s)
  await s.request({ member: 'c' }).cycle()
  assert.ok(!s.did('failover'), 'the request is not withdrawn')
})

test('bounded waits that apply together overlap, and the lock is taken at the last deadline that was shown', async () => {
  const s = new Scene().config({ failsafe_mode: true, fast_failover: true }).leader(null)
  s.member('b', { role: 'primary', fast_failover: { armed: true } })
  s.keys.set('failsafe', '{"a":"http://a","b":"http://b","c":"http://c"}').set('status', '{"optime":2000}')
  s.peers.set('c', { kind: 'unreachable', name: 'c', aboutToStartFrom: null })
  s.remembers('consent', { agentStartedAt: s.ha.clock.now() })
  s.server.remoteRole = 'unknown'
  const shown = new Set<unknown>()
  assert.equal(await takesLockAt(s, (second) => second > 0 && shown.add(s.ha.memory.wait?.until)), 30)
  assert.deepEqual([...shown], [1_030_000])
})
