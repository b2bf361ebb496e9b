import assert from 'node:assert/strict'
import { test } from 'node:test'
import { problemText } from './kinds/field.ts'
import { DEFAULT_SETTINGS, durationMs, parseSettings } from './settings.ts'

test('a flat ConfigMap and an OperatorConfiguration with groups give the same settings', () => {
  const flat = parseSettings({ cluster_labels: 'application:db,team:a', workers: '8', enable_finalizers: 'false' })
  const grouped = parseSettings({
    workers: 8,
    kubernetes: { cluster_labels: { application: 'db', team: 'a' }, enable_finalizers: false },
  })
  assert.deepEqual(flat, grouped)
  assert.deepEqual(flat.settings.cluster_labels, { application: 'db', team: 'a' })
})

test('an unreadable value is reported and gets its default, and unknown keys are reported', () => {
  const { settings, problems, unknown } = parseSettings({ resync_period: 'often', api_port: '8080' })
  assert.deepEqual(problems, [{ key: 'resync_period', message: 'is often: expected a duration such as 5m' }])
  assert.deepEqual(unknown, ['api_port'])
  assert.deepEqual(settings, DEFAULT_SETTINGS)
})

test('durations are read as Kubernetes writes them', () => {
  assert.deepEqual(['5m', '1h30m', '90s', '500ms', '5', ''].map(durationMs), [
    300_000,
    5_400_000,
    90_000,
    500,
    null,
    null,
  ])
})

test('a setting that guards data or limits manifests is refused if it is misspelt or unreadable, and does not get its default', () => {
  for (const document of [
    { enable_persistent_volume_claim_deletion: 'flase' },
    { enable_persistent_volume_claims_deletion: 'false' },
    { persistent_volume_claim_retention_policy: 'when_scaled:retian' },
    { maintenance_windows: 'nightly' },
  ])
    assert.match(
      parseSettings(document).refusals.map(problemText).join(),
      new RegExp(`^${Object.keys(document).join()} is `),
    )
  assert.deepEqual(parseSettings({ pod_deletion_wait_timeout: '10m', role_deletion_suffix: '_x' }).refusals, [])
})
