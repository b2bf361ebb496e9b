import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { lsn } from '../../cluster/wal/lsn.ts'
import { Scene } from '../testing/scene.ts'

/** Runs a scheduled switchover that is due and names no candidate. The members in `closed` refuse every replication login. */
async function dueSwitchover(closed: readonly string[]): Promise<Scene> {
  const s = new Scene().primary().config({ synchronous_mode: 'quorum', synchronous_mode_strict: true })
  s.keys.set('sync', JSON.stringify({ leader: 'a', sync_standby: 'b,c', quorum: 1 }))
  s.request({ leader: 'a', scheduled_at: '2026-01-02T12:00:00+00:00' })
  s.peer('b', { lsn: lsn(1120) }).peer('c', { lsn: lsn(1120) })
  s.ha.peers.rehearse = async (_, member) => {
    const outcome = closed.includes(member) ? 'refused' : 'passed'
    return { member, outcome, error: 'bad password', ageMs: 0, isStreaming: false }
  }
  await s.cycle()
  await setImmediate()
  return s
}

test('a scheduled switchover stops the primary if its successors can commit', async () => {
  assert.ok((await dueSwitchover([])).did('stop fast'))
})

test('a scheduled switchover is dismissed if no successor could commit', async () => {
  const s = await dueSwitchover(['b', 'c'])
  assert.deepEqual([s.did('stop fast'), s.keys.get('failover')], [false, '{}'])
  assert.ok(s.said('I stay the leader: b would take no commits in strict mode'))
})

test('a scheduled switchover names the one successor that could commit, before it stops the primary', async () => {
  const s = await dueSwitchover(['b'])
  assert.equal(s.did('stop fast'), false)
  assert.deepEqual(JSON.parse(s.keys.get('failover') ?? ''), { member: 'c' })
})
