import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { textAt } from '../../../test/support/json-paths.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { KnownValues } from '../../report/secret-text.ts'
import { KubernetesRedaction } from './redaction.ts'
import { report } from './report.ts'

// Every secret in the test data contains the word LEAK, so that a search of the support bundle finds any that is not masked.
const folder = mkdtempSync(join(tmpdir(), 'matriarch-report-'))
after(() => rmSync(folder, { recursive: true }))

const ODD = `LEAK "it's" a/b&c`
const PEM = '-----BEGIN PRIVATE KEY-----\nLEAKline1AAAA\nLEAKline2BBBB\n-----END PRIVATE KEY-----'
const named = (name: string, rest: JsonObject, metadata: JsonObject = {}): JsonObject => ({
  metadata: { name, namespace: 'a', ...metadata },
  ...rest,
})
const secret = (name: string, values: Readonly<Record<string, string>>): JsonObject => {
  const data = Object.fromEntries(Object.entries(values).map(([key, value]) => [key, btoa(value)]))
  return named(name, { kind: 'Secret', data }, { annotations: { note: 'LEAK-note' } })
}

const ENV = [
  { name: 'AWS_SECRET_ACCESS_KEY', value: 'LEAKaws' },
  { name: 'INNOCENT', value: 'LEAK-innocent' },
  { name: 'HOOK_ENDPOINT', value: 'https://hooks.example/LEAK' },
  { name: 'DATABASE', value: 'postgres' },
  { name: 'PIN', value: 'LEAK1' },
  { name: 'WAL_S3_BUCKET', value: 'shop-backups' },
  { name: 'AWS_ENDPOINT', value: 'https://user:LEAK-url@s3.example' },
  { name: 'PATRONI_CONFIGURATION', value: 'etcd:\n  x: LEAK-yaml\n' },
  { name: 'SPILO_CONFIGURATION', value: '{"restapi":{"authentication":{"password":"LEAK-rest"}},"ttl":31}' },
  { name: 'OTHER', valueFrom: { secretKeyRef: { name: 'keys', key: 'odd' } } },
]
const PARAMETERS = {
  work_mem: '9MB',
  password_encryption: 'scram-sha-256',
  'pg_stat_statements.max': '5000',
  'app.stripe': 'LEAK-extension',
  archive_command: 'curl -u me:LEAK-command %p',
  primary_conninfo: "host=x password='LEAK two words'",
}
const SIDECAR = {
  name: 'side',
  command: ['run', '-p', 'LEAK-argv'],
  args: ['LEAK-argument'],
  livenessProbe: { httpGet: { httpHeaders: [{ name: 'X', value: 'LEAK-header' }] } },
}
const SPEC = {
  env: ENV,
  envFrom: [{ configMapRef: { name: 'variables' } }, { secretRef: { name: 'absent' } }],
  imagePullSecrets: [{ name: 'registry' }],
  tls: { secretName: 'own-tls' },
  sidecars: [SIDECAR],
  podAnnotations: { 'ad.example.com/checks': '[{"pw":"LEAK-annotation"}]' },
  postgresql: { parameters: PARAMETERS },
  patroni: {
    pg_hba: ['host all all all ldap ldapbindpasswd="LEAK ldap"', 'host all all all radius radiussecrets=LEAK'],
  },
  clone: { s3_secret_access_key: 'LEAK-clone', s3_access_key_id: 'LEAK-id' },
  additionalVolumes: [{ volumeSource: { csi: { volumeAttributes: { anything: 'LEAK-volume' } } } }],
}
const CLUSTER = named(
  'shop',
  { spec: SPEC, status: { reason: 'waits: the container said LEAK-superuser' } },
  { annotations: { 'kubectl.kubernetes.io/last-applied-configuration': JSON.stringify({ spec: SPEC, x: 'LEAK' }) } },
)
const RUNNING = { state: { running: {} } }
const OBJECTS: Readonly<Record<string, readonly JsonObject[]>> = {
  'pods --selector=cluster-name=shop': [
    named('shop-0', {
      spec: { containers: [{ name: 'postgres', env: ENV }, SIDECAR] },
      status: { containerStatuses: [{ name: 'postgres', ...RUNNING, lastState: { terminated: { message: ODD } } }] },
    }),
  ],
  'pods --namespace=ops': [
    named('operator-1', {
      spec: { containers: [{ command: ['matriarch', 'operator'], env: [{ name: 'CONFIG_MAP_NAME', value: 'ours' }] }] },
      status: { containerStatuses: [{ name: 'operator', ...RUNNING }] },
    }),
    named('stranger', {}),
  ],
  'configmaps ours': [
    named('ours', {
      data: {
        docker_image: 'matriarch:5',
        logical_backup_s3_secret_access_key: 'LEAK-setting',
        sidecars: '- name: x\n  env: [{name: A, value: LEAK-sidecar}]',
        custom_pod_annotations: 'a:LEAK-custom',
      },
    }),
  ],
  'configmaps --selector=cluster-name=shop': [
    named('shop-config', {}, { annotations: { config: JSON.stringify({ postgresql: { parameters: PARAMETERS } }) } }),
    named('labelled', { data: { file: 'LEAK' } }),
  ],
  'configmaps variables': [named('variables', { data: { SOMETHING: 'LEAK-configmap' } })],
  'secrets --selector=cluster-name=shop': [
    secret('postgres.shop', { username: 'postgres', password: 'LEAK-superuser' }),
  ],
  'secrets keys absent registry own-tls': [
    secret('keys', {
      odd: ODD,
      short: 'LEAK2',
      word: 'PASSWORD',
      url: 'amqp://u:LEAK-in-url@h',
      SPILO_CONFIGURATION: 'password: LEAK-in-yaml\n',
      file: '[default]\nid = LEAK-in-file\n',
    }),
    secret('registry', { '.dockerconfigjson': '{"auths":{"r.example":{"auth":"LEAK-docker"}}}' }),
    secret('own-tls', { 'tls.key': PEM }),
  ],
  events: [
    named('e1', { involvedObject: { name: 'shop-0' }, message: 'Back-off, said LEAK-innocent' }),
    named('e2', { involvedObject: { name: 'billing-0' }, message: 'about billing' }),
  ],
}
const LOG = [
  'no action. I am (shop-0), the leader with the lock',
  'FATAL: password authentication failed for user "postgres"',
  'LEAK-superuser',
  'LEAKaws',
  'LEAK-innocent',
  'LEAK-rest',
  'LEAK-configmap',
  'LEAK-argument',
  'LEAK-docker',
  'LEAK2',
  'LEAK-in-url',
  'LEAK-in-yaml',
  'LEAK-in-file',
  'LEAKline2BBBB',
  'LEAK-extension',
  'LEAK-clone',
  'LEAK-setting',
  'LEAK-annotation',
  ODD,
  JSON.stringify(ODD),
  encodeURIComponent(ODD),
  ODD.replaceAll("'", "''"),
  btoa('LEAK-superuser'),
  // The following secrets are in no Kubernetes object, so the redaction must recognize them by the text around them.
  "STATEMENT: ALTER ROLE a PASSWORD\n\t'LEAK'",
  "EXECUTE 'ALTER ROLE a PASSWORD ''LEAK'''",
  'ALTER ROLE a PASSWORD $x$LEAK$x$',
  "ALTER SYSTEM SET app.jwt_secret TO 'LEAK'",
  'postgres://u:LEAK@h/d https://LEAK@h postgres://u:a@LEAK@h',
  'PGPASSWORD=LEAK psql',
  '{"apiKey": "LEAK"}',
  'tool --repo1-s3-key-secret LEAK',
  'Authorization: Basic LEAK',
  'GET /a?X-Amz-Signature=LEAK',
  'SCRAM-SHA-256$4096:LEAK$a:b eyJhbGciOiJIUzI1.LEAK.c',
  PEM.replaceAll('line', 'other'),
  'the last line',
].join('\n')
const OPERATOR_LOG = 'INFO: This operator works\nINFO: a/shop: restarts shop-0\nINFO: b/billing: restarts billing-0\n'

let count = 0

async function bundle(forbidden = /^$/, file = join(folder, `${count++}.tar.gz`)) {
  const said: string[] = []
  const capture = (args: readonly string[]) => {
    const line = args.slice(1).join(' ')
    if (forbidden.test(args.join(' '))) return Promise.resolve({ out: '', complaint: 'Forbidden' })
    if (args[0] === 'exec') return Promise.resolve({ out: `DEGRADED ${ODD}`, complaint: 'exit code 1' })
    if (args[0] === 'logs') return Promise.resolve({ out: args[1] === 'shop-0' ? LOG : OPERATOR_LOG, complaint: null })
    const items = Object.entries(OBJECTS).find(([start]) => line.startsWith(`${start} `))?.[1] ?? []
    // For one name, kubectl prints the object and not a list.
    const out = items.length === 1 && textAt(items[0], 'metadata', 'name') === args[2] ? items[0] : { items }
    return Promise.resolve({ out: items.length === 0 ? '' : JSON.stringify(out), complaint: null })
  }
  const kubectl = { get: () => Promise.resolve(CLUSTER as never), capture }
  await report(
    { kubectl, name: 'shop', nowMs: 0, say: (line) => said.push(line) },
    { file, tail: 9, operatorNamespace: 'ops' },
  )
  const tar = (flags: string): string => execFileSync('tar', [flags, file], { encoding: 'utf8' })
  return { file, said: said.join('\n'), paths: tar('-tzf').trim().split('\n'), text: tar('-xzOf') }
}

test('the support bundle contains no secret value from a Secret, an environment variable, a manifest, the configuration or a log', async () => {
  const { text, said } = await bundle()
  const leaks = `${text}\n${said}`.split('\n').filter((line) => line.includes('LEAK') || line.includes(btoa('LEA')))
  assert.deepEqual(leaks, [])
})

test('the bundle keeps what support needs, and nothing of other clusters', async () => {
  const { text, paths, file, said } = await bundle()
  const objects = ['postgresql', 'pods', 'configmaps', 'events', 'secrets', 'operator'].map(
    (one) => `objects/${one}.json`,
  )
  const logs = ['shop-0/postgres', 'shop-0/postgres.previous', 'operator-1/operator'].map((one) => `logs/${one}.log`)
  const diagnoses = ['status', 'doctor', 'why', 'history'].map((one) => `matriarchctl/${one}.txt`)
  const wanted = ['README.txt', ...objects, ...logs, ...diagnoses].map((path) => `shop-report/${path}`)
  assert.deepEqual(paths.toSorted(), wanted.toSorted())
  for (const kept of [
    '"work_mem": "9MB"',
    'scram-sha-256',
    '"5000"',
    'shop-backups',
    's3.example',
    '\\"ttl\\":31',
    'matriarch:5',
    '"INNOCENT"',
    '"secretName": "own-tls"',
    '"tls.key"',
    'Back-off',
    'DEGRADED',
    'the leader with the lock',
    'password authentication failed for user "postgres"',
    'the last line',
    'operator works',
    'a/shop: restarts',
  ])
    assert.ok(text.includes(kept), kept)
  assert.doesNotMatch(text + said, /billing|stranger|Not included/)
  assert.equal(statSync(file).mode & 0o777, 0o600)
  await assert.rejects(bundle(/^$/, file), /EEXIST/)
})

test('the report names what cannot be read, and includes no log if it cannot read the Secrets', async () => {
  const some = await bundle(/^exec|^get events/)
  assert.match(some.said, /Not included: events: Forbidden\nNot included: matriarchctl status: Forbidden/)
  assert.match(some.text, /Not included: events.*the leader with the lock/s)
  for (const forbidden of [/^get secrets --selector/, /^get secrets keys/, /^get configmaps variables/]) {
    const { paths, said } = await bundle(forbidden)
    assert.doesNotMatch(paths.join(), /logs\/|matriarchctl\//)
    assert.match(said, /logs and diagnoses are left out/)
  }
})

test('no part of a large Secret or of a very long line leaks', () => {
  const known = new KnownValues()
  const [large, lines] = [
    Array.from({ length: 50_000 }, (_, i) => `LEAK${i}`).join(''),
    Array.from({ length: 300 }, (_, i) => `LEAK-line-${i}`),
  ]
  known.addSecret(large)
  known.addSecret(lines.join('\n'))
  const text = [large, lines.join('\n'), `${'a '.repeat(4090)}https://u:LEAKLEAK@h`, `password${' '.repeat(2 ** 20)}x`]
  assert.doesNotMatch(known.scrub(text.join('\n')), /LEAK/)
})

test("the operator's and the agents' own annotations cause no parameter name or time to be masked in the logs", () => {
  const annotations = {
    holder: 'uid 2026-01-02T03:04:05.678000+00:00',
    'matriarch/managed-configuration': '[["postgresql","parameters","max_connections"]]',
  }
  const redaction = new KubernetesRedaction()
  redaction.collectSecrets(named('shop-config', {}, { annotations }))
  const line = '2026-01-02T03:04:05.678000+00:00 max_connections has changed'
  assert.equal(redaction.text(line), line)
})

test("the host, port and database in a user's Secret stay readable in the logs, and its URI does not", () => {
  const redaction = new KubernetesRedaction()
  const place = { host: 'shop.a.svc', port: '5432', database: 'orders' }
  redaction.collectSecrets(secret('app', { ...place, uri: 'postgresql://app:LEAK@shop.a.svc:5432/orders' }))
  assert.equal(redaction.text('shop.a.svc:5432 has orders'), 'shop.a.svc:5432 has orders')
  assert.doesNotMatch(redaction.text('postgresql://app:LEAK@shop.a.svc:5432/orders'), /LEAK/)
})
