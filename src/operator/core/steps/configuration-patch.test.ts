import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configurationPatch, managedPaths } from './configuration-patch.ts'

const wanted = { ttl: 30, postgresql: { parameters: { work_mem: '8MB', max_connections: '200' } } }

test('the patch contains only the values that differ, and a number equals the same number written as text', () => {
  const current = { ttl: 20, loop_wait: 5, postgresql: { parameters: { work_mem: '8MB', max_connections: 200 } } }
  assert.deepEqual(configurationPatch(current, wanted, []), { ttl: 30 })
  assert.equal(configurationPatch({ ...current, ttl: 30 }, wanted, []), null)
})

test('a parameter that is removed from the manifest is removed from the dynamic configuration', () => {
  const managed = managedPaths(wanted)
  const current = { ...wanted, pause: false }
  const shorter = { ttl: 30, postgresql: { parameters: { work_mem: '8MB' } } }
  assert.deepEqual(configurationPatch(current, shorter, managed), {
    postgresql: { parameters: { max_connections: null } },
  })
  assert.equal(configurationPatch(shorter, shorter, managed), null)
})

test('a value that the manifest never had stays in the configuration', () => {
  const current = {
    ...wanted,
    synchronous_mode: true,
    postgresql: { parameters: { ...wanted.postgresql.parameters, jit: 'off' } },
  }
  assert.equal(configurationPatch(current, wanted, managedPaths(wanted)), null)
})

test('a replication slot of the manifest is added to and removed from the dynamic configuration even if it has no fields, and other slots stay', () => {
  const both = { slots: { cdc: { type: 'logical', database: 'shop' }, bare: {} } }
  const current = { slots: { ...both.slots, foreign: {} } }
  const managed = managedPaths(both)
  assert.deepEqual(configurationPatch({}, both, []), both)
  assert.equal(configurationPatch(current, both, managed), null)
  assert.deepEqual(configurationPatch(current, {}, managed), { slots: { cdc: null, bare: null } })
  assert.deepEqual(configurationPatch(current, { slots: { cdc: {}, bare: { type: 'physical' } } }, managed), {
    slots: { cdc: { type: null, database: null }, bare: { type: 'physical' } },
  })
})
