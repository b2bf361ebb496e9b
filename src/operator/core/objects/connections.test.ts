import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { listAt, mapAt, textAt, valueAt } from '../../../../test/support/json-paths.ts'
import { type JsonObject, parseJson } from '../../../cluster/text/json.ts'
import { parseManifest } from '../manifest/parse-manifest.ts'
import { applyOperatorPolicy } from '../manifest/policy.ts'
import { parseSettings } from '../settings.ts'
import { type ConnectionFacts, hasRestTls, poolerVerifies, withTlsDefaults } from './connections.ts'
import { podMonitor } from './monitoring.ts'
import { spiloConfiguration } from './pod-environment.ts'
import { poolerObjects } from './pooler.ts'
import { statefulSet } from './stateful-set.ts'

function made(spec: JsonObject, facts: Partial<ConnectionFacts> = {}, given: JsonObject = {}) {
  const { settings } = parseSettings(given)
  const least = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' }, connectionPooler: {} }
  const object = { metadata: { name: 'shop', namespace: 'a' }, spec: { ...least, ...spec } }
  const read = parseManifest(object, settings)
  const outcome = read.kind === 'manifest' ? applyOperatorPolicy(read.manifest, settings) : read
  assert.ok(outcome.kind === 'manifest', JSON.stringify(outcome))
  const { before, pods = before ? [before] : [], hadRestTls = null } = facts
  const manifest = withTlsDefaults(outcome.manifest, settings, { before, pods, hadRestTls })
  const firstConfiguration = JSON.stringify(spiloConfiguration(manifest, settings))
  const set = statefulSet(manifest, settings, { replicas: 2, firstConfiguration, before })
  const template = mapAt(set, 'spec', 'template')
  const pooler = mapAt(poolerObjects(manifest, settings, 'primary')[0], 'spec', 'template')
  const verifies = JSON.stringify(template).includes('verify-ca')
  assert.equal(poolerVerifies(pooler), verifies)
  assert.equal(JSON.stringify(pooler).includes('https://shop-pods:8008'), hasRestTls(template))
  const state = `${hasRestTls(template) ? 'https' : 'http'} ${verifies ? 'verified' : 'unverified'}`
  return { manifest, settings, template, pooler, state }
}

const SECURE = made({}).template
const PLAIN = made({ secureConnections: false }).template
const OWN = { tls: { secretName: 'own', caFile: 'ca.crt' } }

test('a new cluster gets TLS on its REST API and verifies server certificates unless the manifest or the settings say otherwise, and keeps both if the settings change later', () => {
  assert.equal(made({}).state, 'https verified')
  assert.deepEqual(made({}, { before: SECURE }, { enable_secure_new_clusters: false }).template, SECURE)
  assert.equal(made({}, {}, { enable_secure_new_clusters: false }).state, 'http unverified')
  assert.equal(made({ verifyServerCertificates: false }).state, 'https unverified')
})

test('an existing cluster keeps HTTP or HTTPS on its REST API, even without a pod template, and secureConnections switches it either way', () => {
  assert.deepEqual(made({}, { before: PLAIN }).template, PLAIN)
  assert.equal(made({ verifyServerCertificates: true }, { before: PLAIN }).state, 'http verified')
  assert.equal(made({}, { hadRestTls: false }).state, 'http unverified')
  assert.equal(made({}, { hadRestTls: true }).state, 'https verified')
  assert.deepEqual(made({ secureConnections: true }, { before: PLAIN }).template, SECURE)
  assert.deepEqual(made({ secureConnections: false }, { before: SECURE }).template, PLAIN)
})

test('the pods of the first release keep plain HTTP, and secureConnections turns on TLS and verification in one step', () => {
  const stored = mapAt(parseJson(readFileSync('test/operator/first-release-pods.json', 'utf8')))
  const [object, before] = [mapAt(stored, 'object'), mapAt(stored, 'members')]
  const { settings } = parseSettings(mapAt(stored, 'settings'))
  const decided = (more: JsonObject): unknown => {
    const read = parseManifest({ ...object, spec: { ...mapAt(object, 'spec'), ...more } }, settings)
    assert.ok(read.kind === 'manifest')
    const { pod } = withTlsDefaults(read.manifest, settings, { before, pods: [before], hadRestTls: null }).spec
    return [pod.secureConnections, pod.verifiesServers]
  }
  assert.deepEqual(decided({}), [false, false])
  assert.deepEqual(decided({ secureConnections: true }), [true, true])
})

test("verification of server certificates stays off while a member's certificate is not the one that the manifest asks for", () => {
  const spilo = { spec: { containers: [{ name: 'postgres', env: [] }] } }
  assert.equal(made({}, { before: spilo }).state, 'http unverified')
  assert.equal(made({ secureConnections: true }, { before: spilo }).state, 'https unverified')
  const spec = { ...OWN, verifyServerCertificates: true }
  const between = made(spec, { before: SECURE }).template
  assert.equal(made(spec, { before: between, pods: [between, SECURE] }).state, 'https unverified')
  assert.equal(made(spec, { before: between }).state, 'https verified')
  const byParameter = made({ postgresql: { version: '17', parameters: { ssl_cert_file: '/x' } } }).template
  assert.equal(made({}, { before: byParameter }).state, 'https unverified')
})

test('verification of server certificates stays off where it could stop replication, and the status says so if secureConnections has asked for it', () => {
  for (const spec of [
    OWN,
    { standby: { standby_host: 'source' } },
    { postgresql: { version: '17', parameters: { ssl: 'off' } } },
    { env: [{ name: 'PATRONI_REPLICATION_SSLMODE', value: 'disable' }] },
    { patroni: { pg_hba: ['hostnossl replication standby all md5'] } },
  ]) {
    const { state, manifest } = made({ ...spec, secureConnections: true })
    assert.equal(state, 'https unverified', JSON.stringify(spec))
    assert.match(manifest.ignored.join(), /set spec.verifyServerCertificates/)
  }
  assert.equal(made({ patroni: { pg_hba: ['hostnossl all all all reject'] } }).state, 'https verified')
})

test('the promotion of a standby cluster does not turn verification on, which would replace its pods', () => {
  assert.equal(made({}, { before: made({ standby: { standby_host: 'source' } }).template }).state, 'https unverified')
})

test('probes of the REST API use HTTPS when it has TLS, and the API stays on HTTP if a sidecar in the manifest has an http:// URL for it', () => {
  const livenessProbe = { httpGet: { path: '/liveness', port: 8008 } }
  const sidecars = [{ name: 's', image: 'x', startupProbe: { httpGet: { port: 80 } } }]
  const [postgres, sidecar] = listAt(made({ livenessProbe, sidecars }).template, 'spec', 'containers')
  const probes = [mapAt(postgres, 'readinessProbe'), mapAt(postgres, 'livenessProbe'), mapAt(sidecar, 'startupProbe')]
  assert.deepEqual(
    probes.map((probe) => textAt(probe, 'httpGet', 'scheme')),
    ['HTTPS', 'HTTPS', ''],
  )
  const calling = (url: string): string => made({ sidecars: [{ name: 's', image: 'x', args: [url] }] }).state
  assert.deepEqual(['http://localhost:8008', 'https://localhost:8008'].map(calling), [
    'http unverified',
    'https verified',
  ])
})

test('the PodMonitor uses HTTPS only for pods whose annotation says that they have TLS, and a pooler mounts only the CA of the REST API, not its key', () => {
  const { manifest, settings, pooler } = made({ monitoring: { podMonitor: true } })
  const [endpoint] = listAt(podMonitor(manifest, settings, true), 'spec', 'podMetricsEndpoints')
  const [rule] = listAt(endpoint, 'relabelings')
  const source = (pod: JsonObject): unknown =>
    Object.entries(mapAt(pod, 'metadata', 'annotations')).find(
      ([key]) => `__meta_kubernetes_pod_annotation_${key.replace(/\W/g, '_')}` === listAt(rule, 'sourceLabels')[0],
    )?.[1]
  assert.deepEqual([source(SECURE), source(PLAIN)], [textAt(rule, 'regex'), undefined])
  assert.equal(textAt(endpoint, 'tlsConfig', 'ca', 'secret', 'name'), 'shop.rest')
  const volume = listAt(pooler, 'spec', 'volumes').find((one) => textAt(one, 'secret', 'secretName') === 'shop.rest')
  assert.deepEqual(valueAt(volume, 'secret', 'items'), [{ key: 'ca.crt', path: 'ca.crt' }])
})
