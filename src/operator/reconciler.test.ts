import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { MatriarchClient } from '../client/client.ts'
import type { JsonObject } from '../cluster/json.ts'
import type { Gateway, Request } from '../http/gateway.ts'
import { budgetOf } from '../ports/clock.ts'
import { systemClock as clock } from '../system/clock.ts'
import { KubernetesApi, referenceOf } from './api.ts'
import { API_VERSION } from './core/manifest/manifest.ts'
import { parseManifest } from './core/manifest/parse-manifest.ts'
import { dynamicConfiguration } from './core/objects/pod-environment.ts'
import { statefulSet } from './core/objects/stateful-set.ts'
import { parseSettings } from './core/settings.ts'
import { configure } from './parts/configuration.ts'
import { Reconciler } from './reconciler.ts'

const { signal } = new AbortController()
const { settings } = parseSettings({ docker_image: 'image' })
const log = { debug: () => {}, info: () => {}, warning: () => {}, error: () => {}, critical: () => {} }

/** A namespace with the manifest `shop` and these objects, by the end of their paths. It takes every write, and keeps none. */
function site(more: JsonObject, objects: Readonly<Record<string, JsonObject>> = {}, metadata: JsonObject = {}) {
  const spec = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' }, ...more }
  const object = {
    apiVersion: API_VERSION,
    kind: 'postgresql',
    metadata: { name: 'shop', namespace: 'a', ...metadata },
    spec,
  }
  const secret = {
    metadata: { labels: { 'cluster-name': 'shop' } },
    data: { password: 'eA==', 'tls.crt': 'eA==', 'tls.key': 'eA==' },
  }
  const known: typeof objects = { 'postgresqls/shop': object, pods: {}, ...objects }
  const writes: string[] = []
  const call = async ({ method, path, body }: Request) => {
    const key = path.split('/namespaces/a/')[1] ?? path
    const found = method === 'GET' ? (known[key] ?? (key.startsWith('secrets/') ? secret : null)) : {}
    if (method !== 'GET') writes.push(`${key} ${String(body)}`)
    return { kind: 'answered', status: found ? 200 : 404, body: JSON.stringify(found) }
  }
  const deps = { api: new KubernetesApi({ call } as unknown as Gateway), clock, log, settings }
  return {
    deps,
    manifest: () => {
      const parsed = parseManifest(object)
      assert.ok(parsed.kind === 'manifest')
      return parsed.manifest
    },
    writesOfLook: async () => {
      await new Reconciler(deps).look(referenceOf(object), signal)
      return writes.join('\n')
    },
  }
}

const TLS = { tls: { secretName: 'own' } }

for (const taken of [
  'configmaps/shop-config',
  'configmaps/shop-leader',
  'statefulsets/shop',
  'pods/shop-1',
  'secrets/shop.tls',
])
  test(`${taken} of an application is not changed, and the pods get no right to it`, async () => {
    const writes = await site(taken.startsWith('secrets') ? {} : TLS, { [taken]: {} }).writesOfLook()
    assert.doesNotMatch(writes, /^(roles|secrets)/m)
    assert.match(writes, /is not part of this cluster/)
  })

test('another subPath would hide the data from each new pod: the StatefulSet stays', async () => {
  const running = {
    'statefulsets/shop': statefulSet(site(TLS).manifest(), settings, { replicas: 2, firstConfiguration: '' }),
  }
  assert.match(await site(TLS, running).writesOfLook(), /^statefulsets/m)
  const writes = await site({ ...TLS, volume: { size: '1Gi', subPath: 'other' } }, running).writesOfLook()
  assert.doesNotMatch(writes, /^statefulsets/m)
  assert.match(writes, /spec.volume.subPath/)
})

test('the old manifest of a promoted standby cluster does not demote it', async (t) => {
  const { deps, manifest } = site({ standby: { standby_host: 'source' } }, { 'services/shop-pods': {} })
  const agent = new MatriarchClient({ url: 'http://127.0.0.1:1' })
  const { mock } = t.mock.method(agent, 'configure', async () => ({}))
  const look = { ...deps, manifest: manifest(), budget: budgetOf(clock, null, signal) }
  const told = await configure(look, { agent, configuration: { ttl: 30, standby_cluster: {} } })
  assert.equal(mock.callCount(), 0)
  assert.match(JSON.stringify(told), /spec.standby/)
  await configure(look, { agent, configuration: { ttl: 30, standby_cluster: { host: 'earlier' } } })
  assert.equal(mock.callCount(), 1)
})

test('two users do not share a Secret, and so a password', async () => {
  assert.match(await site({ users: { a_b: ['superuser'], 'a-b': [] } }).writesOfLook(), /spec.users.* a_b and a-b/)
})

for (const key of ['synchronous_mode', 'slots', 'standby_cluster', 'upgrade_in_place'])
  test(`${key} in dynamicConfig is refused: it would be dropped without a word, or get around a safeguard`, async () => {
    const writes = await site({ patroni: { dynamicConfig: { [key]: true } } }).writesOfLook()
    assert.match(writes, new RegExp(`spec.patroni.dynamicConfig.${key}\\b[^"]*cannot be set here`))
    assert.doesNotMatch(writes, /^(statefulsets|secrets|services|roles)/m)
  })

/** Two members; `shop-0` leads on `node0`. @returns their objects, and the switchovers that are ordered */
function members(t: TestContext, configuration: JsonObject = {}, problems: readonly JsonObject[] = []) {
  const agent = MatriarchClient.prototype
  const topology = [
    { name: 'shop-0', role: 'leader', state: 'running', problems },
    { name: 'shop-1', role: 'replica', state: 'streaming', lag: 0, problems },
  ]
  t.mock.method(agent, 'cluster', async () => ({ members: topology }))
  t.mock.method(agent, 'configuration', async () => configuration)
  t.mock.method(agent, 'status', async () => ({ server_version: 170_000 }))
  const { mock } = t.mock.method(agent, 'switchover', async () => ({}))
  const items = topology.map(({ name }, i) => ({
    metadata: { name },
    spec: { nodeName: `node${i}`, containers: [{ env: [{ name: 'KUBERNETES_USE_CONFIGMAPS', value: 'true' }] }] },
    status: { podIP: '127.0.0.1', conditions: [{ type: 'Ready', status: 'True' }] },
  }))
  const objects = { pods: { items }, 'services/shop-pods': { metadata: { labels: { 'cluster-name': 'shop' } } } }
  return { objects, switchovers: () => mock.calls.map((call) => call.arguments[0]) }
}

const DRAIN = { '/api/v1/nodes/node0': { metadata: { name: 'node0' }, spec: { unschedulable: true } } }
const INVALID = { databases: { shop: 'bob' } }

for (const mistake of [INVALID, { tls: { secretName: 'own', caFile: 'missing' } }])
  test(`the leader leaves a drained node in spite of a mistake in spec.${Object.keys(mistake).join()}`, async (t) => {
    const { objects, switchovers } = members(t)
    const writes = await site(mistake, { ...objects, ...DRAIN }).writesOfLook()
    assert.deepEqual(switchovers(), [{ leader: 'shop-0', candidate: 'shop-1' }])
    assert.match(writes, /"currentPrimary":"shop-0","targetPrimary":"shop-1"/)
    assert.doesNotMatch(writes, /^(statefulsets|pods)/m)
  })

const UPGRADE = { step: 1, phase: 'preparing', leader: 'shop-0', old: { major: 17, system: '1' }, new: { major: 18 } }

for (const configuration of [{ synchronous_mode: 'quorum' }, { upgrade_in_place: UPGRADE }])
  test(`a mistake in the manifest does not get around ${Object.keys(configuration).join()} in a drain`, async (t) => {
    const { objects, switchovers } = members(t, configuration)
    await site(INVALID, { ...objects, ...DRAIN }).writesOfLook()
    assert.deepEqual(switchovers(), [])
  })

test('the status names the parameter of the manifest that the agents refuse, and is not Ready', async (t) => {
  const spec = { ...TLS, postgresql: { version: '17', parameters: { maintenance_work_mem: 'lots', work_mem: '8MB' } } }
  const problem = { code: 'parameter_refused', text: 'no such parameter or value: by_hand, maintenance_work_mem' }
  const { objects } = members(t, dynamicConfiguration(site(spec).manifest(), settings), [problem])
  assert.match(
    await site(spec, objects).writesOfLook(),
    /"NotReady","message":"spec.postgresql.parameters.maintenance_work_mem: no such/,
  )
})

test('a misspelt field of a clone is refused: the clone would get other data', async () => {
  assert.match(
    await site({ clone: { cluster: 'old', timestmp: 'x' } }).writesOfLook(),
    /spec.clone.timestmp is unknown/,
  )
})

test('a deleted cluster is removed only with the annotations that the settings demand', async () => {
  const writesWith = (annotations: JsonObject) => {
    const deleted = {
      deletionTimestamp: '2026-12-24T23:59:59Z',
      finalizers: ['postgres-operator.acid.zalan.do'],
      annotations,
    }
    const objects = {
      deployments: {},
      statefulsets: {},
      persistentvolumeclaims: { items: [{ metadata: { name: 'data', namespace: 'a' } }] },
    }
    const { deps, writesOfLook } = site(TLS, objects, deleted)
    deps.settings = parseSettings({
      docker_image: 'image',
      delete_annotation_name_key: 'name',
      delete_annotation_date_key: 'date',
    }).settings
    return writesOfLook()
  }
  const DELETES_VOLUME = /^persistentvolumeclaims\/data /m
  assert.match(await writesWith({ name: 'shop', date: '2026-12-24' }), DELETES_VOLUME)
  for (const [annotations, awaited] of [
    [{}, 'the annotation name is shop and the annotation date is 2026-12-24'],
    [{ name: 'other', date: '2026-12-24' }, 'the annotation name is shop'],
    [{ name: 'shop', date: '2026-01-01' }, 'the annotation date is 2026-12-24'],
  ] as const) {
    const writes = await writesWith(annotations)
    assert.doesNotMatch(writes, DELETES_VOLUME)
    assert.match(writes, new RegExp(`as soon as ${awaited};`))
  }
})
