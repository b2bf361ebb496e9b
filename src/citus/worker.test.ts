import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../cluster/time.ts'
import { groupOf } from './testing/group.ts'
import { CoordinatorNotifier } from './worker.ts'

const NEVER = new AbortController().signal

function worker() {
  const sent: string[] = []
  const log: string[] = []
  const world = { coordinator: groupOf('c1', { c1: {}, c2: {} }), sent, log, status: 200 }
  const news = new CoordinatorNotifier({
    clock: {
      now: () => 0 as Instant,
      wallMs: () => 0,
      sleep: async () => {},
      deadline: () => ({ signal: NEVER, done: () => {} }),
    },
    log: { debug: () => {}, info: () => {}, warning: (text) => log.push(text), error: assert.fail, critical: () => {} },
    name: 'w1',
    group: 1,
    settings: () => ({ ttlMs: 30_000, retryTimeoutMs: 10_000 }),
    coordinator: async () => ({ kind: 'done', value: world.coordinator }),
    ask: async (url, { method, endpoint, body }) => {
      sent.push(`${method} ${url} ${endpoint} ${body}`)
      return { kind: 'answered', status: world.status, body: 'OK' }
    },
  })
  const settled = async (): Promise<readonly string[]> => {
    for (let turn = 0; turn < 30; turn += 1) await Promise.resolve()
    return sent.splice(0)
  }
  return { world, news, settled }
}

const line = (type: string): string =>
  `POST http://c1:8008/patroni citus {"type":"${type}","group":1,"leader":"w1","timeout":30,"cooldown":10}`

test("postgres 10.1 the coordinator's leader is notified before a promotion, before a primary stops, and once each time it takes writes again", async () => {
  const { news, settled } = worker()
  news.announcePromotion()
  assert.deepEqual(await settled(), [line('before_promote')])
  news.announcePrimary()
  news.announcePrimary()
  assert.deepEqual(await settled(), [line('after_promote')])
  await news.hold(1000, NEVER)
  assert.deepEqual(await settled(), [line('before_demote')])
  news.announcePrimary()
  assert.deepEqual(await settled(), [line('after_promote')], 'the server was only restarted')
})

test("a worker's primary can stop even if the coordinator has no leader to notify", async () => {
  const { world, news, settled } = worker()
  world.coordinator = groupOf(null, { c1: {} })
  await news.hold(1000, NEVER)
  assert.deepEqual(await settled(), [])
  assert.deepEqual(world.log, ['The coordinator is not notified of before_demote: it has no leader'])
})

test('the notification after_promote is repeated until the coordinator gets it, because queries wait for it, and the failure is logged once', async () => {
  const { world, news, settled } = worker()
  for (const status of [503, 503, 200]) {
    world.status = status
    news.announcePrimary()
    assert.deepEqual(await settled(), [line('after_promote')])
  }
  news.announcePrimary()
  assert.deepEqual(await settled(), [])
  assert.equal(world.log.length, 1)
})
