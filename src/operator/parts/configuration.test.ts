import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { succeeded } from '../api.ts'
import { parseManifest } from '../core/manifest/parse-manifest.ts'
import { dynamicConfiguration } from '../core/objects/pod-environment.ts'
import { parseSettings } from '../core/settings.ts'
import { managedPaths } from '../core/steps/configuration-patch.ts'
import { reconcileDynamicConfig } from './configuration.ts'
import { withUnknownDynamicKeys } from './dynamic-fields.ts'

test("the operator neither sets nor removes the agents' state for a manifest, and lists it as ignored", async () => {
  const patroni = { dynamicConfig: { strict_mode_suspended: true, check_timeline: true } }
  const spec = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' }, patroni }
  const read = parseManifest({ metadata: { name: 'shop' }, spec })
  assert(read.kind === 'manifest')
  const { manifest } = read
  const { settings } = parseSettings({ docker_image: 'image' })
  const annotations = { 'matriarch/managed-configuration': JSON.stringify(['["recovered_at"]']) }
  const service = async () => succeeded({ metadata: { annotations } })
  const patches: JsonObject[] = []
  const { strict_mode_suspended: _suspended, ...wanted } = dynamicConfiguration(manifest, settings)
  const scope = {
    api: { get: service, annotate: async () => null },
    clock: { wallMs: () => 0 },
    log: { info: () => {} },
    budget: {},
  }
  await reconcileDynamicConfig({ ...scope, manifest, settings } as never, {
    agent: { configure: async (patch: JsonObject) => patches.push(patch) } as never,
    configuration: { ...wanted, check_timeline: false, recovered_at: 7 },
    problems: [],
    pods: [],
    members: [],
  })
  assert.deepEqual(patches, [{ check_timeline: true }])
  assert.deepEqual(withUnknownDynamicKeys(manifest).ignored, ['spec.patroni.dynamicConfig.strict_mode_suspended'])
})

test('the false of an earlier operator is withdrawn without showing the cluster as being updated', async () => {
  const spec = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' } }
  const read = parseManifest({ metadata: { name: 'shop' }, spec })
  assert(read.kind === 'manifest')
  const { settings } = parseSettings({ docker_image: 'image' })
  const written = { synchronous_mode: false, synchronous_mode_strict: false }
  const configuration = { ...dynamicConfiguration(read.manifest, settings), ...written }
  const annotations = { 'matriarch/managed-configuration': JSON.stringify(managedPaths(configuration)) }
  const api = { get: async () => succeeded({ metadata: { annotations } }) }
  const patches: JsonObject[] = []
  const agent = { configure: async (patch: JsonObject) => patches.push(patch) } as never
  const scope = { api, log: { info: () => {} }, budget: {}, manifest: read.manifest, settings } as never
  const outcome = await reconcileDynamicConfig(scope, { agent, configuration, problems: [], pods: [], members: [] })
  assert.deepEqual(patches, [
    { synchronous_mode: null, synchronous_mode_strict: null, synchronous_default: 'requested' },
  ])
  assert.equal(outcome.kind === 'done' && outcome.value.isConfigPropagating, false)
})
