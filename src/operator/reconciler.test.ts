import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { MatriarchClient, RefusedError, UnreachableError } from '../client/client.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { later } from '../cluster/time.ts'
import type { Gateway, Request } from '../http/gateway.ts'
import { type Budget, budgetOf } from '../ports/clock.ts'
import { systemClock as clock } from '../system/clock.ts'
import { newAuthority } from '../system/x509.ts'
import { KubernetesApi } from './api.ts'
import { API_VERSION, referenceOf } from './core/kubernetes.ts'
import { parseManifest } from './core/manifest/parse-manifest.ts'
import { dynamicConfiguration } from './core/objects/pod-environment.ts'
import { statefulSet } from './core/objects/stateful-set.ts'
import { parseSettings } from './core/settings.ts'
import { observe } from './observation.ts'
import { reconcileDynamicConfig } from './parts/configuration.ts'
import { RecentWork } from './parts/recent-work.ts'
import { Reconciler } from './reconciler.ts'
import { KEPT_CLAIMS } from './store.ts'
import { reconcileMajorVersion } from './upgrade/upgrade.ts'

const { signal } = new AbortController()
const { settings } = parseSettings({ docker_image: 'image' })
const log = { debug: () => {}, info: () => {}, warning: () => {}, error: () => {}, critical: () => {} }

const authority = await newAuthority('shop CA', { fromMs: 0, untilMs: Date.parse('2100-01-01') })

/** Returns the fake API server's answer to a write. For a Secret, that is its `stringData` as base64 `data`. */
function created(key: string, body: unknown): JsonObject {
  if (key !== 'secrets') return {}
  const entries = Object.entries<string>(JSON.parse(String(body)).stringData ?? {})
  return { data: Object.fromEntries(entries.map(([name, text]) => [name, btoa(text)])) }
}

/** Fakes a namespace with the manifest `shop` and these objects, keyed by the end of their paths. It accepts every write, and stores none. */
function site(
  more: JsonObject,
  objects: Readonly<Record<string, JsonObject | null>> = {},
  metadata: JsonObject = {},
  status: JsonObject = {},
) {
  const spec = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' }, ...more }
  const object = {
    apiVersion: API_VERSION,
    kind: 'postgresql',
    metadata: { name: 'shop', namespace: 'a', ...metadata },
    spec,
    status,
  }
  const secret = {
    metadata: { labels: { 'cluster-name': 'shop' } },
    data: { password: 'eA==', 'tls.crt': btoa(authority.certificate), 'tls.key': btoa(authority.key) },
  }
  const known: typeof objects = {
    'postgresqls/shop': object,
    pods: {},
    secrets: {},
    persistentvolumeclaims: {},
    poddisruptionbudgets: {},
    [`/apis/${API_VERSION}`]: { resources: [{ name: 'postgresqls', verbs: ['create', 'delete'] }] },
    ...objects,
  }
  const writes: string[] = []
  const call = async ({ method, path, body }: Request) => {
    const key = path.split('/namespaces/a/')[1] ?? path
    const found =
      method === 'GET' ? (key in known ? known[key] : key.startsWith('secrets/') ? secret : null) : created(key, body)
    if (method !== 'GET') writes.push(`${key} ${String(body)}`)
    return { kind: 'answered', status: found ? 200 : 404, body: JSON.stringify(found) }
  }
  const deps = { api: new KubernetesApi({ call } as unknown as Gateway), clock, log, settings }
  return {
    deps,
    call,
    writesWith: async (given: JsonObject) => {
      const { settings } = parseSettings({ docker_image: 'image', operator_namespace: 'ops', ...given })
      await new Reconciler({ ...deps, settings }).reconcile(referenceOf(object), signal)
      return writes.join('\n')
    },
    manifest: () => {
      const parsed = parseManifest(object)
      assert.ok(parsed.kind === 'manifest')
      return parsed.manifest
    },
    writesOfLook: async () => {
      await new Reconciler(deps).reconcile(referenceOf(object), signal)
      return writes.join('\n')
    },
  }
}

const TLS = { tls: { secretName: 'own' } }
const AGENTS = {
  metadata: { labels: { 'cluster-name': 'shop' } },
  data: { password: 'eA==', 'router-password': 'eA==' },
}

for (const taken of [
  'configmaps/shop-config',
  'configmaps/shop-leader',
  'statefulsets/shop',
  'pods/shop-1',
  'secrets/shop.tls',
])
  test(`${taken} that belongs to another application is not changed, and the pods get no permission for it`, async () => {
    const writes = await site(taken.startsWith('secrets') ? {} : TLS, { [taken]: {} }).writesOfLook()
    assert.doesNotMatch(writes, /^(roles|secrets)/m)
    assert.match(writes, /is not part of this cluster/)
  })

test('a changed subPath leaves the StatefulSet as it is, because it would hide the data from each new pod', async () => {
  const running = {
    'statefulsets/shop': statefulSet(site(TLS).manifest(), settings, { replicas: 2, firstConfiguration: '' }),
    'secrets/shop.agents': AGENTS,
  }
  assert.match(await site(TLS, running).writesOfLook(), /^statefulsets/m)
  const writes = await site({ ...TLS, volume: { size: '1Gi', subPath: 'other' } }, running).writesOfLook()
  assert.doesNotMatch(writes, /^statefulsets/m)
  assert.match(writes, /spec.volume.subPath/)
})

const GAVE_UP = {
  name: 'postgres',
  state: { waiting: { reason: 'CrashLoopBackOff' } },
  lastState: { terminated: { exitCode: 1, message: 'CRITICAL: Failed to bootstrap cluster' } },
}
const RUNS = { name: 'postgres', state: { running: {} } }
const podWith = (container: JsonObject): JsonObject => ({ phase: 'Running', containerStatuses: [container] })

for (const [when, isCorrected, { pods, annotations = {}, status = {} }] of [
  ['after a failed first start', true, { pods: [podWith(GAVE_UP), podWith(RUNS)] }],
  ['after the image has refused it', true, { pods: [podWith({ ...RUNS, state: { terminated: { exitCode: 78 } } })] }],
  ['before any container has run', true, { pods: [{ phase: 'Pending' }] }],
  ['in a cluster with data', false, { pods: [podWith(GAVE_UP)], annotations: { initialize: '7' } }],
  ['in a stopped cluster', false, { pods: [], annotations: { initialize: '7' } }],
  ['while a member restores', false, { pods: [podWith(GAVE_UP), podWith(RUNS)], annotations: { initialize: '' } }],
  ['after the DCS was wiped', false, { pods: [podWith(GAVE_UP)], status: { majorVersion: '17' } }],
  ['while members start on kept volumes', false, { pods: [podWith(RUNS), { phase: 'Pending' }] }],
  ['beside a ready member', false, { pods: [podWith(GAVE_UP), podWith({ ...RUNS, ready: true })] }],
  ['while an init container works', false, { pods: [{ phase: 'Pending', initContainerStatuses: [RUNS] }] }],
] satisfies [string, boolean, { pods: JsonObject[]; annotations?: JsonObject; status?: JsonObject }][])
  test(`a corrected patroni.initdb ${isCorrected ? 'reaches' : 'does not reach'} the pods ${when}`, async () => {
    const firstConfiguration = JSON.stringify({ bootstrap: { initdb: [{ locale: 'wrong' }] } })
    const spec = { containers: [{ env: [{ name: 'KUBERNETES_USE_CONFIGMAPS', value: 'true' }] }] }
    const labels = { 'cluster-name': 'shop' }
    const objects = {
      'statefulsets/shop': statefulSet(site(TLS).manifest(), settings, { replicas: 2, firstConfiguration }),
      'secrets/shop.agents': AGENTS,
      'configmaps/shop-config': { metadata: { labels, annotations } },
      pods: { items: pods.map((one, i) => ({ metadata: { name: `shop-${i}` }, spec, status: one })) },
    }
    const writes = await site({ ...TLS, patroni: { initdb: { locale: 'right' } } }, objects, {}, status).writesOfLook()
    assert.equal(/^statefulsets.*locale\W+(\w+)/m.exec(writes)?.[1], isCorrected ? 'right' : 'wrong')
  })

test('a standby cluster that was promoted is not demoted again, even if its manifest still has spec.standby', async (t) => {
  const { deps, manifest } = site({ standby: { standby_host: 'source' } }, { 'services/shop-pods': {} })
  const agent = new MatriarchClient({ url: 'http://127.0.0.1:1' })
  const { mock } = t.mock.method(agent, 'configure', async () => ({}))
  const scope = { ...deps, manifest: manifest(), budget: budgetOf(clock, null, signal) }
  const told = await reconcileDynamicConfig(scope, {
    agent,
    configuration: { ttl: 30, standby_cluster: {} },
    problems: [],
    pods: [],
    members: [],
  })
  assert.equal(mock.callCount(), 0)
  assert.match(JSON.stringify(told), /spec.standby/)
  await reconcileDynamicConfig(scope, {
    agent,
    configuration: { ttl: 30, standby_cluster: { host: 'earlier' } },
    members: [],
    problems: [],
    pods: [],
  })
  assert.equal(mock.callCount(), 1)
})

test('two users whose Secrets would have the same name are refused', async () => {
  assert.match(await site({ users: { a_b: ['superuser'], 'a-b': [] } }).writesOfLook(), /spec.users.* a_b and a-b/)
})

for (const key of ['synchronous_mode', 'slots', 'standby_cluster', 'upgrade_in_place'])
  test(`${key} in dynamicConfig is refused, because it would be dropped silently or bypass a safeguard`, async () => {
    const writes = await site({ patroni: { dynamicConfig: { [key]: true } } }).writesOfLook()
    assert.match(writes, new RegExp(`spec.patroni.dynamicConfig.${key}\\b[^"]*cannot be set here`))
    assert.doesNotMatch(writes, /^(statefulsets|secrets|services|roles)/m)
  })

/**
 * Fakes two members, of which `shop-0` leads on `node0`.
 * @returns their objects, and the switchovers that the operator orders
 */
function members(t: TestContext, configuration: JsonObject = {}, problems: readonly JsonObject[] = []) {
  const agent = MatriarchClient.prototype
  const topology = [
    { name: 'shop-0', role: 'leader', state: 'running' },
    { name: 'shop-1', role: 'replica', state: 'streaming', lag: 0 },
  ]
  t.mock.method(agent, 'cluster', async () => ({ members: topology }))
  t.mock.method(agent, 'configuration', async () => configuration)
  t.mock.method(agent, 'status', async () => ({ server_version: 170_000 }))
  t.mock.method(agent, 'state', async () => ({}))
  const { mock } = t.mock.method(agent, 'switchover', async () => ({}))
  const items = topology.map(({ name }, i) => ({
    metadata: { name, annotations: { status: JSON.stringify({ problems }) } },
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
  test(`while the manifest is invalid, a drain causes no switchover that ${Object.keys(configuration).join()} in the dynamic configuration rules out`, async (t) => {
    const { objects, switchovers } = members(t, configuration)
    await site(INVALID, { ...objects, ...DRAIN }).writesOfLook()
    assert.deepEqual(switchovers(), [])
  })

test('a cluster in strict mode is upgraded once the user has set the upgrade annotation, unless an agent is older than 5.6', async (t) => {
  const spec = { ...TLS, postgresql: { version: '18' }, patroni: STRICT.patroni }
  const configuration = dynamicConfiguration(site(spec).manifest(), settings)
  const { objects } = members(t, configuration)
  const outcomeWith = async (versions: readonly string[], annotations: JsonObject = {}): Promise<string> => {
    const items = objects.pods.items.map(
      (pod, i): JsonObject => ({
        ...pod,
        metadata: { ...pod.metadata, annotations: { status: JSON.stringify({ version: versions[i] }) } },
      }),
    )
    const { deps, manifest } = site(spec, { 'configmaps/shop-config': {} }, { annotations })
    const scope = {
      ...deps,
      manifest: manifest(),
      budget: budgetOf(clock, null, signal),
      recent: new RecentWork(clock),
    }
    const seen = await observe(scope, { pods: items, revisions: null, password: '' })
    const reference = { kind: 'ConfigMap', namespace: 'a', name: 'shop-config' } as const
    const store = {
      reference,
      resourceVersion: '1',
      systemIdentifier: '1',
      isClaimed: true,
      keptClaims: null,
      configuration,
    }
    return JSON.stringify(
      await reconcileMajorVersion(scope, { store, seen, step: { kind: 'nothing' }, passwords: new Map() }),
    )
  }
  const consent = { 'operator.matriarch/upgrade': 'begin-0' }
  assert.match(await outcomeWith(['5.6.0', '5.6.0'], consent), /the upgrade to PostgreSQL 18 begins/)
  assert.match(await outcomeWith(['5.6.0', '5.6.0']), /commits have only one copy.*upgrade=begin-0/)
  assert.match(await outcomeWith(['5.6.0', '5.5.0'], consent), /"failure":".*shop-1 runs a Matriarch older than 5.6/)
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

test('a replica that gets no WAL from its running leader makes the cluster Degraded', async (t) => {
  const { objects } = members(t, dynamicConfiguration(site(TLS).manifest(), settings))
  const phaseWith = async (replica: JsonObject, leader = 'leader'): Promise<string | undefined> => {
    const members = [
      { name: 'shop-0', role: leader, state: leader === 'leader' ? 'running' : 'in archive recovery' },
      { name: 'shop-1', role: 'replica', lag: 0, ...replica },
    ]
    t.mock.method(MatriarchClient.prototype, 'cluster', async () => ({ members }))
    return /"phase":"(\w+)"/.exec(await site(TLS, objects).writesOfLook())?.[1]
  }
  const problems = [{ code: 'cannot_reach_leader', text: 'password authentication failed' }]
  assert.equal(await phaseWith({ state: 'in archive recovery' }), 'Degraded')
  assert.equal(await phaseWith({ state: 'running', problems }), 'Degraded')
  assert.equal(await phaseWith({ state: 'in archive recovery', tags: { nostream: true } }), 'Healthy')
  assert.equal(await phaseWith({ state: 'streaming' }, 'standby_leader'), 'Healthy')
})

test('failing archiving shows in a condition and a Warning, also while the manifest is invalid', async (t) => {
  const problem = { code: 'archive_fails', text: 'WAL is not archived' }
  const { objects } = members(t, dynamicConfiguration(site(TLS).manifest(), settings), [problem])
  for (const spec of [TLS, { ...TLS, databases: { shop: 'bob' } }]) {
    const writes = await site(spec, objects).writesOfLook()
    assert.match(writes, /"type":"ContinuousArchiving","status":"False"/)
    assert.match(writes, /^events .*"type":"Warning","reason":"ArchivingFailed","message":"shop-0: WAL is not/m)
  }
})

test('the Secret NAME.applied with the system passwords is created before the pods that read it', async () => {
  const writes = await site(TLS, { 'secrets/shop.applied': null }).writesOfLook()
  assert.match(writes, /^secrets .*shop\.applied.*^statefulsets.*"name":"shop.applied","key":"replication"/ms)
})

test('a leader whose agent does not say whether it takes writes is Writable only when its promotion has ended', async (t) => {
  const { objects } = members(t, dynamicConfiguration(site(TLS).manifest(), settings))
  const writesWith = (role: string): Promise<string> => {
    const status = JSON.stringify({ role, problems: [{ code: 'restore_hangs', text: 'restore_command hangs' }] })
    const items = objects.pods.items.map((pod) => ({ ...pod, metadata: { ...pod.metadata, annotations: { status } } }))
    return site(TLS, { ...objects, pods: { items } }).writesOfLook()
  }
  assert.match(
    await writesWith('promoted'),
    /"NotWritable","message":"shop-0 is the leader: its promotion has not finished. restore_command hangs"/,
  )
  assert.match(await writesWith('primary'), /"type":"Writable","status":"True"/)
})

test('while a change of the configuration reaches the members, the status reports a new problem at once, but not one from before the change', async (t) => {
  const spec = { ...TLS, postgresql: { version: '17', parameters: { work_mem: 'lots' } } }
  const problem = { code: 'parameter_refused', text: 'no such parameter or value: work_mem' }
  const changed = site(spec, members(t, { ttl: 30 }, [problem]).objects)
  t.mock.method(MatriarchClient.prototype, 'configure', async () => ({}))
  const note =
    (await changed.writesOfLook()).split('\n').find((line) => line.includes('configuration-changed-ms')) ?? ''
  const { annotations } = JSON.parse(note.slice(note.indexOf('{'))).metadata
  const writesWith = (problems: readonly JsonObject[]) => {
    const { objects } = members(t, dynamicConfiguration(changed.manifest(), settings), problems)
    const service = { metadata: { ...objects['services/shop-pods'].metadata, annotations } }
    return site(spec, { ...objects, 'services/shop-pods': service }).writesOfLook()
  }
  t.mock.method(clock, 'wallMs', () => Number(annotations['matriarch/configuration-changed-ms']) + 1000)
  assert.doesNotMatch(await writesWith([problem]), /parameters.work_mem/)
  const refusal = { ...problem, text: "PostgreSQL refuses work_mem = 'lots'" }
  assert.match(await writesWith([refusal]), /spec.postgresql.parameters.work_mem: PostgreSQL refuses/)
})

test('a misspelt field of spec.clone is refused and not ignored, because the clone would get other data than intended', async () => {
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
      enable_persistent_volume_claim_deletion: true,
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

test('claims and Secrets are deleted only if a setting asks for it, and never while the CRD may be deleted', async () => {
  const deleted = async (given: JsonObject, more: Record<string, JsonObject> = {}, atMs = 0): Promise<string> => {
    const one = { items: [{ metadata: { name: 'one', namespace: 'a' } }] }
    const objects = { deployments: {}, statefulsets: one, persistentvolumeclaims: one, secrets: one, ...more }
    const metadata = {
      deletionTimestamp: new Date(atMs).toISOString(),
      finalizers: ['postgres-operator.acid.zalan.do'],
    }
    const writes = await site(TLS, objects, metadata).writesWith(given)
    return writes.match(/^\w+(?=\/one .*DeleteOptions)/gm)?.join() ?? ''
  }
  const both = { enable_persistent_volume_claim_deletion: true, enable_secrets_deletion: true }
  const policy = { persistent_volume_claim_retention_policy: 'when_deleted:delete' }
  assert.equal(await deleted({}), 'statefulsets')
  assert.equal(await deleted(both), 'statefulsets,persistentvolumeclaims,secrets')
  assert.equal(await deleted(policy), 'statefulsets,persistentvolumeclaims')
  assert.equal(await deleted({ ...policy, enable_persistent_volume_claim_deletion: false }), 'statefulsets')
  const terminating = { resources: [{ name: 'postgresqls', verbs: ['delete'] }] }
  assert.equal(await deleted(both, { [`/apis/${API_VERSION}`]: terminating }), '')
  assert.equal(await deleted(both, {}, Date.now()), '')
})

test('if the write of the StatefulSet times out or throws, the status is still written and the leader still leaves a drained node', async (t) => {
  for (const throws of [false, true]) {
    const { objects, switchovers } = members(t)
    const { deps, call, writesOfLook } = site(TLS, { ...objects, ...DRAIN })
    let skippedMs = 0
    deps.clock = Object.create(clock, { now: { value: () => clock.now() + skippedMs } }) as typeof clock
    const slow = async (request: Request, { deadline }: Budget) => {
      if (request.method === 'PATCH' && request.path.endsWith('statefulsets/shop')) {
        if (throws) throw new Error('it hangs')
        skippedMs += deadline - deps.clock.now()
        return { kind: 'unreachable', reason: 'it hangs' }
      }
      return deps.clock.now() < deadline ? call(request) : { kind: 'unreachable', reason: 'no time left' }
    }
    deps.api = new KubernetesApi({ call: slow } as unknown as Gateway)
    assert.match(await writesOfLook(), /"reason":"[^"]*it hangs"/)
    assert.equal(switchovers().length, 1)
  }
})

test('the leader leaves a node that an autoscaler has tainted', async (t) => {
  const { objects, switchovers } = members(t)
  const node = { metadata: { name: 'node0' }, spec: { taints: [{ key: 'karpenter.sh/disrupted' }] } }
  await site(INVALID, { ...objects, '/api/v1/nodes/node0': node }).writesOfLook()
  assert.deepEqual(switchovers(), [{ leader: 'shop-0', candidate: 'shop-1' }])
})

const encoded = (data: Readonly<Record<string, string>>): JsonObject => ({
  data: Object.fromEntries(Object.entries(data).map(([key, value]) => [key, btoa(value)])),
})

const WITHOUT_SECRET = {
  'configmaps/shop-config': { metadata: { labels: { 'cluster-name': 'shop' }, annotations: { initialize: '1' } } },
  'secrets/standby.shop.credentials.postgresql.acid.zalan.do': null,
}
const podsIn = (phase: string): JsonObject => ({ items: [{ metadata: { name: 'shop-0' }, status: { phase } }] })

/** What a deleted manifest has left: the DCS with this configuration, and the claim of `shop-1`. */
function kept(config: JsonObject, uid = 'kept'): Readonly<Record<string, JsonObject>> {
  const annotations = { initialize: '1', config: JSON.stringify(config), [KEPT_CLAIMS]: 'deleted,kept' }
  return {
    'configmaps/shop-config': { metadata: { labels: { 'cluster-name': 'shop' }, annotations } },
    'secrets/shop.agents': AGENTS,
    persistentvolumeclaims: { items: [{ metadata: { name: 'pgdata-shop-1', uid } }] },
  }
}

test("a manifest for a standby cluster starts no pod on a primary cluster's kept data, which would take writes", async () => {
  const spec = { ...TLS, standby: { standby_host: 'source' } }
  const writes = await site(spec, kept({ ttl: 30 })).writesOfLook()
  assert.doesNotMatch(writes, /^(statefulsets|configmaps)/m)
  assert.match(writes, /would take writes/)
  assert.match(await site(spec, kept({ standby_cluster: { host: 'source' } })).writesOfLook(), /^statefulsets/m)
  assert.match(await site(TLS, kept({ ttl: 30 })).writesOfLook(), /^statefulsets/m)
})

test('a clone starts no pod while any kept claim is left, whose data would be served in place of the copy', async () => {
  const source = { 'postgresqls/source': {} }
  const writes = await site({ ...TLS, clone: { cluster: 'source' } }, { ...kept({}), ...source }).writesOfLook()
  assert.doesNotMatch(writes, /^(statefulsets|configmaps)/m)
  assert.match(writes, /spec.clone needs new volumes/)
})

test('a kept DCS is deleted with its last claim, but not under pods that an operator of 5.6 has started on it', async () => {
  const replaced = kept({ ttl: 30 }, 'another')
  const deletion = /^configmaps\/shop-config (?!.*kept-claims)/m
  assert.match(await site(TLS, replaced).writesOfLook(), deletion)
  const set = statefulSet(site(TLS).manifest(), settings, { replicas: 2, firstConfiguration: '' })
  const writes = await site(TLS, { ...replaced, 'statefulsets/shop': set }).writesOfLook()
  assert.doesNotMatch(writes, deletion)
  assert.match(writes, /kept-claims":null/)
})

test('a cluster with data that is restored without its Secrets waits for them, however old its manifest is', async () => {
  for (const writes of [
    await site(TLS, WITHOUT_SECRET, { creationTimestamp: '2000-01-01T00:00:00Z' }).writesOfLook(),
    await site(TLS, { ...WITHOUT_SECRET, pods: podsIn('Pending') }).writesOfLook(),
    await site({ ...TLS, standby: { standby_host: 'source' } }, WITHOUT_SECRET).writesOfLook(),
    await site({ ...TLS, numberOfInstances: 0 }, WITHOUT_SECRET).writesOfLook(),
    await site(TLS, WITHOUT_SECRET).writesWith({ enable_database_access: false }),
  ]) {
    assert.doesNotMatch(writes, /^secrets .*"username":"standby"/m)
    assert.match(writes, /Secret standby.shop.\S+ is missing, and the cluster has data/)
  }
})

test("if a system user's Secret is missing and a member runs, no password is generated: the old one is restored, or the status names the missing Secret", async () => {
  const objects = { ...WITHOUT_SECRET, pods: podsIn('Running') }
  const writes = await site(TLS, objects).writesOfLook()
  assert.doesNotMatch(writes, /^secrets /m)
  assert.match(writes, /Secret standby.shop.\S+ is missing, and the cluster has data/)
  const applied = { 'secrets/shop.applied': encoded({ superuser: 'x', replication: 'as before' }) }
  assert.match(await site(TLS, { ...objects, ...applied }).writesOfLook(), /^secrets .*"password":"as before"/m)
})

test('a cluster with deletion protection gets the finalizer, and its objects get no owner reference', async () => {
  const given = { enable_finalizers: false, enable_owner_references: true }
  const open = await site(TLS).writesWith(given)
  assert.doesNotMatch(open, /finalizers/)
  for (const kind of ['statefulsets', 'services', 'poddisruptionbudgets'])
    assert.match(open, new RegExp(`^${kind}/.*"ownerReferences"`, 'm'))
  assert.doesNotMatch(open, /^secrets.*ownerReferences/m)
  for (const key of ['deletionProtection', 'deletionProtecton']) {
    const guarded = await site({ ...TLS, [key]: true }).writesWith(given)
    assert.match(guarded, /"finalizers":\["postgres-operator/)
    assert.doesNotMatch(guarded, /ownerReferences/)
  }
})

test('a Secret is created in another namespace only if the settings allow it', async () => {
  const spec = { ...TLS, users: { 'billing.app': [] } }
  const elsewhere = /^\/api\/v1\/namespaces\/billing\/secrets .*"billing.app.shop.credentials/m
  assert.doesNotMatch(await site(spec).writesWith({}), elsewhere)
  const billing = { '/api/v1/namespaces/billing/secrets': {} }
  assert.match(await site(spec, billing).writesWith({ enable_cross_namespace_secret: true }), elsewhere)
})

test('an infrastructure role gets a Secret with its password, and cannot replace the superuser', async () => {
  const writesFor = (user1: string): Promise<string> =>
    site(TLS, { '/api/v1/namespaces/ops/secrets/roles': encoded({ user1, password1: 'shared' }) }).writesWith({
      infrastructure_roles_secret_name: 'roles',
    })
  assert.match(await writesFor('robot'), /^secrets\/robot.shop.\S+ .*"password":"shared"/m)
  const writes = await writesFor('postgres')
  assert.doesNotMatch(writes, /"shared"/)
  assert.match(writes, /postgres is a system user/)
})

test('a logical backup is a CronJob that contains no keys, and switching it off deletes the CronJob', async () => {
  const given = { logical_backup_docker_image: 'dumper', logical_backup_s3_secret_access_key: 'hidden' }
  const writes = await site({ ...TLS, enableLogicalBackup: true, logicalBackupSchedule: '7 7 * * *' }).writesWith(given)
  assert.match(writes, /^cronjobs\/logical-backup-shop .*"schedule":"7 7 \* \* \*"/m)
  assert.doesNotMatch(writes, /hidden/)
  const job = { 'cronjobs/logical-backup-shop': { metadata: { labels: { 'cluster-name': 'shop' } } } }
  assert.match(await site(TLS, job).writesWith(given), /^cronjobs\/logical-backup-shop .*DeleteOptions/m)
})

test("a new password for a user of a cluster with data causes an Event, because the user's Secret may have been deleted", async () => {
  const spec = { ...TLS, users: { app: [] } }
  const missing = { 'secrets/app.shop.credentials.postgresql.acid.zalan.do': null }
  const store = { metadata: { labels: { 'cluster-name': 'shop' }, annotations: { initialize: '1' } } }
  const event = /^events .*"Secret app.shop.\S+ did not exist: app gets a new password"/m
  assert.match(await site(spec, { ...missing, 'configmaps/shop-config': store }).writesOfLook(), event)
  assert.doesNotMatch(await site(spec, missing).writesOfLook(), event)
  assert.doesNotMatch(await site(spec, { 'configmaps/shop-config': store }).writesOfLook(), event)
})

/** Builds a node whose condition Ready has had this status for `forS` seconds. */
function nodeObject(i: number, status: string, forS: number): Readonly<Record<string, JsonObject>> {
  const ready = { type: 'Ready', status, lastTransitionTime: new Date(clock.wallMs() - forS * 1000).toISOString() }
  return { [`/api/v1/nodes/node${i}`]: { metadata: { name: `node${i}` }, status: { conditions: [ready] } } }
}

function reports(t: TestContext, state: JsonObject): void {
  t.mock.method(MatriarchClient.prototype, 'state', async () => state)
}

test("the primary's Service publishes pods that are not ready, unless an agent is Patroni or two pods have the primary's label", async (t) => {
  const { objects } = members(t)
  const ignoresReadiness = async (versions: readonly string[], roles: readonly string[], service = 'shop') => {
    const items = objects.pods.items.map((pod, i) => {
      const annotations = { status: JSON.stringify({ version: versions[i] ?? '' }) }
      return { ...pod, metadata: { ...pod.metadata, annotations, labels: { 'spilo-role': roles[i] ?? '' } } }
    })
    const writes = await site(TLS, { ...objects, pods: { items } }).writesOfLook()
    const written = writes.split('\n').find((line) => line.startsWith(`services/${service} `))
    assert.ok(written)
    return written.includes('"publishNotReadyAddresses":true')
  }
  assert.equal(await ignoresReadiness(['5.6.0', '6.0.0'], ['master', 'replica']), true)
  assert.equal(await ignoresReadiness(['5.6.0', '6.0.0'], ['master', 'replica'], 'shop-repl'), false)
  assert.equal(await ignoresReadiness(['5.6.0', '4.1.5'], ['master', 'replica']), false)
  assert.equal(await ignoresReadiness(['5.6.0', '5.6.0'], ['master', 'master']), false)
})

const HOUR_S = 3600
for (const [what, ofLeader, ofReplica, code, count] of [
  ['is switched away from a node that has been NotReady for 90 s', ['Unknown', 90], ['True', HOUR_S], 'writable', 1],
  ['stays on a node that has just become NotReady', ['Unknown', 5], ['True', HOUR_S], 'writable', 0],
  ['stays while all nodes are NotReady', ['Unknown', 90], ['Unknown', 90], 'writable', 0],
  [
    "stays on a NotReady node if the replica's node has only just become Ready again",
    ['Unknown', 90],
    ['True', 5],
    'writable',
    0,
  ],
  [
    'stays on a NotReady node if its agent cannot reach the DCS',
    ['Unknown', 90],
    ['True', HOUR_S],
    'writable-without-store',
    0,
  ],
] as const)
  test(`the leader ${what}`, async (t) => {
    const { objects, switchovers } = members(t)
    reports(t, { verdict: { code, sentence: 'shop-0 leads.' } })
    const nodes = { ...nodeObject(0, ofLeader[0], ofLeader[1]), ...nodeObject(1, ofReplica[0], ofReplica[1]) }
    await site(INVALID, { ...objects, ...nodes }).writesOfLook()
    assert.equal(switchovers().length, count)
  })

const SHOP = { apiVersion: API_VERSION, kind: 'postgresql', namespace: 'a', name: 'shop' }

/** Fakes a namespace in which Kubernetes has observed the StatefulSet, and the operator runs no SQL. */
function settledSite(t: TestContext, nodes: Readonly<Record<string, JsonObject>>, spec: JsonObject = TLS) {
  const { objects, switchovers } = members(t, dynamicConfiguration(site(TLS).manifest(), settings))
  reports(t, { verdict: { code: 'writable', sentence: 'shop-0 leads.' } })
  const { deps, call } = site(spec, { ...objects, ...nodes })
  const set = JSON.stringify({ metadata: { generation: 1 }, status: { observedGeneration: 1 } })
  const observing = async (request: Request) =>
    request.method === 'PATCH' && request.path.endsWith('statefulsets/shop')
      ? { kind: 'answered', status: 200, body: set }
      : call(request)
  const api = new KubernetesApi({ call: observing } as unknown as Gateway)
  return { deps: { ...deps, api, settings: { ...settings, enable_database_access: false } }, switchovers }
}

test('after an outage of the API server, the operator waits a minute before it switches the leader away from a NotReady node', async (t) => {
  // The outage began when only the leader's node had been marked NotReady.
  const nodes = { ...nodeObject(0, 'Unknown', 600), ...nodeObject(1, 'True', HOUR_S) }
  for (const spec of [TLS, INVALID]) {
    const switchoversAfter = async (workedMs: number): Promise<number> => {
      const { deps, switchovers } = settledSite(t, nodes, spec)
      await new Reconciler({ ...deps, workingSince: later(clock.now(), -workedMs) }).reconcile(SHOP, signal)
      return switchovers().length
    }
    assert.equal(await switchoversAfter(0), 0)
    assert.equal(await switchoversAfter(61_000), 1)
  }
})

test('a cluster is polled while the node of a ready pod is not ready', async (t) => {
  const againWith = (status: string): Promise<number | null> => {
    const { deps } = settledSite(t, { ...nodeObject(0, status, 5), ...nodeObject(1, 'True', HOUR_S) })
    return new Reconciler(deps).reconcile(SHOP, signal)
  }
  assert.equal(await againWith('True'), null)
  assert.notEqual(await againWith('False'), null)
})

const STRICT = { ...TLS, numberOfInstances: 3, patroni: { synchronous_mode: true, synchronous_mode_strict: true } }

test('only a cluster in strict mode with more than two members gets the disruption budget that keeps one replica', async () => {
  assert.match(
    await site(STRICT).writesOfLook(),
    /^poddisruptionbudgets\/shop\.standby .*"minAvailable":1,.*"spilo-role":"replica"/m,
  )
  for (const spec of [{ numberOfInstances: 2 }, { patroni: { synchronous_mode: true } }, { patroni: {} }])
    assert.doesNotMatch(await site({ ...STRICT, ...spec }).writesOfLook(), /shop\.standby/)
  const old = { 'poddisruptionbudgets/shop.standby': { metadata: { labels: { 'cluster-name': 'shop' } } } }
  assert.match(
    await site(STRICT, old).writesWith({ enable_pod_disruption_budget: false }),
    /shop\.standby .*DeleteOptions/,
  )
})

const WRITABLE = { verdict: { code: 'writable', sentence: 'shop-0 leads, for 2 min.' } }

/** Returns the status and the message of a condition that the operator has written. */
function conditionIn(writes: string, type: string): string | undefined {
  return new RegExp(`"type":"${type}","status":"(\\w+)","reason":"\\w+","message":"([^"]*)"`)
    .exec(writes)
    ?.slice(1)
    .join(': ')
}

test('the condition Writable follows the state that the agents report, and a cluster that is not writable is reconciled again soon', async (t) => {
  const { objects } = members(t, dynamicConfiguration(site(TLS).manifest(), settings))
  for (const [code, expected] of [
    ['writable', 'True: shop-0 is the leader'],
    ['commits-wait', 'False: their words'],
    ['two-primaries', 'Unknown: their words'],
    ['a word of a later release', 'Unknown: their words'],
  ] as const) {
    reports(t, { verdict: { code, sentence: 'their words' } })
    assert.equal(conditionIn(await site(TLS, objects).writesOfLook(), 'Writable'), expected)
    const { deps } = site(INVALID, objects)
    const reference = { apiVersion: API_VERSION, kind: 'postgresql', namespace: 'a', name: 'shop' }
    assert.equal((await new Reconciler(deps).reconcile(reference, signal)) === null, code === 'writable')
  }
})

test('the leader of a standby cluster is not Writable, and the cluster is healthy', async (t) => {
  const { objects } = members(t)
  const topology = [
    { name: 'shop-0', role: 'standby_leader', state: 'streaming' },
    { name: 'shop-1', role: 'replica', state: 'streaming', lag: 0 },
  ]
  t.mock.method(MatriarchClient.prototype, 'cluster', async () => ({ members: topology }))
  reports(t, { verdict: { code: 'follows', sentence: 'their words' } })
  const writes = await site(INVALID, objects).writesOfLook()
  assert.equal(conditionIn(writes, 'Writable'), 'False: shop-0 follows another cluster')
  assert.match(writes, /"phase":"Healthy"/)
})

test('Writable is unknown while the leader does not answer, whatever its member key says', async (t) => {
  const { objects } = members(t)
  t.mock.method(MatriarchClient.prototype, 'state', () => Promise.reject(new Error('no answer')))
  assert.match(
    conditionIn(await site(INVALID, objects).writesOfLook(), 'Writable') ?? '',
    /^Unknown: shop-0 has the lock/,
  )
})

test('a primary that takes writes after its lock has expired and its pod was evicted makes the cluster Degraded', async (t) => {
  const { objects } = members(t)
  const topology = [{ name: 'shop-1', role: 'replica', state: 'streaming', lag: 0 }]
  t.mock.method(MatriarchClient.prototype, 'cluster', async () => ({ members: topology }))
  const endpoints = { metadata: { name: 'shop' }, subsets: [{ addresses: [{ ip: '127.0.0.1' }] }] }
  const phaseWith = async (code: string): Promise<string | undefined> => {
    reports(t, { verdict: { code, sentence: 'their words' } })
    return /"phase":"(\w+)"/.exec(await site(INVALID, { ...objects, 'endpoints/shop': endpoints }).writesOfLook())?.[1]
  }
  assert.equal(await phaseWith('writable-without-store'), 'Degraded')
  assert.equal(await phaseWith('not-known'), 'Unavailable')
})

test("a primary that is missing from its Service's endpoints is not Writable", async (t) => {
  const { objects } = members(t)
  reports(t, WRITABLE)
  const writesWith = (subset: JsonObject): Promise<string> =>
    site(INVALID, { ...objects, 'endpoints/shop': { metadata: { name: 'shop' }, subsets: [subset] } }).writesOfLook()
  const own = { ip: '127.0.0.1' }
  const dropped = await writesWith({ notReadyAddresses: [own] })
  assert.equal(
    conditionIn(dropped, 'Writable'),
    'False: shop-0 is the leader, but the Service shop does not lead to it',
  )
  assert.match(dropped, /"phase":"Unavailable"/)
  assert.match(conditionIn(await writesWith({ addresses: [own] }), 'Writable') ?? '', /^True/)
  assert.match(conditionIn(await writesWith({ addresses: [own, { ip: '127.0.0.2' }] }), 'Writable') ?? '', /^Unknown/)
})

test('a replica whose pod is not ready and whose agent does not answer is not counted in readyInstances, whatever its member key says', async (t) => {
  const { objects } = members(t)
  reports(t, { ...WRITABLE, members: [{ name: 'shop-1', answers: false }] })
  const items = objects.pods.items.map((pod, i) => (i === 0 ? pod : { ...pod, status: { podIP: '127.0.0.1' } }))
  assert.match(
    await site(INVALID, { ...objects, pods: { items } }).writesOfLook(),
    /"phase":"Degraded".*"readyInstances":1/,
  )
})

test('a node that is not ready shows in a condition and a Warning', async (t) => {
  const writes = await site(TLS, {
    ...members(t, dynamicConfiguration(site(TLS).manifest(), settings)).objects,
    ...nodeObject(0, 'Unknown', 5),
  }).writesOfLook()
  assert.equal(conditionIn(writes, 'NodesHealthy'), 'False: node node0 of shop-0 is not ready')
  assert.match(writes, /^events .*"type":"Warning","reason":"NodeNotReady"/m)
})

test('a missing permission to read nodes shows in a condition, and is no failure', async (t) => {
  const { deps, call, writesOfLook } = site(
    TLS,
    members(t, dynamicConfiguration(site(TLS).manifest(), settings)).objects,
  )
  const refusal = { kind: 'answered', status: 403, body: JSON.stringify({ message: 'nodes is forbidden' }) }
  const refusing = async (request: Request) => (request.path.includes('/nodes/') ? refusal : call(request))
  deps.api = new KubernetesApi({ call: refusing } as unknown as Gateway)
  const writes = await writesOfLook()
  assert.match(conditionIn(writes, 'NodesHealthy') ?? '', /^Unknown: .*nodes is forbidden/)
  assert.doesNotMatch(conditionIn(writes, 'Reconciled') ?? 'forbidden', /forbidden/)
  assert.match(conditionIn(writes, 'Writable') ?? '', /^True/)
})

test("the disruption budget for the replicas of shop does not collide with the leader's budget of a cluster named shop-standby", async () => {
  const theirs = { metadata: { labels: { 'cluster-name': 'shop-standby' } } }
  const writes = await site(STRICT, { 'poddisruptionbudgets/postgres-shop-standby-pdb': theirs }).writesOfLook()
  assert.doesNotMatch(writes, /is not part of this cluster/)
  assert.match(writes, /^poddisruptionbudgets\S+ .*"spilo-role":"replica"/m)
})

const STANDBY_BUDGET = 'poddisruptionbudgets/shop.standby'
const OUR_BUDGET = { metadata: { name: 'shop.standby', labels: { 'cluster-name': 'shop' } } }

test('replicas that another disruption budget selects get no second budget, since Kubernetes would then evict none of them', async (t) => {
  const { objects } = members(t)
  const items = objects.pods.items.map((pod) => ({ ...pod, metadata: { ...pod.metadata, labels: { tier: 'gold' } } }))
  const outcomeBeside = async (selector: JsonObject | null): Promise<string> => {
    const ours = { ...OUR_BUDGET, spec: { selector: {} } }
    const poddisruptionbudgets = { items: [ours, { metadata: { name: 'theirs' }, spec: { selector } }] }
    const all = { ...objects, pods: { items }, poddisruptionbudgets, [STANDBY_BUDGET]: ours }
    const lines = (await site(STRICT, all).writesOfLook()).split('\n').filter((one) => one.startsWith(STANDBY_BUDGET))
    return lines.map((line) => (line.includes('DeleteOptions') ? 'deleted' : 'kept')).join()
  }
  const where = (key: string, operator: string, ...values: readonly string[]): JsonObject => ({
    matchExpressions: [{ key, operator, values }],
  })
  for (const selector of [
    {},
    { matchLabels: { 'cluster-name': 'shop', 'spilo-role': 'replica' } },
    { matchLabels: { tier: 'gold' } },
    where('spilo-role', 'In', 'replica'),
    where('spilo-role', 'NotIn', 'master'),
    where('tier', 'Exists'),
    where('other', 'DoesNotExist'),
  ])
    assert.equal(await outcomeBeside(selector), 'deleted', JSON.stringify(selector))
  for (const selector of [
    null,
    { matchLabels: { 'cluster-name': 'billing', 'spilo-role': 'replica' } },
    { matchLabels: { 'cluster-name': 'shop', 'spilo-role': 'master' } },
    where('spilo-role', 'In', 'master'),
    where('spilo-role', 'NotIn', 'replica'),
    where('other', 'Exists'),
    where('tier', 'DoesNotExist'),
  ])
    assert.equal(await outcomeBeside(selector), 'kept', JSON.stringify(selector))
})

test('an operator that cannot list disruption budgets makes none for the standby, and deletes the existing one only if RBAC forbids the list', async () => {
  const writesWith = (status: number, objects = {}): Promise<string> => {
    const { deps, call, writesOfLook } = site(STRICT, objects)
    const refusing = async (request: Request) =>
      request.path.endsWith('/poddisruptionbudgets') ? { kind: 'answered', status, body: '{}' } : call(request)
    deps.api = new KubernetesApi({ call: refusing } as unknown as Gateway)
    return writesOfLook()
  }
  assert.doesNotMatch(await writesWith(403), /shop\.standby|status 403/)
  assert.match(await writesWith(403, { [STANDBY_BUDGET]: OUR_BUDGET }), /shop\.standby .*DeleteOptions/)
  assert.doesNotMatch(await writesWith(500, { [STANDBY_BUDGET]: OUR_BUDGET }), /^poddisruptionbudgets\S*shop\.standby/m)
})

test('a primary without the lock, as in a pause, is not Writable while its Service has no endpoints', async (t) => {
  const { objects } = members(t)
  const topology = [{ name: 'shop-0', role: 'replica', state: 'running' }]
  t.mock.method(MatriarchClient.prototype, 'cluster', async () => ({ members: topology, pause: true }))
  reports(t, { verdict: { code: 'writable', sentence: 'shop-0 is the primary, without the lock.' } })
  const writes = await site(INVALID, { ...objects, 'endpoints/shop': { metadata: { name: 'shop' } } }).writesOfLook()
  assert.match(conditionIn(writes, 'Writable') ?? '', /^False: .*without the lock.* Service shop/)
})

test('a scale-down tells the agents which member is removed, and goes on if they do not answer', async (t) => {
  const spec = { ...TLS, numberOfInstances: 1 }
  const { objects } = members(t, dynamicConfiguration(site(spec).manifest(), settings))
  const { mock } = t.mock.method(MatriarchClient.prototype, 'configure', () => Promise.reject(new Error('late')))
  const set = statefulSet(site(spec).manifest(), settings, { replicas: 2, firstConfiguration: '' })
  const { deps, call, writesOfLook } = site(spec, {
    ...objects,
    'statefulsets/shop': set,
    'secrets/shop.agents': AGENTS,
  })
  const observed = JSON.stringify({ metadata: { generation: 1 }, status: { observedGeneration: 1 } })
  const observing = async (request: Request) => {
    const answer = await call(request)
    return request.method === 'PATCH' && request.path.includes('statefulsets') ? { ...answer, body: observed } : answer
  }
  deps.api = new KubernetesApi({ call: observing } as unknown as Gateway)
  assert.match(await writesOfLook(), /^statefulsets\/shop {"spec":{"replicas":1}}/m)
  assert.deepEqual(
    mock.calls.map((one) => one.arguments[0]),
    [{ removed_members: ['shop-1'] }],
  )
})

test('if the sites are nodes, the operator sends their zones to the agents as site_zones, and records no change of the configuration', async (t) => {
  const spec = { ...TLS, patroni: { dynamicConfig: { synchronous_cross_site: 'prefer_remote' } } }
  const patchesWith = async (
    zones: readonly string[],
    known: JsonObject = {},
    sites = 'node',
    given: JsonObject = spec,
  ) => {
    const { objects } = members(t, { ...dynamicConfiguration(site(given).manifest(), settings), ...known })
    const { mock } = t.mock.method(MatriarchClient.prototype, 'configure', async () => ({}))
    const items = objects.pods.items.map((pod, i) => ({
      ...pod,
      metadata: { ...pod.metadata, annotations: { status: JSON.stringify({ site: `${sites}${i}` }) } },
    }))
    const nodes = zones.map((zone, i) => [
      `/api/v1/nodes/node${i}`,
      { metadata: { labels: { 'topology.kubernetes.io/zone': zone } } },
    ])
    const writes = await site(given, { ...objects, pods: { items }, ...Object.fromEntries(nodes) }).writesOfLook()
    assert.doesNotMatch(writes, /site_zones|configuration-changed-ms/)
    return mock.calls.map((call) => call.arguments[0])
  }
  assert.deepEqual(await patchesWith(['a', 'b']), [{ site_zones: { node0: 'a', node1: 'b' } }])
  assert.deepEqual(await patchesWith(['a', 'b'], { site_zones: { node0: 'a', gone: 'b' } }), [
    { site_zones: { gone: null, node0: 'a', node1: 'b' } },
  ])
  // Known zones are kept, because a pod may be missing only while it is replaced, and a node may be unreadable only for a moment.
  const known = { site_zones: { node0: 'a', node1: 'b', node2: 'c' } }
  for (const zones of [['a', 'b'], ['a'], []]) assert.deepEqual(await patchesWith(zones, known), [])
  assert.deepEqual(await patchesWith(['a', 'a']), [])
  assert.deepEqual(await patchesWith(['a', 'b'], {}, 'east'), [])
  assert.deepEqual(await patchesWith(['a', 'b'], {}, 'node', TLS), [])
})

test("the status reports a drain that a pod's label blocks: critical-operation, or the leader label while no member leads", async (t) => {
  const { objects } = members(t)
  const topology = [{ name: 'shop-1', role: 'replica', state: 'stopped' }]
  t.mock.method(MatriarchClient.prototype, 'cluster', async () => ({ members: topology }))
  const saidWith = async (labels: JsonObject, nodes: Readonly<Record<string, JsonObject>> = DRAIN) => {
    const items = objects.pods.items.map((pod, i) => (i > 0 ? pod : { ...pod, metadata: { ...pod.metadata, labels } }))
    return (
      conditionIn(await site(INVALID, { ...objects, pods: { items }, ...nodes }).writesOfLook(), 'NodesHealthy') ?? ''
    )
  }
  assert.match(await saidWith({ 'critical-operation': 'true' }), /^False: a drain of node node0 .*data of shop-0/)
  assert.match(await saidWith({ 'spilo-role': 'master' }), /^False: a drain of node node0 .*no member leads/)
  assert.match(await saidWith({ 'spilo-role': 'replica' }), /^True/)
  assert.match(await saidWith({ 'critical-operation': 'true' }, {}), /^True/)
})

test("if the leader does not answer, Writable becomes Unknown before the disruption budgets are written, and the cluster's state is requested only once", async (t) => {
  const { objects } = members(t, { ttl: 30 })
  const agent = MatriarchClient.prototype
  const topology = await agent.cluster()
  t.mock
    .method(agent, 'cluster', async () => topology)
    .mock.mockImplementationOnce(async () => {
      throw new UnreachableError('no answer')
    })
  const verdict = { code: 'not-known', sentence: 'shop-0 does not answer.' }
  const states = t.mock.method(agent, 'state', async () => ({ verdict }))
  t.mock.method(agent, 'configure', async () => ({}))
  const object = {
    apiVersion: API_VERSION,
    kind: 'postgresql',
    metadata: { name: 'shop', namespace: 'a' },
    spec: { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' }, ...TLS },
    status: { conditions: [{ type: 'Writable', status: 'True' }] },
  }
  const writes = await site(TLS, { ...objects, 'postgresqls/shop': object }).writesOfLook()
  assert.match(writes, /"type":"Writable","status":"Unknown".*^poddisruptionbudgets/ms)
  assert.equal(states.mock.callCount(), 1)
  assert.match(writes, /"phase":"Degraded"/)
})

/**
 * Reconciles two working members whose manifest has changed.
 * @param answers replaces the API server's answer to a request, by its method and the end of its path
 */
async function afterChange(t: TestContext, change: JsonObject, answers: Readonly<Record<string, string>> = {}) {
  const { objects } = members(t, dynamicConfiguration(site(TLS).manifest(), settings))
  reports(t, WRITABLE)
  const set = statefulSet(site(TLS).manifest(), settings, { replicas: 2, firstConfiguration: '' })
  const all = { ...objects, 'statefulsets/shop': set, 'secrets/shop.agents': AGENTS, 'secrets/synced': null }
  const { deps, call, writesOfLook } = site({ ...TLS, ...change }, all)
  const refusing = async (request: Request) => {
    const message = answers[`${request.method} ${request.path.split('/a/')[1]}`]
    return message ? { kind: 'answered', status: 403, body: JSON.stringify({ message }) } : call(request)
  }
  deps.api = new KubernetesApi({ call: refusing } as unknown as Gateway)
  return writesOfLook()
}

const FULL_QUOTA =
  'exceeded quota: q, requested: limits.memory=2Gi, used: limits.memory=2Gi, limited: limits.memory=2Gi'

test("a change under which pods could not be created or started touches neither the StatefulSet nor a pod, and a Warning gives Kubernetes' reason", async (t) => {
  for (const [change, answers, reason] of [
    [{ resources: { limits: { memory: '2Gi' } } }, { 'POST pods': FULL_QUOTA }, /exceeded quota: q/],
    [{ envFrom: [{ configMapRef: { name: 'absent' } }] }, {}, /ConfigMap ..absent.. not found/],
    [{ walVolume: { size: '1Gi' } }, { 'POST persistentvolumeclaims': 'exceeded quota: disks' }, /quota: disks/],
  ] as const) {
    const writes = await afterChange(t, change, answers)
    assert.doesNotMatch(writes, /^(statefulsets|pods\/)/m)
    assert.match(/^events .*"Warning".*/m.exec(writes)?.[0] ?? '', reason)
  }
})

test('if the operator lacks the permission for a dry run of the new pod, the condition ChangeChecked says so, and the change is applied anyway', async (t) => {
  const writes = await afterChange(
    t,
    { dockerImage: 'next' },
    { 'POST pods': 'User "x" cannot create resource "pods"' },
  )
  assert.match(writes, /^statefulsets.*"image":"next"/m)
  assert.match(conditionIn(writes, 'ChangeChecked') ?? '', /^Unknown: .*admission and quotas: User/)
  assert.match(writes, /^events .*"Warning","reason":"CheckSkipped".*admission and quotas: User/m)
})

test('a missing Secret holds a change back, unless the pods mount a volume of the Secrets Store CSI driver', async (t) => {
  const withDriver = (driver: string): Promise<string> =>
    afterChange(t, {
      envFrom: [{ secretRef: { name: 'synced' } }],
      additionalVolumes: [{ name: 'vault', mountPath: '/vault', volumeSource: { csi: { driver } } }],
    })
  assert.doesNotMatch(await withDriver('other.example'), /^statefulsets/m)
  const writes = await withDriver('secrets-store.csi.k8s.io')
  assert.match(writes, /^statefulsets.*"synced"/m)
  assert.match(writes, /^events .*"CheckSkipped".*Secret ..synced.. not found/m)
})

test('a switchover request that ends in an error causes a warning only if the leader has not changed', async (t) => {
  for (const hasMoved of [true, false]) {
    const { deps } = settledSite(t, DRAIN)
    const agent = MatriarchClient.prototype
    t.mock.method(agent, 'switchover', async () => {
      if (hasMoved) t.mock.method(agent, 'cluster', async () => ({ members: [{ name: 'shop-1', role: 'leader' }] }))
      throw hasMoved ? new RefusedError(503, 'Switchover status unknown') : new RefusedError(412, 'no candidate')
    })
    const warnings: string[] = []
    const warning = (text: string): void => void warnings.push(text)
    await new Reconciler({ ...deps, log: { ...log, warning } }).reconcile(SHOP, signal)
    assert.equal(warnings.join().includes('switchover: '), !hasMoved)
  }
})
