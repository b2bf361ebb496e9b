import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../cluster/time.ts'
import { Alarm } from './alarm.ts'

test('an alarm that is set several times keeps the earliest time, until it is cleared', () => {
  const alarm = new Alarm()
  for (const at of [300, 100, 200]) alarm.set(at as Instant)
  assert.equal(alarm.at, 100)
  alarm.forget()
  alarm.set(200 as Instant)
  assert.equal(alarm.at, 200)
})
