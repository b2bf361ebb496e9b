import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readVersion } from './version.ts'

const dialect = (server: string, cluster: string) => {
  const outcome = readVersion(JSON.stringify({ etcdserver: server, etcdcluster: cluster }))
  return outcome.kind === 'supported' ? outcome.dialect : outcome.kind
}

test('3.2 the version of the etcd cluster decides the path of the API and the available features', () => {
  assert.deepEqual(dialect('3.4.23', '3.4.0'), { apiPrefix: '/v3', watches: true, authenticates: true })
  assert.deepEqual(dialect('3.6.1', '3.6.0'), { apiPrefix: '/v3', watches: true, authenticates: true })
  assert.deepEqual(dialect('3.4.0', '3.3.0'), { apiPrefix: '/v3beta', watches: true, authenticates: true })
  assert.deepEqual(dialect('3.2.1', '3.2.0'), { apiPrefix: '/v3alpha', watches: true, authenticates: false })
  assert.deepEqual(dialect('3.0.4', '3.0.0'), { apiPrefix: '/v3alpha', watches: false, authenticates: false })
})

test('3.2 a server older than 3.0.4 or a cluster older than 3.0 is not supported, and the text says so', () => {
  assert.deepEqual(readVersion('{"etcdserver":"3.0.3","etcdcluster":"3.0.0"}'), {
    kind: 'unsupported',
    text: 'etcd3 needs etcd 3.0.4 or later, but this server has 3.0.3 and its cluster 3.0.0',
  })
  assert.equal(dialect('3.1.0', '2.3.0'), 'unsupported')
  assert.equal(dialect('2.3.8', '2.3.0'), 'unsupported')
})

test('if an etcd cluster has not agreed on its version yet, the version of the answering server is used', () => {
  assert.deepEqual(dialect('3.5.9', 'not_decided'), { apiPrefix: '/v3', watches: true, authenticates: true })
})

test('an answer without a valid etcdserver field is reported as an unreadable version', () => {
  for (const body of ['', '[]', '{}', 'etcd 3.4', '{"etcdserver":3}', '{"etcdserver":"x"}']) {
    assert.equal(readVersion(body).kind, 'unreadable', body)
  }
})
