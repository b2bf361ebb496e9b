import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { parseManifest } from '../core/manifest/parse-manifest.ts'
import { withUnknownDynamicKeys } from './dynamic-fields.ts'

function ignored(patroni: JsonObject): readonly string[] {
  const spec = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' }, patroni }
  const read = parseManifest({ metadata: { name: 'shop' }, spec })
  assert(read.kind === 'manifest')
  return withUnknownDynamicKeys(read.manifest).ignored
}

test('misspelt keys of slots and of the dynamic configuration are listed as ignored', () => {
  const dynamicConfig = { check_timelin: true, routing: { hold: 1 }, postgresql: { use_slot: false } }
  assert.deepEqual(ignored({ slots: { cdc: { databse: 'shop' } }, dynamicConfig }), [
    'spec.patroni.dynamicConfig.check_timelin',
    'spec.patroni.dynamicConfig.routing.hold',
    'spec.patroni.dynamicConfig.postgresql.use_slot',
    'spec.patroni.slots.cdc.databse',
  ])
})

test('known keys, any parameter and the section of a replica method are not listed as ignored', () => {
  const slots = { cdc: { type: 'logical', database: 'shop', plugin: 'pgoutput', cluster_type: 'primary' }, bare: {} }
  const postgresql = {
    use_pg_rewind: true,
    parameters: { any: 1 },
    create_replica_methods: ['own'],
    own: { command: 'x' },
  }
  const dynamicConfig = { fast_failover: true, ignore_slots: [{ name: 'x' }], backup: { keep_full: 3 }, postgresql }
  assert.deepEqual(ignored({ ttl: 30, synchronous_mode: true, failsafe_mode: true, slots, dynamicConfig }), [])
})
