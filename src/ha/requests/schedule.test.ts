import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../test/support/clocks.ts'
import { LogBook } from '../../../test/support/real.ts'
import { clusterSettings } from '../../cluster/settings/settings.ts'
import { Alarm } from '../alarm.ts'
import { judgeOrder, type Order } from './orders.ts'
import { scheduleOrder } from './schedule.ts'

test('a cycle begins at the scheduled time of a request, and finds the request due', async () => {
  const clock = new ManualClock()
  const settings = clusterSettings({}, { ttl: 30, loopWait: 10, retryTimeout: 10 })
  const c = { clock, settings, alarm: new Alarm(), log: new LogBook() }
  const at = new Date(clock.wallMs() + 6000).toISOString()
  assert.equal(scheduleOrder(c, { what: 'switchover', at, unmet: [] }).kind, 'wait')
  assert.equal(c.alarm.at, 6000)
  await clock.advance(6000)
  assert.equal(scheduleOrder(c, { what: 'switchover', at, unmet: [] }).kind, 'run')
})

test('a scheduled restart runs only within 15 s after its time, and a pause holds back a scheduled restart but not an immediate one', () => {
  const at = '2026-03-04T05:06:07Z'
  const overTime = (changes: Partial<Order>, paused = false): string =>
    [-1, 0, 15_000, 15_001]
      .map(
        (ms) =>
          judgeOrder({ what: 'restart', at, unmet: [], ...changes }, Date.parse(at) + ms, {
            paused,
            loopWaitMs: 10_000,
          }).kind,
      )
      .join(' ')
  assert.equal(overTime({}), 'wait run run expire')
  assert.equal(overTime({ unmet: ['no'] }), 'wait drop drop expire')
  assert.equal(overTime({ isFulfilled: true }), 'drop drop drop drop')
  assert.equal(overTime({ at: 'noon' }), 'expire expire expire expire')
  assert.equal(overTime({}, true), 'hold hold hold hold')
  assert.equal(overTime({ at: null }, true), 'run run run run')
})
