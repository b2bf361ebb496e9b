import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogBook, systemClock } from '../../../test/support/real.ts'
import { printRoutingState, type RoutingState } from '../../cluster/reports/routing.ts'
import type { HttpClient } from '../../http/client.ts'
import { MemberListener } from './listener.ts'

const ROUTING: RoutingState = {
  seq: 'a-1',
  scope: 'orders',
  member: 'db2',
  systemIdentifier: '7',
  epoch: 0,
  server: 'writable',
  timeline: 2,
  reads: false,
  host: '127.0.0.1',
  port: 5432,
  members: {},
  handover: null,
}
const PICTURE = { status: 200, body: JSON.stringify(printRoutingState(ROUTING)) }
/** What an older agent answers at `/routing-status`, because it treats every unknown path as a health check. */
const OF_OLDER_AGENT = { status: 503, body: '{"state": "running"}' }

/** @param statuses the successive HTTP statuses of `/routing`. The listener ends after the last. */
async function listen(statuses: readonly number[], withoutCredentials: object, scope: string | null = null) {
  const sent: unknown[] = []
  const log = new LogBook()
  const end = new AbortController()
  const request = async ({ url, headers }: { url: unknown; headers?: Record<string, string> }): Promise<object> => {
    if (String(url).endsWith('/routing-status')) return { kind: 'response', ...withoutCredentials }
    if (sent.push(headers?.['authorization']) === statuses.length) end.abort()
    return { kind: 'response', status: statuses[sent.length - 1], body: '' }
  }
  const listener = new MemberListener('http://127.0.0.1:8008', {
    clock: { ...systemClock, sleep: async () => {} },
    log,
    http: { request } as unknown as HttpClient,
    router: 'r',
    authorizations: ['old', 'new'],
    scope,
    onNews: () => {},
    isPoolerFailing: () => false,
    areClientsWaiting: () => false,
  })
  await listener.run(end.signal)
  return { sent, log, seen: listener.seen }
}

test('a router tries its next password when a member refuses one, and only then', async () => {
  const { sent } = await listen([401, 500, 401, 401], OF_OLDER_AGENT)
  assert.deepEqual(sent, ['old', 'new', 'new', 'old'])
})

for (const status of [401, 403])
  test(`if a member refuses the credentials with ${status}, the router reads its state without them, and warns once`, async () => {
    const { seen, log, sent } = await listen([status, status, status], PICTURE)
    assert.deepEqual([seen.isAnswering, seen.state, sent.length], [true, ROUTING, 3])
    assert.equal(log.lines.length, 1)
    assert.match(log.lines.join(), /not let in/)
  })

test('a member that refuses the credentials is treated as silent if its agent is too old for /routing-status, or it belongs to another cluster', async () => {
  assert.equal((await listen([401, 401], OF_OLDER_AGENT)).seen.isAnswering, false)
  assert.equal((await listen([401, 401], PICTURE, 'another')).seen.isAnswering, false)
})

test('a router that is being removed tells the member so at once, with leaving=true in a separate request, and repeats that in each later request', async () => {
  const urls: URL[] = []
  const end = new AbortController()
  let isLeaving = false
  const request = async ({ url }: { url: string }): Promise<object> => {
    const count = urls.push(new URL(url))
    if (count === 2) {
      isLeaving = true
      await listener.reportNow(end.signal)
    }
    if (count === 4) end.abort()
    return { kind: 'response', ...PICTURE }
  }
  const listener: MemberListener = new MemberListener('http://127.0.0.1:8008', {
    clock: systemClock,
    log: new LogBook(),
    http: { request } as unknown as HttpClient,
    router: 'r',
    authorizations: [],
    scope: null,
    onNews: () => {},
    isPoolerFailing: () => false,
    areClientsWaiting: () => false,
    isLeaving: () => isLeaving,
  })
  await listener.run(end.signal)
  const asked = urls.map(({ searchParams }) => `${searchParams.get('since')} ${searchParams.get('leaving')}`)
  assert.deepEqual(asked, ['null null', 'a-1 null', 'null true', 'a-1 true'])
})
