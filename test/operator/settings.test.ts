import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { postgresExporter } from '../../scripts/provision/containers.ts'
import { controllersBinary } from '../harness/kubernetes.ts'
import { Clients } from '../harness/operator/clients.ts'
import { ManagedCluster, SETTLE_MS } from '../harness/operator/managed-cluster.ts'
import { kubectl, type OperatorLab, startOperatorLab } from '../harness/operator/operator-lab.ts'
import { whyNoPods } from '../harness/pods/permission.ts'
import { sleep, until } from '../harness/wait.ts'

const skip =
  controllersBinary() === null
    ? 'there is no control plane: node scripts/kubernetes.mjs installs it or says why'
    : await whyNoPods()

const SETTINGS = {
  enable_secrets_deletion: 'true',
  enable_owner_references: 'true',
  enable_lazy_spilo_upgrade: 'true',
  enable_cross_namespace_secret: 'true',
  enable_network_policy: 'true',
  persistent_volume_claim_retention_policy: 'when_scaled:delete',
  infrastructure_roles_secrets: 'secretname:robot,userkey:user,passwordkey:password,defaultrolevalue:watchers',
  additional_owner_roles: 'cron_admin',
  inherited_annotations: 'owner',
  downscaler_annotations: 'downscaler/*',
  additional_pod_capabilities: 'SYS_NICE',
  node_readiness_label: 'status:ready',
  irsa_role_arn: 'arn:aws:iam::0:role/backups',
  logical_backup_docker_image: 'registry.example/dumper',
  logical_backup_s3_secret_access_key: 'key',
  postgres_exporter_image: 'exporter',
}

let place: OperatorLab
let shop: ManagedCluster
const run = (line: string): Promise<string> => kubectl(place.lab.api, line.split(' '))
const field = (object: string, path: string): Promise<string> => run(`get ${object} -o=jsonpath={${path}}`)
const uids = async (): Promise<readonly string[]> => (await shop.pods()).map(({ metadata }) => metadata.uid)
const eventually = (what: string, holds: () => Promise<boolean>): Promise<unknown> =>
  until(what, SETTLE_MS, () => sleep(500).then(holds))

before(async () => {
  if (skip) return
  const exporter = postgresExporter()
  place = await startOperatorLab(SETTINGS, (image, name) =>
    name === 'exporter' ? { ...image, entry: [exporter] } : image,
  )
  shop = new ManagedCluster(place.lab, 'shop')
  await run('create namespace billing')
  await run('create secret generic robot -n postgres-operator --from-literal=user=robot --from-literal=password=shared')
  const spec = {
    numberOfInstances: 2,
    postgresql: { version: place.major, parameters: { shared_buffers: '16MB' } },
    volume: { size: '1Gi' },
    patroni: { loop_wait: 2, pg_hba: ['hostssl all all all md5', 'hostssl replication standby all md5'] },
    users: { app: [], 'billing.app': [] },
    databases: { shop: 'app' },
    enableLogicalBackup: true,
    logicalBackupSchedule: '0 0 29 2 *',
    monitoring: { logToStdout: true, exporter: true },
  }
  const metadata = { name: 'shop', annotations: { owner: 'x', 'downscaler/uptime': 'y' } }
  await place.lab.apply(JSON.stringify({ apiVersion: 'acid.zalan.do/v1', kind: 'postgresql', metadata, spec }))
})
after(() => place?.close())

function scenario(title: string, work: () => Promise<void>): void {
  test(title, { skip, timeout: 2 * SETTLE_MS }, async () => {
    try {
      await shop.settled()
      await work()
    } catch (error) {
      const objects = await run('get pg,pods -o=wide').catch(String)
      throw new Error(`${String(error)}\n${objects}\n${place.lab.logTails(25)}`, { cause: error })
    }
  })
}

scenario(
  "the operator creates the configured infrastructure role, the membership in additional_owner_roles, and a user's Secret in another namespace",
  async () => {
    const robot = new Clients(place, shop, { service: 'shop', user: 'robot', database: 'shop' })
    assert.equal(await shop.credential('robot', 'password'), 'shared')
    assert.equal(
      await robot.ask("SELECT pg_has_role('watchers', 'member'), pg_has_role('app', 'cron_admin', 'member')"),
      't|t',
    )
    assert.match(await run('get secrets -n billing -o=name'), /billing.app.shop.credentials/)
  },
)

scenario(
  "the cluster's objects get owner references and the inherited annotations, and its pods require nodes with node_readiness_label",
  async () => {
    const kinds = ['sts/shop', 'svc/shop', 'pdb/postgres-shop-pdb', 'cronjob/logical-backup-shop', 'netpol/shop']
    for (const object of kinds) {
      assert.equal(await field(object, '.metadata.ownerReferences[0].name'), 'shop', object)
      assert.equal(await field(object, '.metadata.annotations.owner'), 'x', object)
    }
    assert.equal(await field('secret/shop.agents', '.metadata.annotations.owner'), 'x')
    assert.equal(await field('secrets', '.items[*].metadata.ownerReferences'), '')
    assert.equal(await field('sts/shop', '.metadata.annotations.downscaler/uptime'), 'y')
    assert.match(await field('sa/shop-postgres-pod', '.metadata.annotations'), /role\/backups/)
    assert.match(await field('pod/shop-0', '.spec.affinity.nodeAffinity'), /required.*"status".*"ready"/)
  },
)

scenario("with logToStdout, PostgreSQL's errors appear in the container's log", async () => {
  await shop.ask('shop-0', 'SELECT nothing_of_this_name')
  await eventually('the error is logged', async () =>
    place.lab.logTails(500).includes('"nothing_of_this_name" does not exist'),
  )
})

scenario('postgres_exporter serves the metrics of the databases', async () => {
  const [address] = await shop.addresses('shop')
  await eventually('it has them', async () =>
    /^pg_stat_database_xact_commit.*datname="shop"/m.test(await (await fetch(`http://${address}:9187/metrics`)).text()),
  )
})

scenario(
  'the "check" command of the operator accepts the JSON output of kubectl, and finds nothing that blocks the adoption of the cluster',
  async () => {
    const file = join(place.lab.folder, 'settings.json')
    writeFileSync(file, await run('get configmap/postgres-operator -n postgres-operator -o=json'))
    const input = await run('get postgresql,statefulset,service -A -o=json')
    const check = spawnSync(process.execPath, ['dist/operator.cjs', 'check', file], { input, encoding: 'utf8' })
    assert.match(check.stdout + check.stderr, /Cluster default\/shop\n {2}no findings\n\nNothing blocks/)
    assert.equal(check.status, 0)
  },
)

scenario(
  'with enable_lazy_spilo_upgrade, a new image replaces no pod, until that pod is annotated as requiring a rolling update',
  async () => {
    const old = await uids()
    await shop.change({ dockerImage: 'registry.example/matriarch:next' })
    const leader = await shop.settled()
    assert.deepEqual(await uids(), old)
    const replica = leader === 'shop-0' ? 'shop-1' : 'shop-0'
    await run(`annotate pod ${replica} zalando-postgres-operator-rolling-update-required=true`)
    await eventually('it has the image', async () =>
      (await field(`pod/${replica}`, '.spec.containers[0].image')).endsWith(':next'),
    )
  },
)

scenario(
  "with when_scaled:delete, scaling down deletes the removed member's volume claim, but scaling to 0 keeps the last claim",
  async () => {
    await run('scale postgresql/shop --replicas=1')
    await eventually(
      'one claim is left',
      async () => (await field('pvc', '.items[*].metadata.name')) === 'pgdata-shop-0',
    )
    const claim = await field('pvc', '.items[*].metadata.uid')
    await run('scale postgresql/shop --replicas=0')
    await eventually('no pod is left', async () => (await uids()).length === 0)
    await run('scale postgresql/shop --replicas=1')
    await shop.settled()
    assert.equal(await field('pvc', '.items[*].metadata.ownerReferences'), '')
    assert.equal(await field('pvc', '.items[*].metadata.uid'), claim)
  },
)

scenario('the status quotes why PostgreSQL does not start', async () => {
  const postgresql = { version: place.major, parameters: { shared_preload_libraries: 'bg_mon,nosuch' } }
  const spec = { numberOfInstances: 1, postgresql, volume: { size: '1Gi' }, patroni: { loop_wait: 2 } }
  const manifest = { apiVersion: 'acid.zalan.do/v1', kind: 'postgresql', metadata: { name: 'broken' }, spec }
  await place.lab.apply(JSON.stringify(manifest))
  await eventually('the status has the error', async () =>
    /could not access file "nosuch"/.test((await new ManagedCluster(place.lab, 'broken').read()).status?.reason ?? ''),
  )
  await run('delete postgresql/broken')
})

scenario(
  'deleting the cluster also deletes its CronJob, its NetworkPolicy and its Secrets, including the Secret in another namespace',
  async () => {
    await run('delete postgresql/shop')
    assert.equal((await run('get cronjob,netpol,secret -o=name')) + (await run('get secret -n billing -o=name')), '')
  },
)
