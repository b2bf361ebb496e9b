// Tests on which nodes the real Kubernetes scheduler places the members of a running cluster.
import assert from 'node:assert/strict'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import {
  behaviour,
  create,
  field,
  otherThan,
  reconfigure,
  replaced,
  run,
  shows,
  uids,
  useOperator,
} from './installation.ts'

let shop: ManagedCluster

useOperator({
  hasScheduler: true,
  prepare: async () => {
    shop = await create('shop', { numberOfInstances: 2 })
    await shop.ask(await shop.settled(), 'CREATE TABLE kept AS SELECT 1 AS id')
  },
})

const nodeOf = (pod: string): Promise<string> => field(`pod/${pod}`, '.spec.nodeName')
const nodes = (): Promise<readonly string[]> => Promise.all(['shop-0', 'shop-1'].map(nodeOf))
const allBut = (some: readonly string[]): string[] => ['node1', 'node2', 'node3'].filter((node) => !some.includes(node))

async function assertKept(leader: string): Promise<void> {
  assert.equal(await shop.ask(leader, 'SELECT id, pg_is_in_recovery() FROM kept'), '1|f')
}

behaviour("a NoExecute taint on the leader's node makes the replica the leader", async () => {
  const leader = await shop.settled()
  const node = await nodeOf(leader)
  assert.notEqual(await nodeOf(otherThan(leader)), node)
  const old = await field(`pod/${leader}`, '.metadata.uid')
  await run(`taint node ${node} retired=:NoExecute`)
  assert.equal(await replaced(shop, [old]), otherThan(leader))
  assert.notEqual(await nodeOf(leader), node)
  await assertKept(otherThan(leader))
  await run(`taint node ${node} retired-`)
})

behaviour('nodeAffinity moves all members to the node that it names, whose taint the settings tolerate', async () => {
  await shop.settled()
  const [free = ''] = allBut(await nodes())
  await run(`taint node ${free} databases=:NoSchedule`)
  const old = await uids(shop)
  await run('scale deploy/postgres-operator -n postgres-operator --replicas=0')
  await reconfigure({ toleration: 'key:databases,operator:Exists' })
  const nodeSelectorTerms = [{ matchExpressions: [{ key: 'disk', operator: 'In', values: ['fast'] }] }]
  await shop.change({ nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } })
  await run('scale deploy/postgres-operator -n postgres-operator --replicas=1')
  // No pod is replaced until a node matches the affinity, as when an autoscaler still has to add such a node.
  await shows('pg/shop', '.status.reason', /0\/3 nodes are available: .*node affinity/)
  assert.deepEqual(await uids(shop), old)
  await run(`label node ${free} disk=fast`)
  await assertKept(await replaced(shop, old))
  assert.deepEqual(await nodes(), [free, free])
})

behaviour('node_readiness_label moves the members off a node that lacks the label', async () => {
  await shop.settled()
  const [old, ready] = [await uids(shop), allBut(await nodes())]
  await run(`label node ${ready.join(' ')} disk=fast lifecycle=ready`)
  await reconfigure({
    toleration: 'key:databases,operator:Exists',
    node_readiness_label: 'lifecycle:ready',
    node_readiness_label_merge: 'AND',
  })
  await assertKept(await replaced(shop, old))
  assert.deepEqual((await nodes()).toSorted(), ready)
})
