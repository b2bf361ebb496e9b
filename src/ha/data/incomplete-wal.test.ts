import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { IncompleteWalMarker } from '../../cluster/wal/wal-end.ts'
import { Scene } from '../testing/scene.ts'
import { NEW_COPY } from './incomplete-wal.ts'

/** The only synchronous standby may lack WAL, and is behind the position that the leader has published. */
async function behind(incomplete: IncompleteWalMarker): Promise<Scene> {
  const s = new Scene().leader('b').config({ synchronous_mode: true })
  s.keys.set('sync', JSON.stringify({ leader: 'b', sync_standby: 'a' }))
  s.keys.set('status', JSON.stringify({ optime: 2 ** 40 }))
  await s.ha.recovery.writeIncompleteWalMarker(incomplete)
  return s
}

test('a new copy restarts for its logical slots only after it has caught up, so that it can lead after that restart', async () => {
  const s = await behind(NEW_COPY)
  Object.assign(s.ha.slots, { sync: async () => ['changes'], copyLogical: () => new Promise(() => {}) })
  await s.cycle()
  assert.deepEqual([s.server.incomplete, s.ha.actions.running?.kind], [NEW_COPY, undefined])
  s.keys.set('status', JSON.stringify({ optime: 1 }))
  await s.cycle()
  assert.deepEqual([s.server.incomplete, s.ha.actions.running?.kind], [null, 'copy_logical_slots'])
})

test('a synchronous standby that has lost WAL, like a new copy, looks again within a second whether it has caught up', async () => {
  for (const incomplete of [NEW_COPY, { kind: 'lost', evidence: 'its disk was reverted' } as const]) {
    const s = await behind(incomplete)
    await s.cycle()
    assert.equal(s.ha.alarm.at, s.ha.clock.now() + 1000, incomplete.kind)
  }
})

test('a member that may lack WAL gives that as its reason to stay out of an election', async () => {
  const s = await behind(NEW_COPY)
  s.keys.delete('leader')
  const reasons: string[] = []
  s.ha.journal.record = (event) => {
    if (event.kind === 'decided' && event.what === 'stand back') reasons.push(event.detail.because)
  }
  await s.cycle()
  assert.match(reasons.join(), /its data directory is a new copy/)
  assert.equal(s.did('acquire'), false)
})
