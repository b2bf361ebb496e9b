// Tests the replication of a cluster whose manifest names no mode, as its size changes.
import assert from 'node:assert/strict'
import { SWITCHOVER_REQUEST } from '../../src/operator/core/steps/switchover-request.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { startOperatorLab } from '../harness/operator/operator-lab.ts'
import { becomes, behaviour, create, field, otherThan, place, run, shows, useOperator } from './installation.ts'

// A busy machine must not cause a failover.
const patroni = { loop_wait: 2, ttl: 45, retry_timeout: 20, dynamicConfig: { fast_failover_timeout: 10 } }
let shop: ManagedCluster

// With `ordered_ready`, the first pod has to start alone after a hibernation.
useOperator({ start: () => startOperatorLab({ pod_management_policy: 'ordered_ready' }) })

async function configuration(): Promise<Record<string, unknown>> {
  return JSON.parse(await field('configmap/shop-config', '.metadata.annotations.config'))
}

const replication = async (): Promise<string> => {
  const { synchronous_mode: mode, synchronous_mode_strict: isStrict } = await configuration()
  return `${String(mode)}${isStrict ? ', strict' : ''}`
}

async function scaleTo(numberOfInstances: number, expected: string): Promise<void> {
  await shop.change({ numberOfInstances })
  await shop.settled()
  await becomes(`the replication of ${numberOfInstances}`, replication, expected)
  assert.equal(await shop.ask(await shop.settled(), 'INSERT INTO kept DEFAULT VALUES'), 'INSERT 0 1')
}

behaviour('three members get fast failover, and strict quorum mode with a budget for the last standby', async () => {
  shop = await create('shop', { numberOfInstances: 3, patroni })
  assert.equal(await shop.ask(await shop.settled(), 'CREATE TABLE kept (id serial)'), 'CREATE TABLE')
  await becomes('the replication', replication, 'quorum, strict')
  assert.equal((await configuration())['fast_failover'], true)
  await becomes('the budgets', () => run('get pdb -o name'), /shop\.standby/)
})

behaviour(
  'commits go on at each size from three members to one and back, and a removed member raises no alarm and keeps its claim',
  async () => {
    await scaleTo(2, 'quorum')
    await scaleTo(1, 'quorum')
    const status = (): Promise<string | null> => place.lab.container('shop-0').run(['matriarchctl', 'status'], 60_000)
    await becomes('the status', status, /^(?!.*shop-[12]).*shop-0/s)
    assert.doesNotMatch(await run('events --for=postgresql/shop --types=Warning'), /has not answered/)
    assert.equal(await field('pvc', '.items[*].metadata.name'), 'pgdata-shop-0 pgdata-shop-1 pgdata-shop-2')
    await scaleTo(3, 'quorum, strict')
  },
)

/** Runs `work` while Kubernetes creates no pod, and then lets the cluster heal. */
async function withoutNewPods(work: () => Promise<void>): Promise<void> {
  await run('create quota no-pods --hard=pods=0')
  await shows('quota/no-pods', '.status.hard.pods', '0')
  await work()
  await run('delete quota no-pods')
  // This ends the backoff of the StatefulSet's controller.
  await run('annotate sts/shop retry=now')
  await shop.settled()
}

behaviour('the status is Updating while a deleted replica is missing, and SyncFailed in an outage', async () => {
  await scaleTo(2, 'quorum')
  const leader = await shop.settled()
  await withoutNewPods(async () => {
    for (const [pod, left, word] of [
      [otherThan(leader), 1, 'Updating'],
      [leader, 0, 'SyncFailed'],
    ] as const) {
      await run(`delete pod ${pod}`)
      await shows('pg/shop', '.status.reason', new RegExp(`${left} of 2 pods are there`))
      assert.equal(await field('pg/shop', '.status.PostgresClusterStatus'), word)
    }
  })
  assert.equal(await shop.ask(await shop.settled(), 'SELECT count(*) FROM kept'), '4')
})

behaviour(
  'a strict cluster that another member than the first has led wakes up as a single member, with all rows',
  async () => {
    await scaleTo(3, 'quorum, strict')
    await run(`annotate pg/shop ${SWITCHOVER_REQUEST}=${JSON.stringify({ from: await shop.settled(), to: 'shop-2' })}`)
    await becomes('the leader', () => shop.settled(), 'shop-2')
    await shop.change({ numberOfInstances: 0 })
    await becomes('the pods', async () => String((await shop.pods()).length), '0')
    await scaleTo(1, 'quorum')
    assert.equal(await shop.ask('shop-0', 'SELECT count(*) FROM kept'), '6')
  },
)
