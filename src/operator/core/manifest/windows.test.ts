import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CLUSTER_SPEC } from '../kinds/cluster.ts'
import { checkSpec } from '../kinds/field.ts'
import { DEFAULT_SETTINGS } from '../settings.ts'
import { isInWindow, windowsOf } from './windows.ts'

test('a maintenance window is open from its first to its last minute, even if it begins on one day and ends on the next', () => {
  const windows = windowsOf(['Sat:22:00-04:00', '12:00-12:30'], DEFAULT_SETTINGS)
  // 5 January 2019 was a Saturday.
  const isOpen = (moment: string): boolean => isInWindow(windows, Date.parse(`2019-01-${moment}Z`))
  for (const moment of ['05T22:00', '06T04:00', '08T12:30']) assert(isOpen(moment), moment)
  for (const moment of ['05T21:59', '06T04:01', '05T03:00', '06T23:00', '08T12:31']) assert(!isOpen(moment), moment)
})

test("the error for an invalid maintenance window quotes the window's text", () => {
  const spec = { numberOfInstances: 1, postgresql: { version: '17' }, volume: { size: '1Gi' } }
  const checked = checkSpec(CLUSTER_SPEC, { ...spec, maintenanceWindows: ['25:00-26:00'] })
  assert('problems' in checked)
  assert.match(checked.problems[0]?.message ?? '', /^has 25:00-26:00: expected/)
})
