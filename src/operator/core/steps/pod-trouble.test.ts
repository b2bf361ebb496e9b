import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { podTrouble, presentCrash, recentCrash } from './pod-trouble.ts'

const terminated = { exitCode: 137, reason: 'OOMKilled' }
const CRASH = 'container prepare has ended (OOMKilled, exit code 137)'

function withInit(status: JsonObject): JsonObject {
  const postgres = { name: 'postgres', state: { waiting: { reason: 'PodInitializing' } } }
  return { status: { initContainerStatuses: [{ name: 'prepare', ...status }], containerStatuses: [postgres] } }
}

test('a crash loop has one text in both of its states, which names the container and how it has ended', () => {
  const waiting = { reason: 'CrashLoopBackOff', message: 'back-off 20s restarting failed container=prepare' }
  assert.equal(podTrouble(withInit({ state: { terminated } })), CRASH)
  assert.equal(podTrouble(withInit({ state: { waiting }, lastState: { terminated } })), CRASH)
})

test("a failed first start is quoted in initdb's words, in every state of its crash loop", () => {
  const cause = 'invalid locale name "de_DE.UTF-8"'
  const end = `2027-01-04 08:00:00,001 ERROR: initdb failed: ${cause}\n2027-01-04 08:00:01,002 CRITICAL: Failed to bootstrap cluster`
  for (const message of [end, `initdb: error: ${cause}\n${end}`]) {
    const lastState = { terminated: { exitCode: 1, message } }
    const running = { running: { startedAt: new Date(0).toISOString() } }
    for (const state of [lastState, { waiting: { reason: 'CrashLoopBackOff' } }, running])
      assert.equal(
        presentCrash({ status: { containerStatuses: [{ name: 'postgres', state, lastState }] } } as JsonObject, 1000),
        `container postgres has ended (exit code 1): initdb failed: ${cause}`,
      )
  }
})

test('an init container that has succeeded is no trouble, even after a crash', () => {
  const pod = withInit({ state: { terminated: { exitCode: 0 } }, lastState: { terminated } })
  assert.equal(podTrouble(pod), 'PodInitializing')
  assert.equal(recentCrash(pod, 0), null)
})

test('a crash is recent until the restarted container has run for 30 seconds', () => {
  const state = { running: { startedAt: new Date(0).toISOString() } }
  assert.equal(recentCrash(withInit({ state, lastState: { terminated } }), 29_000), CRASH)
  assert.equal(recentCrash(withInit({ state, lastState: { terminated } }), 30_000), null)
  assert.equal(recentCrash(withInit({ state, lastState: {} }), 0), null)
})
