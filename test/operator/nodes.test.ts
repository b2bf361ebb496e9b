// Tests node faults on a cluster in strict synchronous mode, with Kubernetes' own controllers for nodes, endpoints and evictions.
import assert from 'node:assert/strict'
import { Clients } from '../harness/operator/clients.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import {
  becomes,
  behaviour,
  conditionOf,
  create,
  field,
  place,
  poolers,
  run,
  shows,
  uids,
  useOperator,
} from './installation.ts'

let shop: ManagedCluster

useOperator({
  prepare: async () => {
    const dynamicConfig = { fast_failover: true, fast_failover_timeout: 10, synchronous_cross_site: 'prefer_remote' }
    const timing = { loop_wait: 5, ttl: 120, retry_timeout: 40 }
    const patroni = { ...timing, synchronous_mode: true, synchronous_mode_strict: true, dynamicConfig }
    shop = await create('shop', { numberOfInstances: 3, patroni })
    await shop.settled()
    await ask('CREATE TABLE kept (id int)')
  },
})

const NODES = '.status.conditions[?(@.type=="NodesHealthy")]'
const nodeOf = (pod: string): Promise<string> => field(`pod/${pod}`, '.spec.nodeName')
const ask = (text: string): Promise<string> =>
  new Clients(place, shop, { service: 'shop', user: 'postgres', database: 'postgres' }).ask(text)

behaviour(
  "with each member on its own node, the leader's site is its node, and Writable, FailoverReady and NodesHealthy are true",
  async () => {
    const leader = await shop.settled()
    for (const type of ['Writable', 'FailoverReady', 'NodesHealthy']) await shows('pg/shop', conditionOf(type), 'True')
    assert.equal(JSON.parse(await field(`pod/${leader}`, '.metadata.annotations.status')).site, await nodeOf(leader))
  },
)

behaviour(
  "if the synchronous standby is in the leader's zone, a replica in another zone takes over that role, and no pod is replaced",
  async () => {
    const leader = await shop.settled()
    const standby = (): Promise<string | null> =>
      shop.ask(leader, "SELECT application_name FROM pg_stat_replication WHERE sync_state = 'sync'")
    const [near, before] = [await standby(), await uids(shop)]
    const far = ['shop-0', 'shop-1', 'shop-2'].find((name) => name !== leader && name !== near) ?? ''
    await run('label nodes --all topology.kubernetes.io/zone=east')
    await run(`label node ${await nodeOf(far)} --overwrite topology.kubernetes.io/zone=west`)
    // The annotation causes a reconcile, because the operator does not watch the labels of nodes.
    await run('annotate pg/shop zones=labelled')
    await becomes('the synchronous standby', standby, far)
    await shows('pg/shop', conditionOf('NodesHealthy'), 'True')
    assert.deepEqual(await uids(shop), before)
  },
)

behaviour(
  "the operator removes a pooler pod on a lost node from the pooler's Service, and keeps the other pooler pod in it",
  async () => {
    await shop.change({ enableConnectionPooler: true })
    await shop.settled()
    const ofOperator = await field('pods -n postgres-operator', '.items[*].spec.nodeName')
    const pods = (await poolers()).split(' ')
    const nodes = await Promise.all(pods.map(nodeOf))
    const lost = pods[nodes.findIndex((node) => node !== ofOperator)] ?? ''
    const pod = place.lab.nodes.pod(lost)
    assert.ok(pod)
    const heal = await place.lab.nodes.cutOff(pod)
    await becomes('the events', () => run('events --for=postgresql/shop'), new RegExp(`PoolerLost .*${lost}`))
    const served = (): Promise<string> => field('endpoints/shop-pooler', '.subsets[*].addresses[*].targetRef.name')
    await becomes('the Service', served, new RegExp(`^(?!.*${lost}).*${pods.find((one) => one !== lost)}`))
    await heal()
    await shop.change({ enableConnectionPooler: false })
    await shop.settled()
  },
)

behaviour('a drain does not evict the last standby, and the status says why it waits', async () => {
  const leader = await shop.settled()
  const [first = '', last = ''] = ['shop-0', 'shop-1', 'shop-2'].filter((name) => name !== leader)
  const nodes = await Promise.all([first, last, leader].map(nodeOf))
  const drain = (pod: string, node = ''): Promise<string> =>
    run(`drain ${node} --delete-emptydir-data --timeout=20s --pod-selector=statefulset.kubernetes.io/pod-name=${pod}`)
  // The evicted replica must find no other node.
  for (const node of nodes) await run(`cordon ${node}`)
  await becomes('the first drain', () => drain(first, nodes[0]), /drained/)
  await assert.rejects(drain(last, nodes[1]), /disruption budget/)
  await shows('pg/shop', `${NODES}.message`, new RegExp(`commits need ${last}`))
  await ask('INSERT INTO kept VALUES (1)')
  await run(`uncordon ${nodes.toReversed().join(' ')}`)
  await shows('pg/shop', '.status.readyInstances', '3')
})

behaviour("clients keep writing when the primary's kubelet dies, and then the leader leaves that node", async () => {
  const leader = await shop.settled()
  const startKubelet = place.lab.nodes.stopKubelet(await nodeOf(leader))
  await shows(`pod/${leader}`, conditionOf('Ready'), 'False')
  await shows('pg/shop', `${NODES}.reason`, 'NodeNotReady')
  await shows('endpoints/shop', '.subsets[*].addresses[*].targetRef.name', leader)
  await ask('INSERT INTO kept VALUES (2)')
  await shows('pg/shop', '.status.currentPrimary', new RegExp(`^(?!${leader})shop`))
  await shows(
    'endpoints/shop',
    '.subsets[*].addresses[*].targetRef.name',
    await field('pg/shop', '.status.currentPrimary'),
  )
  assert.match(
    await run('events --for=postgresql/shop'),
    new RegExp(`takes over from ${leader}: its node \\S+ is not ready`),
  )
  startKubelet()
  await shop.settled()
  assert.equal(await ask('SELECT count(*) FROM kept WHERE id = 2'), '1')
})
