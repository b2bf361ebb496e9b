import assert from 'node:assert/strict'
import { test } from 'node:test'
import { longAction } from '../../cluster/reports/long-action.ts'
import { Scene } from '../testing/scene.ts'
import { NEW_COPY } from './wal-doubt.ts'

test('a new copy that has caught up may lead although it is still copying logical slots, but not while it is replaced', async () => {
  const doubtDuring = async (action: 'copy_logical_slots' | 'reinitialize'): Promise<unknown> => {
    const s = new Scene().leader('b').config({ synchronous_mode: true })
    s.keys.set('sync', JSON.stringify({ leader: 'b', sync_standby: 'a' }))
    await s.ha.recovery.writeDoubt(NEW_COPY)
    s.ha.actions.begin(longAction(action), () => new Promise(() => {}))
    await s.cycle()
    return s.server.doubt
  }
  assert.deepEqual([await doubtDuring('copy_logical_slots'), await doubtDuring('reinitialize')], [null, NEW_COPY])
})
