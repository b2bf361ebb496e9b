import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeEtcd } from '../../../test/support/fake-etcd.ts'
import { findCluster } from './find-cluster.ts'

test('a leader that has published no address counts as no leader', async (t) => {
  const etcd = await FakeEtcd.start()
  t.after(() => etcd.close())
  const found = () => findCluster({ scope: 'shop', etcd3: { hosts: etcd.hosts } })
  // The fake's own port stands in for PostgreSQL's.
  const [host, port] = etcd.hosts[0]?.split(':') ?? []
  etcd.state.put('/service/shop/leader', 'db1')
  etcd.state.put('/service/shop/members/db1', JSON.stringify({ conn_url: `postgres://${host}:${port}/postgres` }))
  assert.deepEqual((await found()).leader, { name: 'db1', host, port })
  etcd.state.put('/service/shop/members/db1', JSON.stringify({ state: 'starting' }))
  assert.equal((await found()).leader, null)
})
