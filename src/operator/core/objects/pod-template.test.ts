import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { listAt, mapAt, textAt, valueAt } from '../../../../test/support/json-paths.ts'
import { type JsonObject, parseJson } from '../../../cluster/text/json.ts'
import { parseManifest } from '../manifest/parse-manifest.ts'
import { applyOperatorPolicy } from '../manifest/policy.ts'
import { parseSettings } from '../settings.ts'
import { IMAGE_REVISIONS, revisionsWithOnlyOldImages, withoutImages } from '../steps/lazy-image.ts'
import { access } from './access.ts'
import { withInheritance } from './metadata.ts'
import { podMonitor } from './monitoring.ts'
import { networkPolicy } from './network-policy.ts'
import { spiloConfiguration } from './pod-environment.ts'
import { poolerObjects } from './pooler.ts'
import { services } from './services.ts'
import { type StatefulSetFacts, statefulSet } from './stateful-set.ts'

function made(
  spec: JsonObject,
  given: JsonObject = {},
  facts: Partial<StatefulSetFacts> = {},
  metadata: JsonObject = {},
) {
  const { settings, problems, unknown } = parseSettings(given)
  assert.deepEqual([problems, unknown], [[], []])
  const least = { numberOfInstances: 2, postgresql: { version: '17' }, volume: { size: '1Gi' } }
  const read = parseManifest(
    { metadata: { name: 'shop', namespace: 'a', ...metadata }, spec: { ...least, ...spec } },
    settings,
  )
  const outcome = read.kind === 'manifest' ? applyOperatorPolicy(read.manifest, settings) : read
  assert.ok(outcome.kind === 'manifest', JSON.stringify(outcome))
  const { manifest } = outcome
  const set = statefulSet(manifest, settings, { replicas: 2, firstConfiguration: '{}', ...facts })
  const template = mapAt(set, 'spec', 'template')
  const pod = mapAt(template, 'spec')
  return { manifest, settings, set, template, pod, containers: listAt(pod, 'containers') }
}

test("the pod templates that the operator's first release has written stay unchanged, so an upgrade of the operator replaces no pod", () => {
  const stored = mapAt(parseJson(readFileSync('test/operator/first-release-pods.json', 'utf8')))
  const [object, before] = [mapAt(stored, 'object'), mapAt(stored, 'members')]
  const { manifest, settings, template } = made(
    mapAt(object, 'spec'),
    mapAt(stored, 'settings'),
    { before },
    mapAt(object, 'metadata'),
  )
  assert.deepEqual(template, before)
  const deployment: JsonObject = { spec: { template: mapAt(stored, 'pooler') } }
  const [pooler] = poolerObjects(manifest, settings, 'primary', deployment)
  assert.deepEqual(valueAt(pooler, 'spec', 'template'), stored['pooler'])
})

test('a new pooler runs under tini, also after the next reconcile', () => {
  const { manifest, settings } = made({ connectionPooler: {} })
  const [first] = poolerObjects(manifest, settings, 'primary')
  const [container] = listAt(first, 'spec', 'template', 'spec', 'containers')
  assert.equal(listAt(container, 'command')[0], '/usr/bin/tini')
  assert.deepEqual(poolerObjects(manifest, settings, 'primary', first)[0], first)
})

test('a new cluster keeps its template from one reconcile to the next', () => {
  const spec = { sidecars: [{ name: 's', image: 'x' }] }
  const { template } = made(spec)
  assert.deepEqual(made(spec, {}, { before: template }).template, template)
})

test("a default memory limit below the manifest's request is raised to that request, and a limit of 0 means no limit", () => {
  const resources = (given: JsonObject): unknown =>
    valueAt(
      made({ resources: given }, { default_memory_limit: '500Mi', min_memory_limit: '250Mi' }).containers[0],
      'resources',
      'limits',
    )
  assert.deepEqual(resources({ requests: { memory: '2Gi' } }), { memory: '2Gi' })
  assert.deepEqual(resources({ requests: { memory: '2Gi' }, limits: { memory: '0' } }), {})
})

test('sidecars keep their mounts and meet the restricted Pod Security Standard; a sidecar of the manifest replaces a global one of its name', () => {
  const volumeMounts = [{ name: 'dshm', mountPath: '/x' }]
  const given = { sidecars: '[{"name": "s", "image": "global"}, {"name": "g", "image": "global"}]' }
  const root = { name: 'i', image: 'x', securityContext: { runAsUser: 0 } }
  const { containers, pod } = made(
    { sidecars: [{ name: 's', image: 'own', volumeMounts }], initContainers: [root] },
    given,
  )
  assert.deepEqual(
    containers.slice(1).map((one) => textAt(one, 'image')),
    ['own', 'global'],
  )
  assert.deepEqual(listAt(containers[1], 'volumeMounts').slice(1), volumeMounts)
  assert.equal(valueAt(containers[1], 'securityContext', 'allowPrivilegeEscalation'), false)
  assert.equal(valueAt(listAt(pod, 'initContainers')[0], 'securityContext', 'runAsNonRoot'), false)
})

test('fields that the settings forbid are left out and listed as ignored', () => {
  const spec = { sidecars: [{ name: 's', image: 'x' }], users: { admin: ['superuser'] } }
  const { containers, manifest } = made(spec, { enable_sidecars: false, protected_role_names: ['admin'] })
  assert.deepEqual([containers.length, manifest.spec.users.size], [1, 0])
  assert.match(manifest.ignored.join(), /^spec.sidecars .*,spec.users.admin /)
})

test('Kubernetes may delete claims as the retention policy says, but never those of a cluster that is stopped or protected from deletion', () => {
  const policy = (spec: JsonObject, replicas = 2, more: JsonObject = {}): string => {
    const given = { ...more, persistent_volume_claim_retention_policy: 'when_deleted:delete,when_scaled:delete' }
    return Object.values(mapAt(made(spec, given, { replicas }).set, 'spec', 'persistentVolumeClaimRetentionPolicy'))
      .map((value) => textAt(value))
      .join()
  }
  assert.deepEqual(
    [policy({}), policy({ deletionProtection: true }), policy({ numberOfInstances: 0 }), policy({}, 0)],
    ['Delete,Delete', 'Retain,Delete', 'Delete,Retain', 'Delete,Retain'],
  )
  assert.equal(policy({}, 2, { enable_owner_references: true }), 'Retain,Delete', 'the StatefulSet goes with the CRD')
})

test('node_readiness_label_merge makes the readiness label an alternative to the node affinity, or a further condition', () => {
  const REQUIRED = 'requiredDuringSchedulingIgnoredDuringExecution'
  const nodeAffinity = { [REQUIRED]: { nodeSelectorTerms: [{ matchExpressions: [{ key: 'own' }] }] } }
  const keys = (merge: string): unknown => {
    const { pod } = made({ nodeAffinity }, { node_readiness_label: 'status:ready', node_readiness_label_merge: merge })
    return listAt(pod, 'affinity', 'nodeAffinity', REQUIRED, 'nodeSelectorTerms').map((term) =>
      listAt(term, 'matchExpressions').map((one) => textAt(one, 'key')),
    )
  }
  assert.deepEqual([keys('OR'), keys('AND')], [[['own'], ['status']], [['own', 'status']]])
  const { pod } = made({}, { pod_antiaffinity_preferred_during_scheduling: false })
  assert.deepEqual(Object.keys(mapAt(pod, 'affinity', 'podAntiAffinity')), [REQUIRED])
})

test('the StatefulSet inherits the annotations that the settings name, and a load balancer gets its DNS annotation and its role label', () => {
  const given = { inherited_annotations: 'owner', downscaler_annotations: 'downscaler/*', db_hosted_zone: 'db.example' }
  const wanted = { owner: 'x', 'downscaler/uptime': 'y' }
  const { manifest, settings, set } = made(
    { enableReplicaLoadBalancer: true },
    given,
    {},
    { annotations: { ...wanted, other: 'z' } },
  )
  assert.deepEqual(valueAt(withInheritance(set, manifest, settings), 'metadata', 'annotations'), wanted)
  const metadata = mapAt(withInheritance(services(manifest, settings)[1] ?? {}, manifest, settings), 'metadata')
  assert.deepEqual(metadata['annotations'], {
    owner: 'x',
    'external-dns.alpha.kubernetes.io/hostname': 'shop-repl.a.db.example',
  })
  assert.equal(textAt(metadata, 'labels', 'spilo-role'), 'replica')
})

test('the settings for a cloud identity annotate the service account, and those for an extra Secret and capabilities reach the container', () => {
  const { manifest, settings, containers } = made(
    {},
    {
      irsa_role_arn: 'arn:role',
      pod_service_account_definition: '{"metadata": {"annotations": {"iam.gke.io/gcp-service-account": "a@b"}}}',
      additional_secret_mount: 'keys',
      additional_pod_capabilities: ['SYS_NICE'],
    },
  )
  assert.deepEqual(valueAt(access(manifest, settings, 2)[0], 'metadata', 'annotations'), {
    'iam.gke.io/gcp-service-account': 'a@b',
    'eks.amazonaws.com/role-arn': 'arn:role',
  })
  assert.ok(listAt(containers[0], 'volumeMounts').some((one) => textAt(one, 'mountPath') === '/meta/credentials'))
  assert.deepEqual(valueAt(containers[0], 'securityContext', 'capabilities', 'add'), ['SYS_NICE'])
})

test("the exporter gets neither the superuser's password nor the data volume, and the PodMonitor names ports that exist", () => {
  const { manifest, settings, containers } = made(
    { monitoring: { exporter: true, podMonitor: true } },
    { postgres_exporter_image: 'e' },
  )
  assert.doesNotMatch(JSON.stringify(containers[1]), /pgdata|"postgres\.shop/)
  const ports = containers.flatMap((one) => listAt(one, 'ports')).map((one) => textAt(one, 'name'))
  const scraped = listAt(podMonitor(manifest, settings), 'spec', 'podMetricsEndpoints').map((one) =>
    textAt(one, 'port'),
  )
  assert.deepEqual(
    scraped,
    ports.filter((name) => name !== 'postgresql'),
  )
})

test("the NetworkPolicy opens PostgreSQL's port to all clients, and the REST API only to the cluster's own pods and to the operator's and the listed namespaces", () => {
  const { manifest, settings } = made(
    {},
    { enable_network_policy: true, operator_namespace: 'ops', network_policy_namespaces: 'metrics' },
  )
  const [open, closed] = listAt(networkPolicy(manifest, settings), 'spec', 'ingress')
  assert.deepEqual(open, { ports: [{ port: 5432, protocol: 'TCP' }] })
  assert.match(JSON.stringify(closed), /"port":8008.*"shop-pooler".*\["ops","metrics"\]/)
})

test('pg_hba rules without a local line still let the agent log in', () => {
  const { manifest, settings } = made({ patroni: { pg_hba: ['hostssl all all all md5'] } })
  assert.equal(listAt(spiloConfiguration(manifest, settings), 'postgresql', 'pg_hba')[0], 'local all postgres trust')
})

test('with a lazy image update, old pods are not replaced if the new template differs from theirs only in its images', () => {
  const digest = (spec: JsonObject): string => JSON.stringify(withoutImages(made(spec).template))
  const annotations = { [IMAGE_REVISIONS]: JSON.stringify({ digest: digest({}), revisions: ['first'] }) }
  const set = { metadata: { annotations }, status: { replicas: 3, updateRevision: 'second' } }
  const pods = ['older', 'first', 'second'].map((hash) => ({
    metadata: { labels: { 'controller-revision-hash': hash } },
  }))
  assert.deepEqual(revisionsWithOnlyOldImages(set, digest({ dockerImage: 'new' }), pods), ['first', 'second'])
  assert.deepEqual(revisionsWithOnlyOldImages(set, digest({ dockerImage: 'new', schedulerName: 'x' }), pods), [])
})

test('with platform_assigns_user, members and poolers have no user or group ID but those that the manifest gives', () => {
  const idsOf = (pod: JsonObject): readonly string[] =>
    Object.keys(mapAt(pod, 'securityContext')).filter((key) => /(User|Group)$/.test(key))
  const given = { platform_assigns_user: true }
  const { manifest, settings, pod } = made({ connectionPooler: {} }, given)
  const pooler = mapAt(poolerObjects(manifest, settings, 'primary')[0], 'spec', 'template', 'spec')
  assert.deepEqual([idsOf(pod), idsOf(pooler), valueAt(pod, 'securityContext', 'runAsNonRoot')], [[], [], true])
  assert.deepEqual(idsOf(made({ spiloFSGroup: 7, platformAssignsUser: true }).pod), ['fsGroup'])
  assert.deepEqual(made({ platformAssignsUser: false }, given).template, made({}).template)
})

test('a pooler parameter that is unknown, reserved or malformed is listed as ignored, and changes no pod', () => {
  const poolerWith = (parameters: JsonObject) => {
    const { manifest, settings } = made({ connectionPooler: { parameters } })
    return { ignored: manifest.ignored, objects: poolerObjects(manifest, settings, 'primary') }
  }
  const good = poolerWith({ max_client_conn: 500 })
  assert.match(JSON.stringify(good.objects), /POOLER_PARAMETERS.*max_client_conn/)
  const bad = { pool_sise: 5, server_login_retry: 15, auth_type: 'any', server_reset_query: 'x\nauth_type = any' }
  const { ignored, objects } = poolerWith({ max_client_conn: 500, ...bad })
  assert.deepEqual(objects, good.objects)
  assert.match(
    ignored.join(),
    /pool_sise \(unknown.*retry \(the router owns.*auth_type \(the operator.*expected one line/s,
  )
})
