import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DYNAMIC, KEYS } from './keys/all.ts'
import { editedConfig, isState, patchedConfig, withStoredState } from './stored-state.ts'

const TOP = {
  upgrade: { peer: 'next', step: 4 },
  upgrade_in_place: { phase: 'finished', step: 9 },
  recovered_at: 900,
  recovered_timeline: 3,
  strict_mode_suspended: true,
  joining_hosts: ['192.0.2.14'],
  removed_members: ['db-2'],
  site_promotion: { number: 7 },
  cluster_swap: { id: 'a' },
  former_standby_cluster: { restore_command: 'fetch' },
}
const SETTINGS = { ttl: 30, standby_cluster: { host: 'west' }, backup: { full: 'daily 01:00' } }
const STORED = {
  ...SETTINGS,
  ...TOP,
  standby_cluster: { host: 'west', rejoined: ['n1'], upgraded: { system: '7' } },
  backup: { full: 'daily 01:00', storage_id: 'new' },
}

test('the dynamic configuration has 34 keys that are state', () => {
  const dynamic = KEYS.filter(({ path }) => path.startsWith(`${DYNAMIC}.`))
  assert.equal(dynamic.filter(({ path }) => isState(path.split('.').slice(2))).length, 34)
})

for (const [way, change] of Object.entries({ withStoredState, patchedConfig, editedConfig })) {
  test(`${way} keeps the state that a document lacks`, () => {
    assert.deepEqual(change(STORED, { ...SETTINGS, ttl: 40 }), { ...STORED, ttl: 40 })
  })

  test(`${way} takes no state from an old copy`, () => {
    const old = {
      ...STORED,
      ttl: 20,
      recovered_at: 5,
      upgrade: { moving: true },
      backup: { ...SETTINGS.backup, storage_id: 'old' },
    }
    assert.deepEqual(change(STORED, old), { ...STORED, ttl: 20 })
    assert.deepEqual(change(SETTINGS, STORED), SETTINGS)
  })

  test(`${way} restores a removed backup section with its storage, and a standby cluster without its rejoin`, () => {
    assert.deepEqual(change({ ttl: 30 }, STORED), { ...SETTINGS, backup: STORED.backup })
  })
}

test('a promotion and the end of backups leave no section behind', () => {
  assert.deepEqual(withStoredState(STORED, { ttl: 30 }), { ttl: 30, ...TOP })
  assert.deepEqual(patchedConfig(STORED, { standby_cluster: null, backup: null }), { ttl: 30, ...TOP })
})

test('a patch changes state by a null for its key, or if it holds nothing else', () => {
  assert.deepEqual(patchedConfig({ ttl: 30, cluster_swap: { id: 'a' } }, { ttl: 40, cluster_swap: null }), { ttl: 40 })
  assert.deepEqual(patchedConfig(STORED, { removed_members: ['db-1'] }), { ...STORED, removed_members: ['db-1'] })
})

test('the editor removes only what the manual tells a person to remove', () => {
  const { cluster_swap: _swap, strict_mode_suspended: _suspended, ...rest } = STORED
  assert.deepEqual(editedConfig(STORED, rest), rest)
  assert.deepEqual(editedConfig(STORED, SETTINGS), STORED)
})

test('the patch that promotes a site may store its record, but a saved copy does not bring an old one back', () => {
  const site_promotion = { number: 9, kind: 'drill' }
  assert.deepEqual(patchedConfig(STORED, { standby_cluster: null, site_promotion })['site_promotion'], site_promotion)
  assert.deepEqual(patchedConfig(STORED, { ttl: 30, site_promotion }), STORED)
})

test('the purpose of an earlier promotion is not taken for that of the next', () => {
  const standby = { standby_cluster: { host: 'east1' }, site_promotion: { number: 9, kind: 'drill' } }
  const promoted = { site_promotion: { number: 9 } }
  assert.deepEqual(patchedConfig(standby, { standby_cluster: null }), promoted)
  assert.deepEqual(editedConfig(standby, { site_promotion: standby.site_promotion }), promoted)
})
