import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../cluster/time.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { awaitLoweredMinima } from './lowered-minima.ts'

/**
 * Waits as before a standby's restart for a change of max_connections.
 * @param replayedAfterMs the time after which the standby's control file shows the leader's lowered value, 100, instead of 150
 * @returns how long the wait took, and the warnings
 */
async function waited(oldValue: string, newValue: string, replayedAfterMs: number): Promise<[number, string[]]> {
  let now = 0
  const warnings: string[] = []
  const clock = {
    now: () => now as Instant,
    wallMs: () => now,
    sleep: async (ms: number) => void (now += ms),
    deadline: () => ({ signal: new AbortController().signal, done: () => {} }),
  }
  const log = { debug() {}, info() {}, error() {}, critical() {}, warning: (text: string) => void warnings.push(text) }
  const controlData = async () => ({ items: { 'max_connections setting': now >= replayedAfterMs ? '100' : '150' } })
  const dataDirectory = { controlData } as unknown as LocalDataDirectory
  const pending = { max_connections: { old_value: oldValue, new_value: newValue } }
  await awaitLoweredMinima(pending, { clock, dataDirectory, log }, new AbortController().signal)
  return [now, warnings]
}

test('the restart of a standby for a lower max_connections waits up to 8 s until the standby has replayed the same change from its leader', async () => {
  assert.deepEqual(await waited('150', '100', 1000), [1000, []])
  assert.deepEqual(await waited('150', '200', 1000), [0, []], 'raised: at once')
  const [ms, [warning]] = await waited('150', '100', Infinity)
  assert.equal(ms, 8000)
  assert.match(warning ?? '', /^max_connections cannot be lowered yet.* Restart the leader first/)
})
