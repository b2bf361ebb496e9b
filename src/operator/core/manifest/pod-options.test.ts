import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mapAt, valueAt } from '../../../../test/support/json-paths.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { logicalBackupObjects } from '../objects/logical-backup.ts'
import { poolerObjects } from '../objects/pooler.ts'
import { statefulSet } from '../objects/stateful-set.ts'
import { parseSettings } from '../settings.ts'
import { parseManifest } from './parse-manifest.ts'
import { applyOperatorPolicy } from './policy.ts'

const LEAST = {
  numberOfInstances: 2,
  postgresql: { version: '17' },
  volume: { size: '1Gi' },
  connectionPooler: {},
  enableReplicaConnectionPooler: true,
  enableLogicalBackup: true,
}
const objectOf = (spec: JsonObject): JsonObject => ({ metadata: { name: 'shop' }, spec: { ...LEAST, ...spec } })

/** Returns the pod templates of the members, both poolers and the logical backup job. */
function made(spec: JsonObject, given: JsonObject = {}) {
  const { settings, problems, unknown } = parseSettings({ logical_backup_docker_image: 'dump', ...given })
  assert.deepEqual([problems, unknown], [[], []])
  const read = parseManifest(objectOf(spec), settings)
  const outcome = read.kind === 'manifest' ? applyOperatorPolicy(read.manifest, settings) : read
  assert.ok(outcome.kind === 'manifest', JSON.stringify(outcome))
  const { manifest } = outcome
  const owners = [
    statefulSet(manifest, settings, { replicas: 2, firstConfiguration: '{}' }),
    poolerObjects(manifest, settings, 'primary')[0],
    poolerObjects(manifest, settings, 'replica')[0],
    valueAt(logicalBackupObjects(manifest, settings)[1], 'spec', 'jobTemplate'),
  ]
  const templates = owners.map((one) => mapAt(one, 'spec', 'template'))
  const each = (...path: readonly string[]) => templates.map((one) => valueAt(one, ...path))
  return { ignored: manifest.ignored, owners, templates, each }
}

const four = <T>(value: T): readonly T[] => [value, value, value, value]
const ACCOUNT = { pod_service_account_definition: '{"imagePullSecrets":[{"name":"old"}]}' }

test('members, poolers and jobs get the pull secrets of the manifest and of the settings', () => {
  const pulled = (spec: JsonObject, given: JsonObject) => made(spec, given).each('spec', 'imagePullSecrets')
  const named = (...names: readonly string[]) => four(names.map((name) => ({ name })))
  const own = { imagePullSecrets: [{ name: 'own' }, { name: 'b' }] }
  assert.deepEqual(pulled(own, {}), named('own', 'b'))
  for (const written of ['a, b', '["a","b"]', ['a', 'b']])
    assert.deepEqual(pulled({}, { image_pull_secrets: written }), named('a', 'b'))
  assert.deepEqual(pulled(own, { image_pull_secrets: 'a,b', ...ACCOUNT }), named('own', 'b', 'a', 'old'))
  assert.deepEqual(made(own).ignored, [])
})

test('empty imagePullSecrets, podLabels and nodeSelector change no pod template, and neither do pull secrets that only the service account has', () => {
  const { templates } = made({})
  assert.doesNotMatch(JSON.stringify(templates), /imagePullSecrets|nodeSelector/)
  assert.deepEqual(made({ imagePullSecrets: [], podLabels: {}, nodeSelector: {} }, ACCOUNT).templates, templates)
})

test('all pods get nodeSelector and podLabels, and no label selector uses those labels', () => {
  const { each, owners, ignored } = made({ nodeSelector: { disk: 'fast' }, podLabels: { tier: 'gold' } })
  assert.deepEqual(each('spec', 'nodeSelector'), four({ disk: 'fast' }))
  assert.deepEqual(each('metadata', 'labels', 'tier'), four('gold'))
  assert.doesNotMatch(JSON.stringify([owners.map((one) => valueAt(one, 'spec', 'selector')), each('spec')]), /gold/)
  assert.deepEqual(ignored, [])
})

test('an entry of spec.podLabels is ignored and reported if selectors use that label, also if the settings rename the label', () => {
  const renamed = { cluster_labels: 'app:pg', cluster_name_label: 'db', pod_role_label: 'role' }
  const others = ['connection-pooler', 'critical-operation', 'statefulset.kubernetes.io/pod-name', 'pod-template-hash']
  for (const [given, keys] of [
    [{}, ['application', 'cluster-name', 'spilo-role', ...others]],
    [renamed, ['app', 'db', 'role']],
  ] as const) {
    const { templates, ignored } = made({ podLabels: Object.fromEntries(keys.map((key) => [key, 'master'])) }, given)
    assert.deepEqual(templates, made({}, given).templates)
    assert.deepEqual(
      ignored,
      keys.map((key) => `spec.podLabels.${key} (pods are selected by this label)`),
    )
  }
})

test('a pull secret without a valid name is refused, and the error names the field', () => {
  for (const imagePullSecrets of [['registry'], [{}], [{ name: 'ops/registry' }]]) {
    const outcome = parseManifest(objectOf({ imagePullSecrets }))
    assert.deepEqual(outcome.kind === 'invalid' && outcome.problems.map(({ key }) => key), ['spec.imagePullSecrets'])
  }
  const [problem] = parseSettings({ image_pull_secrets: [{ name: 'registry' }] }).problems
  assert.match(`${problem?.key} ${problem?.message}`, /^image_pull_secrets is .*: expected names of Secrets/)
})
