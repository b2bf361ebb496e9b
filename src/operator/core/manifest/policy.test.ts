import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { parseSettings } from '../settings.ts'
import { parseManifest } from './parse-manifest.ts'
import { applyOperatorPolicy } from './policy.ts'

/** Returns the invalid keys of a manifest, or else its ignored fields. */
function told(more: JsonObject, settings: JsonObject = {}, name = 'orders'): string {
  const spec = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' }, ...more }
  const read = parseManifest({ metadata: { name }, spec })
  const outcome = read.kind === 'manifest' ? applyOperatorPolicy(read.manifest, parseSettings(settings).settings) : read
  return outcome.kind === 'manifest'
    ? outcome.manifest.ignored.join()
    : `invalid: ${outcome.problems.map(({ key }) => key).join()}`
}

test('a manifest that contradicts itself is refused with the name of the field', () => {
  assert.equal(
    told({ patroni: { synchronous_mode: true, synchronous_node_count: 2 } }),
    'invalid: spec.numberOfInstances',
  )
  assert.equal(
    told({ resources: { requests: { cpu: '2' }, limits: { cpu: '500m' } } }),
    'invalid: spec.resources.requests.cpu',
  )
  assert.equal(told({ users: { pooler: [] }, connectionPooler: {} }), 'invalid: spec.connectionPooler.user')
  assert.equal(told({ enableReplicaConnectionPooler: true }, {}, 'a'.repeat(52)), 'invalid: metadata.name')
  assert.equal(told({ preparedDatabases: { "a'b": {} } }), "invalid: spec.preparedDatabases.a'b")
})

test('a value that the operator or the agents override is listed as ignored', () => {
  assert.equal(told({ tls: { secretName: '', caFile: '' }, preparedDatabases: {} }), '')
  assert.match(told({}, { max_instances: 1 }), /^spec.numberOfInstances .* make it 1/)
  assert.match(
    told({ resources: { limits: { memory: '100Mi' } } }, { min_memory_limit: '1Gi' }),
    /^spec.resources.limits.memory/,
  )
  assert.match(told({ postgresql: { version: '17', parameters: { max_connections: '10' } } }), /max_connections .*25/)
  assert.match(told({ usersWithInPlaceSecretRotation: ['standby'] }), /^the rotation of standby/)
})

test('a parameter that the agents set themselves is listed as ignored', () => {
  const withParameter = (name: string, patroni = {}) =>
    told({ postgresql: { version: '17', parameters: { [name]: '1' } }, patroni })
  for (const name of ['port', 'Listen_Addresses', 'cluster_name', 'config_file', 'primary_conninfo', 'recovery_target'])
    assert.equal(withParameter(name), `spec.postgresql.parameters.${name} (the agents set it)`)
  assert.match(withParameter('synchronous_standby_names', { synchronous_mode: true }), /the agents set it/)
  assert.equal(withParameter('synchronous_standby_names'), '')
  assert.equal(withParameter('recovery_min_apply_delay'), '')
})

test("manifests that Zalando's operator accepts are accepted", () => {
  const databases = { a: 'postgres', 'my-db': 'app', c: 'b_owner' }
  assert.equal(told({ users: { app: ['nosuperuser', 'NOINHERIT'] }, databases, preparedDatabases: { b: {} } }), '')
  assert.equal(told({ resources: { requests: { cpu: '2' }, limits: { cpu: '0' } } }), '')
  assert.equal(told({ standby: { s3_wal_path: 's3://bucket/wal/17' } }), '')
})

test('a name that is too long for pods is refused, and a misspelt key of a volume is listed as ignored', () => {
  assert.equal(told({}, {}, 'a'.repeat(53)), 'invalid: metadata.name')
  const volume = { name: 'v', mountPath: '/v', volumeSource: { emptyDir: {} }, targetContainer: ['all'] }
  assert.equal(told({ additionalVolumes: [volume] }), 'spec.additionalVolumes[0].targetContainer')
})

test('verifyServerCertificates without a CA is refused, not ignored', () => {
  for (const spec of [{ tls: { secretName: 'own' } }, { standby: { standby_host: 'source' } }])
    assert.equal(told({ ...spec, verifyServerCertificates: true }), 'invalid: spec.verifyServerCertificates')
})
