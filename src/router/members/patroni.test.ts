import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parsePatroniCluster, parsePatroniStatus, routingDocumentOf } from './patroni.ts'

const PRIMARY = {
  state: 'running',
  role: 'primary',
  postmaster_start_time: '2026-01-02 11:00:00+00:00',
  xlog: { location: 91750832 },
  timeline: 3,
  database_system_identifier: '7',
  patroni: { version: '4.1.4', scope: 'orders', name: 'db1' },
}
const REPLICA = { ...PRIMARY, role: 'replica', replication_state: 'streaming' }
const { xlog: _, ...SILENT } = PRIMARY

const CASES: readonly (readonly [
  title: string,
  document: object,
  server: string | null,
  timeline?: number | null,
  reads?: boolean,
])[] = [
  ['a primary', PRIMARY, 'writable', 3],
  ['a primary of an older Patroni, with the role master,', { ...PRIMARY, role: 'master' }, 'writable', 3],
  ['a primary that is stopping', { ...PRIMARY, state: 'stopping' }, 'away'],
  ['a member whose server does not answer', SILENT, 'away'],
  ['a standby', REPLICA, 'standby', null, true],
  ['a standby with noloadbalance', { ...REPLICA, tags: { noloadbalance: true } }, 'standby'],
  ['a Matriarch member', { ...PRIMARY, patroni: { ...PRIMARY.patroni, version: '5.0.0' } }, null],
  ['a document without the key patroni', { state: 'running' }, null],
]

for (const [title, document, server, timeline = null, reads = false] of CASES)
  test(`${title} ${server ? `has the server state "${server}"` : 'is not recognized as Patroni'}`, () => {
    const status = parsePatroniStatus(JSON.stringify(document))
    assert.deepEqual(
      status && [status.server, status.timeline, status.reads],
      server === null ? null : [server, timeline, reads],
    )
  })

test("a Patroni member's host and port come from the cluster's member list, and a host that would inject a PgBouncer option is refused", () => {
  const status = parsePatroniStatus(JSON.stringify(PRIMARY))
  assert.ok(status)
  const row = { name: 'db1', host: '10.0.0.11', port: 5432, api_url: 'http://10.0.0.11:8008/patroni' }
  const pictureFrom = (member: object) => {
    const cluster = parsePatroniCluster(JSON.stringify({ members: [{ name: 'x' }, member] }))
    return cluster && routingDocumentOf(status, cluster, null)
  }
  const { host, port, members } = pictureFrom(row) ?? {}
  assert.deepEqual({ host, port, members }, { host: '10.0.0.11', port: 5432, members: { db1: row.api_url } })
  assert.equal(pictureFrom({ ...row, host: 'x port=1' }), null)
  assert.equal(pictureFrom({ ...row, name: 'db2' }), null)
})

test('a Patroni primary gets no writing clients while another member has the leader lock', () => {
  const status = parsePatroniStatus(JSON.stringify(PRIMARY))
  assert.ok(status)
  const cluster = { addresses: { db1: { host: 'db1', port: 5432 } }, members: {} }
  const servers = ['db1', null, 'db2'].map((leader) => routingDocumentOf(status, { ...cluster, leader }, null)?.server)
  assert.deepEqual(servers, ['writable', 'writable', 'standby'])
})
