// Tests the objects that the operator creates from manifests and settings. No PostgreSQL runs: clusters are stopped, or their pods idle.
import assert from 'node:assert/strict'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { startOperatorLab } from '../harness/operator/operator-lab.ts'
import type { Image } from '../harness/pods/container.ts'
import { becomes, behaviour, create, eventually, field, reconfigure, run, shows, useOperator } from './installation.ts'

/** The grace period is short, because the idle pods of these tests ignore SIGTERM. */
const NO_GRACE = { pod_terminate_grace_period: '1s' }
const idle = (image: Image): Image => ({ ...image, entry: ['sleep', 'infinity'] })
const configure = (settings: Readonly<Record<string, string>>): Promise<void> =>
  reconfigure({ ...NO_GRACE, ...settings })

useOperator({ start: () => startOperatorLab(NO_GRACE, idle), hasScheduler: true })

const STOPPED = { numberOfInstances: 0 }
const ALL_KINDS = 'sts,deploy,pods,svc,pdb,secret,pvc,role,rolebinding,sa'
const partsOf = (name: string, kinds = ALL_KINDS): Promise<string> =>
  run(`get ${kinds} -l=cluster-name=${name} -o=name`)

/** Returns when the operator has handled this change. */
async function reconciled(cluster: ManagedCluster, spec: object): Promise<void> {
  await cluster.change(spec)
  await shows(`pg/${cluster.name}`, '.status.observedGeneration', String((await cluster.read()).metadata.generation))
}

behaviour('load balancers are switched on and off, and the Services keep their addresses', async () => {
  const cluster = await create('balanced', STOPPED)
  const both = 'svc/balanced svc/balanced-repl'
  await shows(both, '.items[*].spec.type', 'ClusterIP ClusterIP')
  const addresses = await field(both, '.items[*].spec.clusterIP')
  const allowedSourceRanges = ['192.0.2.0/24']
  await reconciled(cluster, { enableMasterLoadBalancer: true, enableReplicaLoadBalancer: true, allowedSourceRanges })
  assert.equal(await field(both, '.items[*].spec.type'), 'LoadBalancer LoadBalancer')
  assert.equal(await field(both, '.items[*].spec.loadBalancerSourceRanges[*]'), '192.0.2.0/24 192.0.2.0/24')
  await reconciled(cluster, { enableMasterLoadBalancer: false, enableReplicaLoadBalancer: false })
  assert.equal(await field(both, '.items[*].spec.type'), 'ClusterIP ClusterIP')
  assert.equal(await field(both, '.items[*].spec.clusterIP'), addresses)
})

behaviour(
  "Services and the StatefulSet get the annotations that the operator's settings and the manifest define, and lose those that are removed there",
  async () => {
    await configure({
      custom_service_annotations: 'site:north',
      inherited_annotations: 'owner',
      downscaler_annotations: 'released,downscaler/*',
    })
    const annotations = { owner: 'shop', released: 'monday', 'downscaler/uptime': 'days', other: 'x' }
    const spec = { ...STOPPED, serviceAnnotations: { tier: 'gold' }, replicaServiceAnnotations: { tier: 'tin' } }
    const cluster = await create('noted', spec, { annotations })
    const services = (key: string): Promise<string> =>
      field('svc/noted svc/noted-repl', `.items[*].metadata.annotations.${key}`)
    const ofSet = async (): Promise<readonly string[]> =>
      Object.keys(JSON.parse(await field('sts/noted', '.metadata.annotations'))).filter((key) => key in annotations)
    await shows('pg/noted', '.status.PostgresClusterStatus', 'Running')
    assert.deepEqual([await services('site'), await services('tier')], ['north north', 'gold tin'])
    assert.deepEqual(await ofSet(), ['downscaler/uptime', 'owner', 'released'])
    await run('annotate pg/noted released-')
    await reconciled(cluster, { serviceAnnotations: null })
    assert.equal(await services('tier'), 'tin')
    assert.deepEqual(await ofSet(), ['downscaler/uptime', 'owner'])
  },
)

behaviour(
  'annotations that other controllers add to a StatefulSet, Service or pod are kept, and none of these objects is recreated',
  async () => {
    await configure({ ignored_annotations: 'mesh-state' })
    const cluster = await create('meshed', {})
    const objects = 'sts/meshed svc/meshed pod/meshed-0'
    await shows('pod/meshed-0', '.status.phase', 'Running')
    const before = await field(objects, '.items[*].metadata.uid')
    await run(`annotate ${objects} mesh-state=joined`)
    await reconciled(cluster, { serviceAnnotations: { applied: 'again' } })
    assert.equal(await field(objects, '.items[*].metadata.annotations.mesh-state'), 'joined joined joined')
    assert.equal(await field(objects, '.items[*].metadata.uid'), before)
    await run('delete pg/meshed')
  },
)

behaviour(
  "a pod gets the Linux capabilities and the toleration from the operator's settings, and its CPU and memory are adjusted to the configured minimums and maximums",
  async () => {
    await configure({
      additional_pod_capabilities: 'SYS_NICE,CHOWN',
      toleration: 'key:databases,operator:Exists',
      min_cpu_limit: '500m',
      min_memory_limit: '400Mi',
      max_memory_request: '300Mi',
      set_memory_request_to_limit: 'true',
    })
    await create('bounded', {
      resources: { requests: { cpu: '10m', memory: '50Mi' }, limits: { cpu: '100m', memory: '100Mi' } },
    })
    await shows('pod/bounded-0', '.status.phase', 'Running')
    const container = async (path: string): Promise<unknown> =>
      JSON.parse(await field('pod/bounded-0', `.spec.containers[0].${path}`))
    assert.deepEqual(await container('securityContext.capabilities'), { add: ['SYS_NICE', 'CHOWN'], drop: ['ALL'] })
    assert.deepEqual(await container('resources'), {
      requests: { cpu: '10m', memory: '300Mi' },
      limits: { cpu: '500m', memory: '400Mi' },
    })
    assert.equal(await field('pod/bounded-0', '.spec.tolerations[?(@.key=="databases")].operator'), 'Exists')
    await run('delete pg/bounded')
  },
)

behaviour('the scheduler spreads the members over zones as the manifest demands', async () => {
  await configure({ enable_pod_antiaffinity: 'false' })
  // Without the constraint, the three nodes would get two pods each.
  await run('label node node1 node2 site=north')
  await run('label node node3 site=south')
  const topologySpreadConstraints = [{ maxSkew: 1, topologyKey: 'site', whenUnsatisfiable: 'DoNotSchedule' }]
  await create('spread', { numberOfInstances: 6, topologySpreadConstraints })
  const nodes = (): Promise<string> => field('pods -l=cluster-name=spread', '.items[*].spec.nodeName')
  await becomes('the list of nodes', nodes, /^(node\d ?){6}$/)
  assert.equal((await nodes()).match(/node3/g)?.length, 3)
  await run('delete pg/spread')
})

behaviour('owner references are added and removed, and let Kubernetes delete a cluster but not its data', async () => {
  const owners = (): Promise<string> =>
    field('sts,svc,pdb,secret -l=cluster-name=owned', '.items[*].metadata.ownerReferences[*].name')
  const settings = { enable_finalizers: 'false', enable_owner_references: 'true' }
  await configure(settings)
  await create('owned', {})
  await shows('pod/owned-0', '.status.phase', 'Running')
  await shows('pdb/postgres-owned-pdb', '.metadata.ownerReferences[*].name', 'owned')
  await configure({ enable_finalizers: 'false' })
  await becomes('the list of owners', owners, '')
  await configure(settings)
  const count = (await partsOf('owned', 'sts,svc,pdb')).trim().split('\n').length
  await becomes('the list of owners', owners, Array(count).fill('owned').join(' '))
  const data = await partsOf('owned', 'secret,pvc')
  assert.match(data, /secret\/postgres.*pgdata-owned-0/s)
  await run('delete pg/owned')
  await becomes('what is left', () => partsOf('owned'), data)
})

behaviour(
  'a deletion waits for the annotations that confirm it by name and date, and keeps the Secrets and claims',
  async () => {
    await configure({
      delete_annotation_name_key: 'delete-name',
      delete_annotation_date_key: 'delete-date',
    })
    await create('guarded', {})
    await shows('pod/guarded-0', '.status.phase', 'Running')
    await shows('pg/guarded', '.status.PostgresClusterStatus', 'Creating')
    const [all, data] = [await partsOf('guarded'), await partsOf('guarded', 'secret,pvc')]
    await run('delete pg/guarded --wait=false')
    await shows('pg/guarded', '.status.reason', /annotation delete-name is guarded and the annotation delete-date is/)
    await run('annotate pg/guarded delete-name=guarded delete-date=2020-01-01')
    await shows('pg/guarded', '.status.reason', /as soon as the annotation delete-date is/)
    assert.equal(await partsOf('guarded'), all)
    const date = (await field('pg/guarded', '.metadata.deletionTimestamp')).slice(0, 10)
    await run(`annotate --overwrite pg/guarded delete-date=${date}`)
    await run('wait --for=delete pg/guarded --timeout=200s')
    assert.match(data, /secret\/postgres.*persistentvolumeclaim/s)
    assert.equal(await partsOf('guarded'), data)
  },
)

behaviour(
  "the CronJob of a logical backup takes its schedule from the manifest and its image from the operator's settings, and is deleted when disabled",
  async () => {
    await configure({ logical_backup_docker_image: 'registry.example/dump:1' })
    const cluster = await create('dumped', {
      ...STOPPED,
      enableLogicalBackup: true,
      logicalBackupSchedule: '7 7 * * *',
    })
    const [job, image] = ['cronjob/logical-backup-dumped', '.spec.jobTemplate.spec.template.spec.containers[0].image']
    await shows(job, '.spec.schedule', '7 7 * * *')
    await configure({ logical_backup_docker_image: 'registry.example/dump:2' })
    await shows(job, image, 'registry.example/dump:2')
    await reconciled(cluster, { enableLogicalBackup: false })
    assert.equal(await partsOf('dumped', 'cronjob'), '')
  },
)

const MISSPELT: Readonly<Record<string, object>> = {
  numberOfInstance: { numberOfInstance: 2 },
  storageclass: { volume: { storageclass: 'fast' } },
  matchLables: { volume: { selector: { matchLables: { disk: 'fast' } } } },
  paramters: { postgresql: { paramters: { work_mem: '8MB' } } },
  memroy: { resources: { limits: { memroy: '1Gi' } } },
  loopwait: { patroni: { loopwait: 5 } },
  databse: { patroni: { slots: { cdc: { databse: 'shop', plugin: 'pgoutput' } } } },
  check_timelin: { patroni: { dynamicConfig: { check_timelin: true } } },
  keep_ful: { patroni: { dynamicConfig: { backup: { keep_ful: 3 } } } },
  use_slot: { patroni: { dynamicConfig: { postgresql: { use_slot: false } } } },
  defaultUser: { preparedDatabases: { shop: { schemas: { data: { defaultUser: true } } } } },
  maxConnections: { connectionPooler: { maxConnections: 5 } },
  exportr: { monitoring: { exportr: true } },
  superusr: { users: { app: ['superusr'] } },
  secretKeyref: { env: [{ name: 'A', valueFrom: { secretKeyref: { name: 'a', key: 'a' } } }] },
  mountpath: { sidecars: [{ name: 's', image: 'x', volumeMounts: [{ name: 'pgdata', mountpath: '/d' }] }] },
  comand: { initContainers: [{ name: 'i', image: 'x', comand: ['true'] }] },
  claimname: {
    additionalVolumes: [{ name: 'v', mountPath: '/v', volumeSource: { persistentVolumeClaim: { claimname: 'c' } } }],
  },
  matchExpresions: {
    nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [{ matchExpresions: [] }] } },
  },
  efect: { tolerations: [{ key: 'db', efect: 'NoSchedule' }] },
}

behaviour('a misspelt field at any depth is named in the status, and no pod or claim is replaced', async () => {
  await configure({})
  const cluster = await create('typed', {})
  await shows('pod/typed-0', '.status.phase', 'Running')
  const kept = (): Promise<string> => field('pod/typed-0 pvc/pgdata-typed-0', '.items[*].metadata.uid')
  const before = await kept()
  const { spec } = await cluster.read()
  const unnamed: string[] = []
  for (const [word, change] of Object.entries(MISSPELT)) {
    await reconciled(cluster, change)
    if (!JSON.stringify((await cluster.read()).status).includes(word)) unnamed.push(word)
    await run(`patch pg/typed --type=json -p=${JSON.stringify([{ op: 'replace', path: '/spec', value: spec }])}`)
  }
  assert.deepEqual(unnamed, [])
  await reconciled(cluster, {})
  assert.equal(await kept(), before)
  await run('delete pg/typed')
})

behaviour('a Service, Secret or PodDisruptionBudget of a cluster is created again if it is deleted', async () => {
  await create('pruned', { ...STOPPED, users: { app: [] } })
  await shows('pg/pruned', '.status.PostgresClusterStatus', 'Running')
  const objects = (await partsOf('pruned', 'svc,secret,pdb')).trim().split('\n')
  assert(objects.length >= 10, String(objects))
  for (const object of objects) {
    const uid = await field(object, '.metadata.uid')
    await run(`delete --wait=false ${object}`)
    await eventually(`${object} is back`, async () => (await field(object, '.metadata.uid')) !== uid)
  }
})
