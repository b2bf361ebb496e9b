import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { lsn } from '../../cluster/wal/lsn.ts'
import { Scene } from '../testing/scene.ts'

/** Runs a scheduled switchover that is due and names no candidate. The members in `closed` refuse every replication login. */
async function dueSwitchover(closed: readonly string[]) {
  const s = new Scene().primary().config({ synchronous_mode: 'quorum', synchronous_mode_strict: true })
  s.keys.set('sync', JSON.stringify({ leader: 'a', sync_standby: 'b,c', quorum: 1 }))
  s.request({ leader: 'a', scheduled_at: '2026-01-02T12:00:00+00:00' })
  s.peer('b', { lsn: lsn(1120) }).peer('c', { lsn: lsn(1120) })
  s.ha.peers.rehearse = async (_, member) => {
    const outcome = closed.includes(member) ? 'refused' : 'passed'
    return { member, outcome, error: 'bad password', ageMs: 0, isStreaming: false }
  }
  const writes = mock.method(s.ha.dcs, 'writeFailover')
  await s.cycle()
  await setImmediate()
  return Object.assign(s, { written: writes.mock.calls.map((call) => call.arguments) })
}

test('a scheduled switchover stops the primary if its successors can commit', async () => {
  assert.ok((await dueSwitchover([])).did('stop fast'))
})

test('a scheduled switchover that is due names a fit member, and goes to an unfit one only if it permits that', async () => {
  const due = async (unfit: readonly string[], permission = {}): Promise<Scene> => {
    const s = new Scene().primary().member('a', { version: '5.6.0' })
    for (const name of unfit) s.member(name, { problems: [{ code: 'collation_mismatch', text: 'glibc' }] })
    s.request({ leader: 'a', scheduled_at: '2026-01-02T12:00:00+00:00', ...permission })
    await s
      .peer('b', { lsn: lsn(1120) })
      .peer('c', { lsn: lsn(1120) })
      .cycle()
    await setImmediate()
    return s
  }
  assert.ok((await due(['b'])).said('Switching over to c: b is unfit'))
  const refused = await due(['b', 'c'])
  assert.deepEqual([refused.did('stop fast'), refused.said('--allow-unfit')], [false, true])
  assert.ok((await due(['b', 'c'], { allow_unfit: true })).did('stop fast'))
})

test('a scheduled switchover is dismissed if no successor could commit', async () => {
  const s = await dueSwitchover(['b', 'c'])
  assert.deepEqual([s.did('stop fast'), s.keys.get('failover')], [false, '{}'])
  assert.ok(s.said('I stay the leader: b would take no commits in strict mode'))
})

test('a scheduled switchover names the one successor that could commit, before it stops the primary', async () => {
  const s = await dueSwitchover(['b'])
  assert.equal(s.did('stop fast'), false)
  const [[request, version] = assert.fail('nothing was written')] = s.written
  assert.deepEqual([request.leader, request.candidate, request.scheduledAt], ['a', 'c', null])
  assert.equal(version, s.ha.memory.store.view?.failover?.version ?? assert.fail('the key has no version'))
})
