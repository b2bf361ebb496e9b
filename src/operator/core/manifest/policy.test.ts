import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/json.ts'
import { parseSettings } from '../settings.ts'
import { parseManifest } from './parse-manifest.ts'
import { withinPolicy } from './policy.ts'

/** Problems, or else what is not in force. */
function told(more: JsonObject, settings: JsonObject = {}, name = 'orders'): string {
  const spec = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' }, ...more }
  const read = parseManifest({ metadata: { name }, spec })
  const outcome = read.kind === 'manifest' ? withinPolicy(read.manifest, parseSettings(settings).settings) : read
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

test('a value that is not in force is named', () => {
  assert.equal(told({ tls: { secretName: '', caFile: '' }, preparedDatabases: {} }), '')
  assert.match(told({}, { max_instances: 1 }), /^spec.numberOfInstances .* make it 1/)
  assert.match(
    told({ resources: { limits: { memory: '100Mi' } } }, { min_memory_limit: '1Gi' }),
    /^spec.resources.limits.memory/,
  )
  assert.match(told({ postgresql: { version: '17', parameters: { max_connections: '10' } } }), /max_connections .*25/)
  assert.match(told({ usersWithInPlaceSecretRotation: ['standby'] }), /^the rotation of standby/)
})
