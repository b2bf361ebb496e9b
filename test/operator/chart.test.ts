import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import type { JsonObject } from '../../src/cluster/text/json.ts'
import { kubernetesProgram } from '../harness/kubernetes.ts'
import { listAt, mapAt, valueAt } from '../support/json-paths.ts'

const helm = kubernetesProgram('helm')
const skip = helm === null && 'there is no helm: node scripts/kubernetes.mjs installs it or says why'

const CHART = 'charts/matriarch-operator'

const render = (...values: readonly string[]): string => renderFrom(CHART, values)

function renderFrom(chart: string, values: readonly string[]): string {
  const args = ['template', 'postgres-operator', chart, '--namespace=postgres-operator', '--include-crds']
  return execFileSync(helm ?? '', [...args, ...values.map((value) => `--set=${value}`)], {
    encoding: 'utf8',
    stdio: 'pipe',
  })
}

function byName(text: string): Readonly<Record<string, JsonObject>> {
  const objects = parseAllDocuments(text).flatMap(
    (one) => (one.toJS() as { kind: string; metadata: { name: string } } | null) ?? [],
  )
  return Object.fromEntries(objects.map((one) => [`${one.kind} ${one.metadata.name}`, one]))
}

test('the chart with its default values renders the same objects as install.yaml', { skip }, () => {
  const { 'Namespace postgres-operator': _, ...wanted } = byName(readFileSync('examples/operator/install.yaml', 'utf8'))
  assert.deepEqual(
    byName(render('image=registry.example/matriarch:latest').replace(/^.*checksum\/settings.*\n/m, '')),
    wanted,
  )
})

test('a list in the settings reaches the ConfigMap as JSON', { skip }, () => {
  assert.match(render('image=x', 'settings.sidecars[0].name=logs'), /sidecars: "\[\{\\"name\\":\\"logs\\"\}\]"/)
})

test("with watchedNamespaces the operator's only cluster-wide permission is to read nodes, and with watchNodes false as well it has none", {
  skip,
}, () => {
  const rights = (...values: readonly string[]): Readonly<Record<string, unknown>> =>
    byName(render('image=x', 'watchedNamespaces={shop}', ...values))
  const rules = [{ apiGroups: [''], resources: ['nodes'], verbs: ['get', 'list', 'watch'] }]
  assert.deepEqual((rights()['ClusterRole postgres-operator'] as { rules: unknown }).rules, rules)
  assert.doesNotMatch(JSON.stringify(rights('watchNodes=false')), /ClusterRole|"nodes"/)
})

test("with platform_assigns_user the operator's pod names no user or group", { skip }, () => {
  assert.deepEqual(valueAt(podOf(render('image=x,settings.platform_assigns_user=true')), 'spec', 'securityContext'), {
    runAsNonRoot: true,
    seccompProfile: { type: 'RuntimeDefault' },
  })
})

test('the chart refuses a missing image and a misspelt value', { skip }, () => {
  assert.throws(() => render(), /image is not set/)
  assert.throws(() => render('image=x', 'controllerID=x'), /controllerID/)
})

const podOf = (text: string): JsonObject => mapAt(byName(text)['Deployment postgres-operator'], 'spec', 'template')

test('examples/operator/chart renders the same objects as the main chart', { skip }, () => {
  assert.equal(renderFrom('examples/operator/chart', ['image=x']), render('image=x'))
})

test("the values for placement and labels are applied to the operator's pod, and podLabels cannot override the label that selects it", {
  skip,
}, () => {
  const text = render(
    'image=x,imagePullPolicy=Never,priorityClassName=high,nodeSelector.pool=system,tolerations[0].key=system',
    'affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].weight=1',
    'topologySpreadConstraints[0].maxSkew=1,env[0].name=TZ,env[0].value=UTC,watchedNamespaces={shop}',
    'commonLabels.owner=platform,commonLabels.tier=any,podLabels.tier=control,podLabels.name=other,podAnnotations.a=b',
  )
  const pod = podOf(text)
  assert.deepEqual(valueAt(pod, 'metadata', 'labels'), {
    name: 'postgres-operator',
    owner: 'platform',
    tier: 'control',
  })
  assert.deepEqual(Object.keys(mapAt(pod, 'metadata', 'annotations')), ['a', 'checksum/settings'])
  const { containers, securityContext: _, ...rest } = mapAt(pod, 'spec')
  assert.deepEqual(rest, {
    serviceAccountName: 'postgres-operator',
    priorityClassName: 'high',
    nodeSelector: { pool: 'system' },
    tolerations: [
      { key: 'system' },
      { key: 'node.kubernetes.io/unreachable', operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 30 },
      { key: 'node.kubernetes.io/not-ready', operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 30 },
    ],
    affinity: { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 1 }] } },
    topologySpreadConstraints: [{ maxSkew: 1 }],
  })
  const [container] = listAt(containers)
  assert.equal(valueAt(container, 'imagePullPolicy'), 'Never')
  assert.deepEqual(listAt(container, 'env').at(-1), { name: 'TZ', value: 'UTC' })
  for (const [name, object] of Object.entries(byName(text)).filter(([key]) => !key.startsWith('CustomResource'))) {
    const role = /-(view|edit)-databases$/.exec(name)?.[1]
    const own = role ? { [`rbac.authorization.k8s.io/aggregate-to-${role}`]: 'true' } : {}
    assert.deepEqual(valueAt(object, 'metadata', 'labels'), { owner: 'platform', tier: 'any', ...own }, name)
  }
})

test("an upgrade that reuses the values of the chart's first release, and so lacks all newer keys, renders the same objects as the defaults", {
  skip,
}, () => {
  const first = [
    'image',
    'imagePullSecrets',
    'watchedNamespaces',
    'controllerId',
    'settings',
    'replicas',
    'resources',
    'podSecurityContext',
    'nodeSelector',
    'tolerations',
  ]
  const all = Object.keys(parse(readFileSync(`${CHART}/values.yaml`, 'utf8')) as JsonObject)
  const missing = all.filter((key) => !first.includes(key)).map((key) => `${key}=null`)
  assert.equal(render('image=x', ...missing), render('image=x'))
})

test('the retired value probes is still accepted, and a PodMonitor selects the operator', { skip }, () => {
  assert.equal(render('image=x,probes=false'), render('image=x'))
  const monitor = byName(render('image=x,podMonitor.enabled=true,podMonitor.labels.release=prometheus'))[
    'PodMonitor postgres-operator'
  ]
  assert.deepEqual(valueAt(monitor, 'metadata', 'labels'), { release: 'prometheus' })
  assert.deepEqual(valueAt(monitor, 'spec'), {
    selector: { matchLabels: { name: 'postgres-operator' } },
    podMetricsEndpoints: [{ port: 'http', path: '/metrics', honorLabels: true }],
  })
})

test('settings.image_pull_secrets applies to the operator and its clusters, and imagePullSecrets only to the operator', {
  skip,
}, () => {
  const pulled = (text: string): unknown => valueAt(podOf(text), 'spec', 'imagePullSecrets')
  const own = 'image=x,imagePullSecrets[0].name=a'
  for (const [written, stored] of [
    ['{a,b}', '["a","b"]'],
    ['a\\,b', 'a,b'],
  ]) {
    const text = render(own, `settings.image_pull_secrets=${written}`)
    assert.deepEqual(pulled(text), [{ name: 'a' }, { name: 'b' }])
    assert.equal(valueAt(byName(text)['ConfigMap postgres-operator'], 'data', 'image_pull_secrets'), stored)
  }
  assert.deepEqual(pulled(render(own)), [{ name: 'a' }])
  assert.doesNotMatch(render(own), /image_pull_secrets/)
  assert.throws(() => render('image=x,settings.image_pull_secrets[0].name=a'), /image_pull_secrets/)
})
