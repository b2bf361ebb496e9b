import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../cluster/keys/stored.ts'
import { type ClusterView, viewFromKeys } from '../../cluster/keys/view.ts'
import type { Instant } from '../../cluster/time.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import { FormerPrimaries } from './former-primaries.ts'

const CLUSTER = '7000000000000000001'
const at = (host: string, role = 'primary') =>
  JSON.stringify({
    conn_url: `postgres://${host}:5432/postgres`,
    api_url: `http://${host}:8008/patroni`,
    role,
    state: 'running',
  })
const viewOf = (keys: Record<string, string>): ClusterView =>
  viewFromKeys(
    new Map(
      Object.entries({ initialize: CLUSTER, ...keys }).map(([key, text]) => [
        key,
        { text, version: version('1'), session: null },
      ]),
    ),
  )
const N1_LEADS = viewOf({ leader: 'n1', 'members/n1': at('one') })

/** `primaries` has, for each host, the start time of the primary that answers there. */
async function strays(view: ClusterView, primaries: Record<string, string>, { laterMs = 0, cluster = CLUSTER } = {}) {
  const former = new FormerPrimaries()
  former.recordView(N1_LEADS, 0 as Instant)
  former.recordView(view, laterMs as Instant)
  const startedAt = (url: string | null): string | undefined => primaries[new URL(url ?? '').hostname]
  const found = await former.find(
    {
      view,
      self: { name: 'n3', connUrl: null, apiUrl: null },
      clock: { now: () => laterMs } as Clock,
      roleOf: async ({ data }) => (startedAt(data.connUrl) ? 'primary' : 'unknown'),
      ask: async (url) => {
        const server = { state: 'running', role: 'primary', postmaster_start_time: startedAt(url) }
        const body = JSON.stringify({ ...server, patroni: { name: 'n1' }, database_system_identifier: cluster })
        return startedAt(url) ? { kind: 'answered', status: 200, body } : { kind: 'silent', reason: 'timeout' }
      },
    },
    {} as Budget,
  )
  return found.map(({ name, address, isNamesake }) => `${name} ${address} ${isNamesake}`)
}

test('a former primary that still runs after its member key has expired is reported as a second primary, for up to ten minutes', async () => {
  const failedOver = viewOf({ leader: 'n2', 'members/n2': at('two') })
  assert.deepEqual(await strays(failedOver, { one: 'a', two: 'b' }), ['n1 one:5432 false'])
  assert.deepEqual(await strays(failedOver, { two: 'b' }), [])
  assert.deepEqual(await strays(failedOver, { one: 'a', two: 'b' }, { laterMs: 600_001 }), [])
})

test('a former primary that still runs is reported as a second primary even if another agent of the same name has overwritten its member key', async () => {
  const cloned = viewOf({ leader: 'n1', 'members/n1': at('two') })
  assert.deepEqual(await strays(cloned, { one: 'a', two: 'b' }), ['n1 one:5432 true'])
})

test('neither the leader under its old address or name, nor a server of another cluster, is reported as a second primary', async () => {
  const moved = viewOf({ leader: 'n1', 'members/n1': at('two') })
  assert.deepEqual(await strays(N1_LEADS, { one: 'a' }), [])
  assert.deepEqual(await strays(moved, { one: 'a', two: 'a' }), [])
  assert.deepEqual(await strays(moved, { one: 'a', two: 'b' }, { cluster: '7000000000000000002' }), [])
  assert.deepEqual(await strays(viewOf({ leader: 'n9', 'members/n9': at('one') }), { one: 'a' }), [])
})
