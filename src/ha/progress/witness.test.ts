import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../test/support/manual-clock.ts'
import type { Dcs } from '../../ports/dcs.ts'
import { Scene } from '../testing/scene.ts'
import { Witness } from './witness.ts'

test('a witness reaches a DCS that it has to ask, such as Consul at rest, and waits only 700 ms for it', async () => {
  const s = new Scene().leader('b')
  await s.cycle()
  const view = s.ha.memory.store.view ?? assert.fail('no view')
  const answer = async (takesMs: number): Promise<unknown> => {
    const clock = new ManualClock()
    const load: Dcs['load'] = async (budget) => {
      // Like the adapters, this sends nothing with less than a second left.
      const isSent = budget.deadline - clock.now() >= 1000
      await clock.sleep(takesMs, budget.signal)
      return isSent && !budget.signal.aborted ? { kind: 'done', value: view } : { kind: 'unknown', reason: 'no time' }
    }
    const asked = new Witness({ ...s.ha, clock, dcs: { ...s.ha.dcs, load } }).answer('dcs')
    return (await Promise.all([asked.then((result) => [result, clock.now()]), clock.advance(60_000)]))[0]
  }
  assert.deepEqual(await answer(5), ['passed', 5])
  assert.deepEqual(await answer(5000), ['pending', 700])
})
