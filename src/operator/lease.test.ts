import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mapAt, textAt } from '../../test/support/json-paths.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import type { Instant } from '../cluster/time.ts'
import { systemClock } from '../system/clock.ts'
import { failureAt, succeeded } from './api.ts'
import { Lease } from './lease.ts'

const quiet = (): void => {}
const log = { debug: quiet, info: quiet, warning: quiet, error: quiet, critical: quiet }

test('only the operator that holds the Lease works, and when it is cut off from the API server it stops before another begins', async () => {
  let nowMs = 0
  let sleepers: { atMs: number; wake: () => void }[] = []
  const sleep = (ms: number): Promise<void> => new Promise((wake) => sleepers.push({ atMs: nowMs + ms, wake }))
  const clock = { ...systemClock, now: () => nowMs as Instant, sleep }
  const pass = async (seconds: number): Promise<void> => {
    for (let left = seconds; left > 0; left -= 1) {
      nowMs += 1000
      for (const { atMs, wake } of sleepers) if (atMs <= nowMs) wake()
      sleepers = sleepers.filter(({ atMs }) => atMs > nowMs)
      await new Promise(setImmediate)
    }
  }
  let stored = { metadata: { resourceVersion: 'v' }, spec: {} }
  let cutOff = ''
  const story: string[] = []
  for (const identity of ['a', 'b']) {
    const reference = { kind: 'Lease', namespace: 'n', name: 'l' } as const
    const get = async () => (cutOff === identity ? failureAt(reference, 'cut off') : succeeded(stored as never))
    const merge = async (_: unknown, patch: unknown) => {
      const changes = patch as JsonObject
      const version = textAt(changes, 'metadata', 'resourceVersion')
      if (version !== stored.metadata.resourceVersion) return failureAt(reference, 'conflict', 409)
      stored = { metadata: { resourceVersion: `${version}+` }, spec: mapAt(changes, 'spec') }
      return get()
    }
    const lease = new Lease({ api: { get, create: get, merge }, clock, log, identity }, reference)
    void lease.whileHeld(async (held) => {
      story.push(`${identity} works`)
      held.addEventListener('abort', () => story.push(`${identity} stops`))
    }, new AbortController().signal)
  }
  await pass(100)
  assert.deepEqual(story, ['a works'])
  cutOff = 'a'
  await pass(40)
  cutOff = ''
  await pass(100)
  assert.deepEqual(story, ['a works', 'a stops', 'b works'])
})
