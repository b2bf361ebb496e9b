// Tests changes to the manifest and to the operator's settings on one running cluster of two members.
import assert from 'node:assert/strict'
import { Clients } from '../harness/operator/clients.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import {
  becomes,
  behaviour,
  create,
  field,
  otherThan,
  place,
  reconfigure,
  replaced,
  run,
  shows,
  uids,
  useOperator,
} from './installation.ts'

let shop: ManagedCluster

useOperator({
  prepare: async () => {
    shop = await create('shop', { numberOfInstances: 2, users: { app: [] }, databases: { shop: 'app' } })
    await shop.settled()
  },
})

behaviour('timing, synchronous mode and permanent slots follow the manifest, and no pod is replaced', async () => {
  const [leader, old] = [await shop.settled(), await uids(shop)]
  const slots =
    "SELECT string_agg(slot_name || ':' || slot_type, ' ' ORDER BY slot_name) FROM pg_replication_slots WHERE slot_name !~ '^shop'"
  const patroni = { ttl: 121, retry_timeout: 41, synchronous_mode: true, failsafe_mode: false }
  await shop.change({ patroni: { ...patroni, slots: { first: { type: 'physical' }, second: { type: 'physical' } } } })
  await becomes('the list of slots', () => shop.ask(leader, slots), 'first:physical second:physical')
  await becomes('the standby', () => shop.ask(leader, 'SELECT sync_state FROM pg_stat_replication'), 'sync')
  const inForce: unknown = JSON.parse(await field('configmap/shop-config', '.metadata.annotations.config'))
  assert.deepEqual(inForce, { ...(inForce as object), ...patroni })
  await shop.change({ patroni: { slots: { first: null } } })
  await becomes('the list of slots', () => shop.ask(leader, slots), 'second:physical')
  await shop.change({ patroni: { slots: null } })
  await becomes('the list of slots', () => shop.ask(leader, slots), '')
  await shop.change({ patroni: { synchronous_mode: false } })
  assert.equal(await shop.settled(), leader)
  assert.deepEqual(await uids(shop), old)
})

behaviour(
  'a rolling update waits for a replica that does not get ready, reports this, and is finished after a restart of the operator',
  async () => {
    const [leader, old] = [await shop.settled(), await uids(shop)]
    const replica = otherThan(leader)
    const uid = await field(`pod/${leader}`, '.metadata.uid')
    // None of the operator's checks of a new template can tell that this sidecar never gets ready.
    const readinessProbe = { exec: { command: ['test', '-e', '/late/ready'] }, periodSeconds: 1 }
    const command = ['sh', '-c', 'trap exit TERM; sleep 9999 & wait']
    const volumeSource = { secret: { secretName: 'late', optional: true } }
    await shop.change({
      sidecars: [{ name: 'late', image: 'lab', command, readinessProbe }],
      additionalVolumes: [{ name: 'late', mountPath: '/late', targetContainers: ['late'], volumeSource }],
    })
    await shows(`pod/${replica}`, '.spec.containers[*].name', /late/)
    await shows('pg/shop', '.status.reason', new RegExp(`^waits: (member|pod) ${replica} (does not|is not)`))
    await reconfigure({})
    await shows('pg/shop', '.status.PostgresClusterStatus', 'UpdateFailed')
    await becomes(
      'the events',
      () => run('events --for=postgresql/shop'),
      new RegExp(`Warning +UpdateFailed .*${replica}`),
    )
    assert.equal(await field(`pod/${leader}`, '.metadata.uid'), uid)
    assert.equal(await shop.ask(leader, 'SELECT pg_is_in_recovery()'), 'f')
    await run('create secret generic late --from-literal=ready=yes')
    assert.equal(await replaced(shop, old), replica)
  },
)

behaviour('a new image in the settings waits for the maintenance window', async () => {
  const [old, docker_image] = [await uids(shop), 'registry.example/matriarch:later']
  const day = new Date(Date.now() + 2 * 86_400_000).toUTCString().slice(0, 3)
  await shop.change({ maintenanceWindows: [`${day}:01:00-02:00`] })
  await reconfigure({ docker_image })
  await shows('pg/shop', '.status.reason', /the image \S+:later follows in the next maintenance window/)
  assert.equal(await field('pg/shop', '.status.PostgresClusterStatus'), 'Running')
  assert.deepEqual(await uids(shop), old)
  await shop.change({ maintenanceWindows: null })
  await replaced(shop, old)
})

behaviour(
  'the operator adopts a pooler Deployment that exists already, and then scales, exposes and removes it as the manifest says',
  async () => {
    const labels = { application: 'db-connection-pooler', 'connection-pooler': 'shop-pooler' }
    const matchLabels = { ...labels, 'cluster-name': 'shop' }
    const containers = [{ name: 'handmade', image: 'other', command: ['false'] }]
    const template = { metadata: { labels: matchLabels }, spec: { serviceAccountName: 'missing', containers } }
    const deployment = { metadata: { name: 'shop-pooler', labels }, spec: { selector: { matchLabels }, template } }
    await place.lab.apply(JSON.stringify({ apiVersion: 'apps/v1', kind: 'Deployment', ...deployment }))
    await shop.change({ enableConnectionPooler: true, connectionPooler: { numberOfInstances: 1 } })
    await shows('pg/shop', '.status.observedGeneration', String((await shop.read()).metadata.generation))
    assert.equal(await field('deploy/shop-pooler', '.spec.template.spec.containers[*].name'), 'connection-pooler')
    await shows('deploy/shop-pooler', '.status.readyReplicas', '1')
    const clients = new Clients(place, shop, { service: 'shop-pooler', user: 'app', database: 'shop' })
    await becomes('the user', () => clients.ask('SELECT current_user'), 'app')
    await shop.change({ connectionPooler: { numberOfInstances: 2 }, enableMasterPoolerLoadBalancer: true })
    await shows('deploy/shop-pooler', '.status.readyReplicas', '2')
    assert.equal(await field('svc/shop-pooler', '.spec.type'), 'LoadBalancer')
    await shop.change({ enableConnectionPooler: false })
    await becomes('what is left', () => run('get deploy,pods,svc,pdb -o=name'), /^(?!.*pooler)/s)
  },
)

behaviour('a rolling update of the pooler that is stuck shows in the status, while the old pod serves', async () => {
  await shop.change({ enableConnectionPooler: true, connectionPooler: { numberOfInstances: 1 } })
  await shop.settled()
  const spec = { limits: [{ type: 'Container', max: { memory: '8Gi' } }] }
  await place.lab.api.call('POST', '/api/v1/namespaces/default/limitranges', { metadata: { name: 'most' }, spec })
  await shop.change({ connectionPooler: { resources: { limits: { memory: '9Gi' } } } })
  await shows('pg/shop', '.status.reason', /shop-pooler is not complete: a new pod is forbidden: maximum memory/)
  assert.equal(await field('pg/shop', '.status.PostgresClusterStatus'), 'Updating')
  await run('patch deploy/shop-pooler -p {"spec":{"progressDeadlineSeconds":1}}')
  await shows('pg/shop', '.status.PostgresClusterStatus', 'UpdateFailed')
  assert.match(await field('pg/shop', '.status.reason'), /shop-pooler is stuck: a new pod is forbidden/)
  const clients = new Clients(place, shop, { service: 'shop-pooler', user: 'app', database: 'shop' })
  assert.equal(await clients.ask('SELECT current_user'), 'app')
  await run('patch deploy/shop-pooler -p {"spec":{"progressDeadlineSeconds":600}}')
  await shop.change({ connectionPooler: { resources: null } })
  await shop.settled()
})
