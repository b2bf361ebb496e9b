import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../test/support/clocks.ts'
import { LogBook } from '../../../test/support/real.ts'
import { clusterSettings } from '../../cluster/settings/settings.ts'
import { Alarm } from '../alarm.ts'
import { whenDue } from './schedule.ts'

test('a cycle begins at a planned moment, and finds the plan due', async () => {
  const clock = new ManualClock()
  const settings = clusterSettings({}, { ttl: 30, loopWait: 10, retryTimeout: 10 })
  const c = { clock, settings, alarm: new Alarm(), log: new LogBook() }
  const at = new Date(clock.wallMs() + 6000).toISOString()
  assert.equal(whenDue(c, at, 'switchover'), 'not-yet')
  assert.equal(c.alarm.at, 6000)
  await clock.advance(6000)
  assert.equal(whenDue(c, at, 'switchover'), 'now')
})
