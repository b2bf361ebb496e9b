import assert from 'node:assert/strict'
import { test } from 'node:test'
import { valueAt } from '../../../../test/support/json-paths.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { parseManifest } from '../manifest/parse-manifest.ts'
import { RESTARTED_AT, secretOf } from '../names.ts'
import { DEFAULT_SETTINGS, parseSettings } from '../settings.ts'
import { disruptionBudgets } from './budgets.ts'
import { inheritedMetadata } from './metadata.ts'
import { dynamicConfiguration, podEnvironment, spiloConfiguration } from './pod-environment.ts'
import { poolerObjects } from './pooler.ts'
import { services } from './services.ts'
import { statefulSet } from './stateful-set.ts'

function manifest(spec: JsonObject = {}) {
  const outcome = parseManifest({
    metadata: { name: 'orders', namespace: 'shop' },
    spec: { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' }, ...spec },
  })
  assert(outcome.kind === 'manifest')
  return outcome.manifest
}

test("local parameters such as shared_buffers go into each member's file, and all others into the dynamic configuration", () => {
  const parameters = { shared_buffers: '1GB', work_mem: '8MB' }
  const configuration = spiloConfiguration(manifest({ postgresql: { version: '17', parameters } }), DEFAULT_SETTINGS)
  assert.deepEqual(configuration['postgresql'], { parameters: { shared_buffers: '1GB' } })
  const { dcs } = configuration['bootstrap'] as JsonObject
  assert.deepEqual((dcs as JsonObject)['postgresql'], { parameters: { work_mem: '8MB' } })
})

test('a new cluster has warm_standbys and rebuild_replicas switched on', () => {
  const { dcs } = spiloConfiguration(manifest({}), DEFAULT_SETTINGS)['bootstrap'] as { dcs: JsonObject }
  assert.deepEqual([dcs['warm_standbys'], dcs['rebuild_replicas']], [true, true])
})

test('only a new cluster gets a grace for its agents, and its manifest can set another', () => {
  const graceOfNew = (spec: JsonObject) =>
    (spiloConfiguration(manifest(spec), DEFAULT_SETTINGS)['bootstrap'] as { dcs: JsonObject }).dcs[
      'fast_failover_agent_grace'
    ]
  assert.equal(graceOfNew({}), 10)
  assert.equal(graceOfNew({ patroni: { dynamicConfig: { fast_failover_agent_grace: 0 } } }), 0)
  assert.equal(dynamicConfiguration(manifest({}), DEFAULT_SETTINGS)['fast_failover_agent_grace'], undefined)
})

test('spec.env cannot override a variable such as SCOPE, by which the pods find their cluster', () => {
  const env = [
    { name: 'scope', value: 'other' },
    { name: 'TZ', value: 'UTC' },
  ]
  const names = podEnvironment(manifest({ env }), DEFAULT_SETTINGS, '{}').map((entry) => (entry as JsonObject)['name'])
  assert(names.includes('TZ') && !names.includes('scope'))
  assert.equal(new Set(names).size, names.length)
})

test('passwords are in no object but their Secrets', () => {
  const made = statefulSet(manifest(), DEFAULT_SETTINGS, { replicas: 2, firstConfiguration: '{}' })
  const environment = JSON.stringify(made)
  assert.match(environment, /"name":"PGPASSWORD_SUPERUSER","valueFrom":\{"secretKeyRef"/)
  assert.equal(
    secretOf({ name: 'orders' }, 'foo_user', DEFAULT_SETTINGS),
    'foo-user.orders.credentials.postgresql.acid.zalan.do',
  )
})

test('a load balancer admits no client unless the manifest lists source ranges', () => {
  const [primary] = services(manifest({ enableMasterLoadBalancer: true }), DEFAULT_SETTINGS)
  assert.deepEqual(valueAt(primary, 'spec', 'loadBalancerSourceRanges'), ['127.0.0.1/32'])
})

test('the disruption budget forbids evicting the leader, unless the cluster is stopped', () => {
  const limit = (instances: number) => {
    const [budget] = disruptionBudgets(manifest({ numberOfInstances: instances }), DEFAULT_SETTINGS)
    return valueAt(budget, 'spec', 'minAvailable')
  }
  assert.deepEqual([limit(2), limit(0)], [1, 0])
})

test('pods inherit the labels that the settings name, and keep their selector labels', () => {
  const { settings } = parseSettings({ kubernetes: { inherited_labels: ['stage', 'application'] } })
  const labels = { stage: 'test', application: 'shop', other: 'x' }
  const made = statefulSet({ ...manifest(), labels }, settings, { replicas: 2, firstConfiguration: '{}' })
  const found = { application: 'spilo', 'cluster-name': 'orders' }
  assert.deepEqual(valueAt(made, 'spec', 'template', 'metadata', 'labels'), { ...found, stage: 'test' })
  assert.deepEqual(valueAt(made, 'spec', 'selector', 'matchLabels'), found)
})

test('Argo CD may neither prune nor delete an object that has inherited a label, and other objects get no annotation', () => {
  const labels = { 'app.kubernetes.io/instance': 'shop' }
  const annotationsWith = (inherited_labels: string): unknown =>
    inheritedMetadata({ ...manifest(), labels }, { ...DEFAULT_SETTINGS, inherited_labels }, 'Secret')['annotations']
  assert.match(
    JSON.stringify(annotationsWith('app.kubernetes.io/instance')),
    /IgnoreExtraneous.*Prune=false,Delete=false/,
  )
  assert.equal(annotationsWith(''), undefined)
})

test("the pod annotation that requests a restart of the cluster does not change the pooler's objects", () => {
  const pooler = (podAnnotations: JsonObject) =>
    poolerObjects(manifest({ connectionPooler: {}, podAnnotations }), DEFAULT_SETTINGS, 'primary')
  assert.deepEqual(pooler({ [RESTARTED_AT]: 'now' }), pooler({}))
  assert.notDeepEqual(pooler({ other: 'now' }), pooler({}))
})

test('a new cluster has quorum commit unless its manifest chooses, and fast failover from three members on', () => {
  const founded = (spec: JsonObject) => {
    const { dcs } = spiloConfiguration(manifest(spec), DEFAULT_SETTINGS)['bootstrap'] as { dcs: JsonObject }
    return [dcs['synchronous_mode'], dcs['synchronous_default'], dcs['fast_failover']]
  }
  assert.deepEqual(founded({ numberOfInstances: 2 }), ['quorum', 'new', undefined])
  assert.deepEqual(founded({ numberOfInstances: 3 }), ['quorum', 'new', true])
  const patroni = { synchronous_mode: false, dynamicConfig: { fast_failover: false } }
  assert.deepEqual(founded({ numberOfInstances: 3, patroni }), [false, undefined, false])
  const own = { parameters: { Synchronous_Standby_Names: '*' } }
  for (const spec of [{ postgresql: { version: '17', ...own } }, { patroni: { dynamicConfig: { postgresql: own } } }])
    assert.equal(founded({ numberOfInstances: 2, ...spec })[0], false)
  const held = dynamicConfiguration(manifest({ numberOfInstances: 3 }), DEFAULT_SETTINGS)
  assert.deepEqual(Object.keys(held), ['failsafe_mode', 'postgresql'])
})
