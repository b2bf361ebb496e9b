import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { parseManifest } from './parse-manifest.ts'

const minimal: JsonObject = {
  teamId: 'acid',
  numberOfInstances: 2,
  postgresql: { version: '17' },
  volume: { size: '10Gi' },
}

const read = (spec: JsonObject, metadata: JsonObject = { name: 'acid-orders', namespace: 'shop' }) =>
  parseManifest({ metadata, spec: { ...minimal, ...spec } })

function problems(spec: JsonObject, metadata?: JsonObject): string {
  const outcome = read(spec, metadata)
  return outcome.kind === 'invalid' ? outcome.problems.map(({ key, message }) => `${key} ${message}`).join('; ') : ''
}

test("a typical manifest for Zalando's operator is parsed, and none of its fields is ignored", () => {
  const outcome = read({
    users: { zalando: ['superuser', 'createdb'], foo_user: [], reader: null },
    databases: { foo: 'zalando' },
    postgresql: { version: '17', parameters: { shared_buffers: '32MB', max_connections: 10, jit: false } },
    patroni: { ttl: 30, synchronous_mode: false, pg_hba: ['hostssl all all 0.0.0.0/0 md5'], synchronous_node_count: 0 },
    resources: { requests: { cpu: '10m', memory: '100Mi' }, limits: { cpu: 1, memory: '500Mi' } },
  })
  assert(outcome.kind === 'manifest')
  const { spec, ignored } = outcome.manifest
  assert.deepEqual(ignored, [])
  assert.deepEqual(
    [...spec.users],
    [
      ['zalando', ['superuser', 'createdb']],
      ['foo_user', []],
      ['reader', []],
    ],
  )
  assert.deepEqual(spec.parameters, { shared_buffers: '32MB', max_connections: '10', jit: 'false' })
  assert.deepEqual(spec.patroni.dynamic, { ttl: 30, synchronous_mode: false, synchronous_mode_strict: false })
  assert.deepEqual(spec.resources['limits'], { cpu: '1', memory: '500Mi' })
})

test('the error for an invalid field names its key, its value and what was expected', () => {
  assert.equal(problems({ volume: { size: '10 GB' } }), 'spec.volume.size is 10 GB: expected a size such as 10Gi')
  assert.equal(problems({ postgresql: {} }), 'spec.postgresql.version is missing')
  assert.equal(
    problems({ numberOfInstances: -1 }),
    'spec.numberOfInstances is -1: expected a whole number from 0 to 100',
  )
  assert.match(problems({ users: { a: ['root'] } }), /^spec.users.a has the flag root: expected superuser/)
  assert.equal(problems({ users: { a: ['LOGIN', 'NOLOGIN'] } }), 'spec.users.a has both login and nologin')
  assert.equal(problems({ databases: { a: 'bob' } }), 'spec.databases.a belongs to bob, who is not in spec.users')
  assert.match(problems({}, { name: 'Orders' }), /^metadata.name is Orders: expected/)
  assert.match(
    problems({ additionalVolumes: [{ name: 'x', mountPath: '/home/postgres/pgdata/' }] }),
    /where the data of PostgreSQL lies$/,
  )
})

test('unknown fields are listed as ignored, and the rest of the manifest works', () => {
  const outcome = read({ streams: [{}], patroni: { ttl: 20, surprise: 1 } })
  assert(outcome.kind === 'manifest')
  assert.deepEqual(outcome.manifest.ignored, ['spec.streams', 'spec.patroni.surprise'])
})

test('no value of a wrong type makes the parser throw', () => {
  const values = [null, 1, 'x', true, [], [null], {}, { a: null }]
  for (const key of Object.keys({
    ...minimal,
    patroni: 0,
    users: 0,
    databases: 0,
    tls: 0,
    standby: 0,
    clone: 0,
    env: 0,
  })) {
    for (const value of values) assert.match(read({ [key]: value }).kind, /^(manifest|invalid)$/)
  }
  assert.equal(parseManifest({}).kind, 'invalid')
})
