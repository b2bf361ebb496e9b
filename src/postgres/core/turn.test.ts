import assert from 'node:assert/strict'
import { test } from 'node:test'
import { planFollowMethod } from './turn.ts'

test('making a server follow as a replica fires on_role_change if a callback has announced another role before, and otherwise on_start, on_restart or on_reload', () => {
  for (const [isAlive, reload, means] of [
    [false, true, 'start'],
    [false, false, 'start'],
    [true, false, 'restart'],
    [true, true, 'reload'],
  ] as const) {
    const wanted = { role: 'replica', reload } as const
    for (const role of ['replica', 'uninitialized'] as const)
      assert.deepEqual(planFollowMethod({ isAlive, role, isRoleKnown: true }, wanted), {
        means,
        callback: `on_${means}`,
      })
    for (const role of ['primary', 'demoted', 'standby_leader'] as const) {
      assert.deepEqual(planFollowMethod({ isAlive, role, isRoleKnown: true }, wanted), {
        means,
        callback: 'on_role_change',
      })
      assert.equal(planFollowMethod({ isAlive, role, isRoleKnown: false }, wanted).callback, `on_${means}`)
    }
  }
})
