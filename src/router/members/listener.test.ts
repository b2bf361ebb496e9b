import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogBook, systemClock } from '../../../test/support/real.ts'
import type { HttpClient } from '../../http/client.ts'
import { MemberListener } from './listener.ts'

test('a router tries its next password when a member refuses one, and only then', async () => {
  const statuses = [401, 500, 401, 401]
  const sent: unknown[] = []
  const end = new AbortController()
  const request = async ({ headers }: { readonly headers: Readonly<Record<string, string>> }): Promise<object> => {
    if (sent.push(headers['authorization']) === statuses.length) end.abort()
    return { kind: 'response', status: statuses[sent.length - 1], body: '' }
  }
  await new MemberListener('http://127.0.0.1:8008', {
    clock: { ...systemClock, sleep: async () => {} },
    log: new LogBook(),
    http: { request } as unknown as HttpClient,
    router: 'r',
    authorizations: ['old', 'new'],
    scope: null,
    onNews: () => {},
    isPoolerFailing: () => false,
    areClientsWaiting: () => false,
  }).run(end.signal)
  assert.deepEqual(sent, ['old', 'new', 'new', 'old'])
})
