import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scene } from '../testing/scene.ts'

for (const [frozenMs, isPromoted] of [
  [29_999, true],
  [30_000, false],
] as const) {
  test(`an election winner whose agent freezes just before the promotion, until ${frozenMs} ms into its 30 s lease, is ${isPromoted ? '' : 'not '}promoted`, async () => {
    const s = new Scene().leader(null)
    const wonAt = s.nowMs
    const { actions } = s.ha
    const begin = actions.begin.bind(actions)
    actions.begin = (action, work) => {
      s.nowMs = wonAt + frozenMs
      return begin(action, work)
    }
    assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
    assert.equal(s.did('promote'), isPromoted)
    assert.equal(s.ha.fence.isRunning, isPromoted)
  })
}
