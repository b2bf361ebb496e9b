import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../cluster/time.ts'
import { durationMs, isInvalidSession, leastTtlMs } from './errors.ts'
import { readListing, readVerdict } from './keys.ts'
import { serviceName } from './service.ts'
import { sessionTerms } from './session.ts'

const answer = (status: number, body: unknown, index = '7') =>
  ({
    kind: 'answer',
    status,
    headers: { 'x-consul-index': index },
    body: typeof body === 'string' ? body : JSON.stringify(body),
    sentAt: 0 as Instant,
    mayHaveApplied: false,
  }) as const

test('the Consul error "invalid session" is recognized anywhere in an error text', () => {
  assert.ok(isInvalidSession('invalid session "adf4238a-882b-9ddc-4a9d-5b6758e4159e"'))
  assert.ok(isInvalidSession('rpc error making call: rpc error making call: invalid session "x"'))
  assert.ok(!isInvalidSession('rpc error making call: No cluster leader'))
  assert.ok(!isInvalidSession("Invalid Session TTL '5000000000', must be between [10s=24h0m0s]"))
})

test("Consul's minimum session TTL is read from the error with which it refuses a shorter TTL", () => {
  assert.equal(leastTtlMs("Invalid Session TTL '5000000000', must be between [10s=24h0m0s]"), 10_000)
  assert.equal(leastTtlMs("rpc error making call: Invalid Session TTL '1', must be between [1m30s=24h0m0s]"), 90_000)
  assert.equal(leastTtlMs('No cluster leader'), null)
  for (const [text, ms] of [
    ['13.5s', 13_500],
    ['1ms', 1],
    ['2h0m1s', 7_201_000],
    ['', 0],
    ['soon', 0],
  ] as const) {
    assert.equal(durationMs(text), ms, text)
  }
})

test("Consul's answer to a transaction is classified by which operation failed and by the text of its error", () => {
  const failed = (OpIndex: number, What: string) => answer(409, { Results: null, Errors: [{ OpIndex, What }] })
  const table = [
    [answer(200, { Results: [{ KV: { ModifyIndex: 9 } }], Errors: null }), { kind: 'applied', revision: '9' }],
    [answer(200, { Results: [], Errors: null }), { kind: 'applied', revision: null }],
    [failed(0, 'failed index check for key "x", current modify index 5 != 4'), { kind: 'conditions-failed' }],
    [failed(1, 'failed to lock key "x", lock is already held'), { kind: 'locked-by-other-session' }],
    [failed(0, 'Permission denied'), { kind: 'other', reason: 'Permission denied' }],
    [failed(1, 'invalid session "x"'), { kind: 'other', reason: 'invalid session "x"' }],
    [answer(200, 'half a docum'), { kind: 'other', reason: 'Consul answered 200 half a docum' }],
    [answer(403, 'Permission denied'), { kind: 'other', reason: 'Consul answered 403 Permission denied' }],
    [answer(409, '[]'), { kind: 'other', reason: 'Consul answered 409 []' }],
  ] as const
  for (const [given, expected] of table) assert.deepEqual(readVerdict(given, 1), expected, given.body)
  assert.equal(readVerdict(failed(1, 'key "x" cannot be locked due to lock delay'), 1).kind, 'lock-delay')
})

test('a listing of keys is read with its revision, and an invalid answer does not count as an empty tree', () => {
  const entry = { Key: 'service/b/leader', Value: 'YQ==', ModifyIndex: 5, Session: 's' }
  const listing = readListing(
    '/service/b/',
    answer(200, [entry, { Key: 'service/b/x', Value: null, ModifyIndex: 6 }, 7]),
  )
  assert.deepEqual(listing?.revision, '7')
  assert.deepEqual(listing?.keys, [
    { key: 'leader', revision: '5', newValue: { text: 'a', version: '5', session: 's' } },
    { key: 'x', revision: '6', newValue: { text: '', version: '6', session: null } },
  ])
  assert.deepEqual(readListing('/service/b/', answer(404, '')), { revision: '7', keys: [] })
  for (const odd of [answer(200, '<html>'), answer(403, ''), answer(404, '', ''), answer(200, {})]) {
    assert.equal(readListing('/service/b/', odd), null)
  }
})

test('3.4 a scope is turned into a service name that is valid in DNS', () => {
  assert.equal(serviceName('Bat_man'), 'bat-man')
  assert.equal(serviceName('a.b c/d'), 'a-b-cu0047d')
})

test('ttl is split so that it equals twice the session TTL plus the lock delay; if a short ttl leaves no room for a delay, the delay is 1 ms', () => {
  const table = [
    [30_000, 0, 13_500, 3000],
    [22_000, 0, 10_000, 2000],
    [21_000, 0, 10_000, 1000],
    [20_000, 0, 10_000, 1],
    [10_000, 0, 5000, 1],
    [10_000, 10_000, 10_000, 1],
    [60_000, 30_000, 30_000, 1],
  ] as const
  for (const [ttlMs, least, session, delayMs] of table) {
    assert.deepEqual(sessionTerms(ttlMs, least), { ttlMs: session, delayMs }, String(ttlMs))
  }
})
