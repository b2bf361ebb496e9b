import assert from 'node:assert/strict'
import { test } from 'node:test'
import { budget, systemClock } from '../../../test/support/real.ts'
import type { Answer, Gateway } from '../../http/gateway.ts'
import type { Listing } from '../tree/cache.ts'
import { PrefixSource } from './source.ts'

/** The keys that a Consul server has after it has applied its Raft log up to each index. */
const LOG: Readonly<Record<number, readonly string[]>> = { 1: [], 5: ['config'], 9: ['config', 'leader'] }

/**
 * Fakes a restarted Consul server. An ordinary read sees its Raft log up to the index `applied`, and a consistent read up to the last index, `all`.
 */
function restartedConsul(consistency: 'default' | 'stale') {
  const server = { applied: 9, all: 9, consistentReads: 0 }
  const answer = async ({ query }: { readonly query?: Readonly<Record<string, string>> }): Promise<Answer> => {
    const isConsistent = query?.['consistent'] !== undefined
    if (isConsistent) server.consistentReads++
    const index = isConsistent ? server.all : server.applied
    const entries = (LOG[index] ?? []).map((key) => ({ Key: `service/b/${key}`, Value: '', ModifyIndex: index }))
    return {
      kind: 'answer',
      status: entries.length > 0 ? 200 : 404,
      headers: { 'x-consul-index': String(index) },
      body: JSON.stringify(entries),
      sentAt: systemClock.now(),
      mayHaveApplied: false,
    }
  }
  const source = new PrefixSource({
    gateway: { call: answer, longPoll: answer } as unknown as Gateway,
    prefix: '/service/b/',
    clock: systemClock,
    timing: () => ({ ttlMs: 300_000, loopWaitMs: 100_000, retryTimeoutMs: 30_000 }),
    consistency: () => consistency,
  })
  return { server, source, list: async () => keysOf(await source.list(budget(30_000))) }
}

const keysOf = (listing: Listing | string) =>
  typeof listing === 'string' ? listing : listing.keys.map(({ key }) => key)

for (const consistency of ['default', 'stale'] as const) {
  test(`with ${consistency} consistency, a listing never returns outdated keys from a restarted Consul that has applied only a part of its Raft log`, async () => {
    const { server, list } = restartedConsul(consistency)
    for (const applied of [1, 1, 5]) {
      server.applied = applied
      assert.deepEqual(await list(), LOG[9])
    }
  })
}

test("only the first listing uses a consistent read, as long as the index in Consul's answers does not decrease", async () => {
  const { server, list } = restartedConsul('default')
  for (let i = 0; i < 3; i++) await list()
  assert.equal(server.consistentReads, 1)
})

test('the older keys of a Consul that was restored from a backup are accepted', async () => {
  const { server, list } = restartedConsul('default')
  await list()
  Object.assign(server, { applied: 5, all: 5 })
  assert.deepEqual(await list(), LOG[5])
})

test('a blocking query does not report outdated keys from a restarted Consul that has applied only a part of its Raft log', async () => {
  const { server, source, list } = restartedConsul('default')
  await list()
  server.applied = 1
  const end = new AbortController()
  const told: unknown[] = []
  const listed = (listing: Listing): void => {
    told.push(keysOf(listing))
    end.abort()
  }
  await source.follow('5', { began: () => {}, changed: () => {}, listed }, end.signal)
  assert.deepEqual(told, [LOG[9]])
})
