import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'yaml'
import { mapAt, valueAt } from '../../test/support/json-paths.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { BACKUP_STORAGES, manifestOf, manifestText, readForm } from '../diagnostics/kubernetes/cluster-form.ts'
import { readKubernetesOverview } from '../diagnostics/kubernetes/overview.ts'
import { NAME_MAX } from '../operator/core/kinds/cluster.ts'
import { asKind, type Kind, type Kinds } from '../operator/core/kubernetes.ts'
import { parseManifest } from '../operator/core/manifest/parse-manifest.ts'
import { IMAGE_VERSIONS } from '../operator/core/names.ts'
import { services } from '../operator/core/objects/services.ts'
import { DEFAULT_SETTINGS } from '../operator/core/settings.ts'
import { answerPage } from './ui.ts'

const TARGET = { context: 'east', namespace: 'shop', operatorNamespace: 'ops' }
const FILLED = {
  name: 'orders',
  storageClass: 'fast',
  database: 'no',
  asynchronous: 'on',
  pooler: 'on',
  team: 'shop',
  sources: '10.0.0.0/8, 2001:db8::/32',
  dnsName: 'orders.db.example.com',
  backup: 's3',
  bucket: 'backups',
  backupSecret: 'keys',
}

function page(
  clusters: readonly JsonObject[] = [],
  pods: readonly JsonObject[] | Error = [],
  leases: readonly JsonObject[] = [],
) {
  const created: JsonObject[] = []
  const kubectl = {
    async list<K extends Kind>(kind: K): Promise<readonly Kinds[K][]> {
      const items = kind === 'Lease' ? leases : kind === 'Pod' ? pods : clusters
      if (items instanceof Error) throw items
      return items.map((item) => asKind(kind, item))
    },
    async create(object: JsonObject): Promise<JsonObject> {
      created.push(object)
      return object
    },
  }
  const send = (method: string, body: JsonObject = {}, path = 'clusters') =>
    answerPage(kubectl, TARGET, { method, path, query: '', body: JSON.stringify(body) })
  return { created, send, list: async () => readKubernetesOverview(JSON.parse((await send('GET')).body)) }
}

test("the page shows a cluster's running PostgreSQL version and its poolers, and does not show it as healthy while archiving fails", async () => {
  const status = { PostgresClusterStatus: 'Running', majorVersion: '17', poolers: [{ name: 'orders-pooler' }] }
  const listed = async (conditions: readonly JsonObject[]) => {
    const spec = { postgresql: { version: '18' } }
    return (await page([{ metadata: { name: 'orders' }, spec, status: { ...status, conditions } }]).list()).clusters[0]
  }
  const well = await listed([])
  assert.match(well?.summary ?? '', /^PostgreSQL 17 \(the manifest asks for 18\),/)
  assert.deepEqual([well?.tone, well?.poolers], ['good', status.poolers])
  assert.equal((await listed([{ type: 'ContinuousArchiving', status: 'False' }]))?.tone, 'unsure')
})

test('the form accepts the longest cluster name that the operator accepts, and no longer name', async () => {
  const { created, send } = page()
  for (const length of [NAME_MAX, NAME_MAX + 1]) await send('POST', { name: 'a'.repeat(length) })
  assert.deepEqual(
    created.map((one) => parseManifest(one).kind),
    ['manifest'],
  )
})

test('the form creates exactly the manifest that it previews, and the operator ignores none of its fields', async () => {
  const { created, send } = page()
  assert.equal((await send('POST', FILLED)).status, 201)
  const shown = manifestText(manifestOf(readForm(FILLED), 'shop'))
  assert.deepEqual(created, [parse(shown, { version: '1.1' })])
  const outcome = parseManifest(created[0] ?? {})
  assert.ok(outcome.kind === 'manifest', JSON.stringify(outcome))
  const { ignored, spec, namespace } = outcome.manifest
  assert.deepEqual(
    [ignored, namespace, spec.patroni.dynamic['synchronous_mode'], spec.pooler !== null, [...spec.databases]],
    [[], 'shop', false, true, [['no', 'app']]],
  )
  assert.equal(spec.patroni.dynamic['synchronous_cross_site'], 'prefer_remote')
})

test("the form's team and each kind of backup storage give a valid manifest, its source ranges and DNS name reach the Service, and invalid values are refused", async () => {
  const { created, send } = page()
  for (const backup of Object.keys(BACKUP_STORAGES))
    await send('POST', { ...FILLED, backup, account: 'shop', claim: 'nfs', endpoint: 'https://s3.example' })
  const manifests = created
    .map((one) => parseManifest(one))
    .flatMap((one) => (one.kind === 'manifest' ? one.manifest : []))
  assert.deepEqual(
    manifests.map(({ ignored, spec }) => [ignored.length, spec.team, spec.backup?.secrets.length]),
    [undefined, 2, 1, 1, 0].map((secrets) => [0, 'shop', secrets]),
  )
  const [primary] = manifests.flatMap((one) => services(one, DEFAULT_SETTINGS))
  assert.deepEqual(valueAt(primary, 'spec', 'loadBalancerSourceRanges'), ['10.0.0.0/8', '2001:db8::/32'])
  assert.deepEqual(Object.values(mapAt(primary, 'metadata', 'annotations')), ['orders.db.example.com'])
  for (const [change, complaint] of [
    [{ sources: '10.0.0.256/8' }, /^Allowed source ranges is "10.0.0.256\/8": expected ranges/],
    [{ sources: '' }, /^DNS name .*expected allowed source ranges too/],
    [{ bucket: 's3://backups' }, /^Bucket or container is/],
  ] as const)
    assert.match((await send('POST', { ...FILLED, ...change })).body, complaint)
})

test('the form offers and accepts only the versions that the active operator publishes for its image', async () => {
  const lease = (versions: string, renewTime: string): JsonObject => ({
    metadata: { name: 'postgres-operator-1', annotations: { [IMAGE_VERSIONS]: versions } },
    spec: { holderIdentity: 'pod', renewTime },
  })
  const { created, send } = page([], [], [lease('17', '2025-01-01'), lease('15,16', '2026-01-01')])
  assert.equal(JSON.parse((await send('GET', {}, 'versions')).body).versions, '16,15')
  assert.match((await send('POST', { name: 'a', version: '17' })).body, /expected one that the image has: 16, 15$/)
  assert.deepEqual(created, [])
  assert.match((await page().send('GET', {}, 'versions')).body, /no operator runs in the namespace ops/)
})

test('a form with invalid fields creates nothing, and the error names each field with its value', async () => {
  const { created, send } = page()
  const { status, body } = await send('POST', { name: 'Orders', volume: '10 GB', instances: 0 })
  assert.deepEqual([status, created], [400, []])
  assert.match(body, /^Name is "Orders": expected .*\nInstances is "0": .*\nVolume size is "10 GB": expected a size/)
  assert.equal((await send('DELETE')).status, 405)
})

test('the page shows the unfinished steps of a new cluster and why a pod is pending, and lists the cluster even if the user cannot list pods', async () => {
  const status = { PostgresClusterStatus: 'Creating', observedGeneration: 1, phase: 'Degraded', readyInstances: 1 }
  const cluster = { metadata: { name: 'orders', generation: 1 }, spec: { numberOfInstances: 2 }, status }
  const conditions = [{ type: 'PodScheduled', status: 'False', message: 'Insufficient memory' }]
  const pods = [
    { metadata: { name: 'orders-0' }, spec: { nodeName: 'a' } },
    { metadata: { name: 'orders-1' }, status: { phase: 'Pending', conditions } },
    { metadata: { name: 'orders-old-0' }, spec: { nodeName: 'a' } },
  ]
  const [listed] = (await page([cluster], pods).list()).clusters
  const pending = listed?.steps.filter(({ isDone }) => !isDone).map(({ text }) => text)
  assert.deepEqual(pending, ['Pods scheduled: 1 of 2', 'Instances ready: 1 of 2', 'Cluster reconciled'])
  assert.deepEqual(
    listed?.members.map(({ stalls }) => stalls),
    [[], ['Insufficient memory']],
  )
  const { warning, clusters } = await page([{ ...cluster, status: {} }], new Error('pods is forbidden')).list()
  assert.deepEqual([warning, clusters[0]?.status, clusters[0]?.tone], ['pods is forbidden', 'Pending', 'unsure'])
})

test('a cluster from the form has prefer_remote, unless it has no replica', async () => {
  const { created, send } = page()
  for (const instances of ['3', '1']) await send('POST', { name: 'orders', instances })
  assert.deepEqual(
    created.map((one) => valueAt(one, 'spec', 'patroni')),
    [{ dynamicConfig: { synchronous_cross_site: 'prefer_remote' } }, undefined],
  )
})
