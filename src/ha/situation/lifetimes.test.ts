import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseMemberData } from '../../cluster/keys/member.ts'
import { printJson } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { Scene } from '../testing/scene.ts'

test('a leader that loses the lock while it waits for standbys no longer reports that wait', async () => {
  const s = new Scene()
    .config({ synchronous_mode: true, synchronous_mode_strict: true })
    .leader('a')
    .peer('b', { lsn: lsn(900) })
  s.keys.set('sync', printJson({ leader: 'a', sync_standby: 'b' }))
  const reported = () => s.problems.list.map(({ code }) => code)
  for (let i = 0; i < 3; i++) assert.equal((await s.cycle()).rule, 'promotion-postponed-standbys')
  assert.deepEqual(reported(), ['clients_not_admitted'])

  assert.equal((await s.leader('b').cycle()).rule, 'following-leader')
  assert.deepEqual(reported(), [])
  assert.equal(s.ha.memory.sync.catchUp, null, 'the next wait would count from the start of this one')
})

test('a standby that has been a primary in between checks again for divergence from the same leader on the same timeline', async () => {
  const s = new Scene().leader('b').member('b', { timeline: 1 })
  let comparisons = 0
  s.ha.recovery.rewindSource = async () => {
    comparisons++
    return { kind: 'primary', timeline: timeline(1), lsn: lsn(2000), history: [] }
  }
  await s.cycle()
  await s.cycle()
  assert.equal(comparisons, 1)

  // In a pause the DBA starts the server without standby.signal, so that it writes WAL of its own on the leader's timeline.
  s.config({ pause: true })
  Object.assign(s.server, { role: 'primary', inRecovery: false, lsn: 3000 })
  await s.cycle()
  s.server.inRecovery = true
  await s.cycle()
  await s.config({}).cycle()
  assert.ok(comparisons > 1)
})

test('a former primary that is elected again publishes that its first checkpoint is pending, although it had made one in its earlier term', async () => {
  const s = new Scene().primary()
  const checkpointAfterPromote = () => parseMemberData(s.keys.get('members/a') ?? '').checkpointAfterPromote
  await s.cycle()
  assert.equal(checkpointAfterPromote(), null)

  Object.assign(s.server, { role: 'replica', inRecovery: true, recoverySignal: true })
  assert.equal((await s.leader('b').cycle()).rule, 'following-leader')
  assert.equal((await s.leader(null).cycle()).rule, 'promote-by-acquiring')
  assert.equal(checkpointAfterPromote(), false, 'pg_rewind would read the old timeline from its control file')
})
