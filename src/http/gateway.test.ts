import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Clock } from '../ports/clock.ts'
import type { HttpClient } from './client.ts'
import { Gateway } from './gateway.ts'

test('if a request is repeated because a keep-alive connection broke, its answer is marked as doubtful, since the first attempt may have been carried out', async () => {
  const answers = [
    { kind: 'failed', reason: 'read ECONNRESET', sent: true, stale: true },
    { kind: 'response', status: 200, headers: {}, body: 'false' },
  ]
  const http = { request: async () => answers.shift() } as unknown as HttpClient
  const gateway = new Gateway(
    { http, endpoints: ['http://127.0.0.1:1'], headers: {}, query: {} },
    {
      clock: { now: () => 0 } as unknown as Clock,
      random: { next: () => 0 },
      log: { debug() {}, info() {}, warning() {}, error() {}, critical() {} },
      timing: () => ({ ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 10_000 }),
    },
  )
  const budget = { deadline: 5000, signal: new AbortController().signal } as unknown as Parameters<Gateway['call']>[1]
  const answer = await gateway.call({ method: 'PUT', path: '/v1/txn' }, budget, 'once')
  assert.deepEqual([answer.kind, answer.mayHaveApplied], ['answer', true])
})

test('if the caller cancels a call during a retry, the outcome and the log give only the error of the previous attempt', async () => {
  const caller = new AbortController()
  const warnings: string[] = []
  const reasons = ['self-signed certificate', 'cancelled']
  const request = async (): Promise<object> => {
    if (reasons.length === 1) caller.abort()
    return { kind: 'failed', reason: reasons.shift(), sent: caller.signal.aborted, stale: false }
  }
  const gateway = new Gateway(
    { http: { request } as unknown as HttpClient, endpoints: ['https://127.0.0.1:1'], headers: {}, query: {} },
    {
      clock: { now: () => 0, sleep: async () => {} } as unknown as Clock,
      random: { next: () => 0 },
      log: { debug() {}, info() {}, warning: (text) => void warnings.push(text), error() {}, critical() {} },
      timing: () => ({ ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 10_000 }),
    },
  )
  const budget = { deadline: 5000, signal: caller.signal } as unknown as Parameters<Gateway['call']>[1]
  assert.deepEqual(await gateway.call({ method: 'GET', path: '/' }, budget, 'persist'), {
    kind: 'unreachable',
    reason: 'https://127.0.0.1:1: self-signed certificate',
    mayHaveApplied: true,
  })
  assert.deepEqual(warnings, ['Request to server https://127.0.0.1:1 failed: self-signed certificate'])
})
