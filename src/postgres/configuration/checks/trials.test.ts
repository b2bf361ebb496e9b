import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SettingTrials } from './trials.ts'

const never = new AbortController().signal

test('if the program postgres, run to validate new settings, fails for an unrelated reason, no setting counts as refused, and the validation is repeated only after a minute', async () => {
  const world = { nowMs: 0, calls: 0 }
  const commands = { tool: async () => ((world.calls += 1), { code: 1, stderr: 'broken' }) }
  const clock = { now: () => world.nowMs, sleep: () => new Promise(() => {}) }
  const trials = new SettingTrials(
    { commands, clock } as unknown as ConstructorParameters<typeof SettingTrials>[0],
    async () => true,
  )
  const callsAt = async (nowMs: number): Promise<number> => {
    Object.assign(world, { nowMs, calls: 0 })
    assert.equal((await trials.resultsFor([{ name: 'work_mem', value: '1MB' }], 1000, never)).size, 0)
    return world.calls
  }
  assert.deepEqual([await callsAt(0), await callsAt(59_000), await callsAt(60_000)], [2, 0, 2])
})
