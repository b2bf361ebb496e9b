// Upgrades a cluster that the operator of release 5.1.0 created: first the operator, then the image. The Secrets of that release have no connection
// URIs.
import assert from 'node:assert/strict'
import { Clients } from '../harness/operator/clients.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import {
  becomes,
  behaviour,
  create,
  eventually,
  place,
  poolers,
  reconfigure,
  replaced,
  run,
  uids,
} from './installation.ts'
import { upgradeOperator, useReleasedOperator } from './released.ts'

let shop: ManagedCluster

const clients = (service: string): Clients => new Clients(place, shop, { service, user: 'app', database: 'shop' })

useReleasedOperator('8b1bd0d3', async () => {
  const spec = { users: { app: [] }, databases: { shop: 'app' }, connectionPooler: { numberOfInstances: 1 } }
  shop = await create('shop', { numberOfInstances: 2, ...spec })
  await shop.settled()
  await clients('shop').prepare()
})

/** What an upgrade of the operator must not change: pods, passwords in Secrets, and their hashes in PostgreSQL. */
async function kept(): Promise<readonly unknown[]> {
  const hashes = await shop.ask('shop-0', 'SELECT rolname, rolpassword FROM pg_authid WHERE rolcanlogin ORDER BY 1')
  assert.match(hashes ?? '', /^app\|SCRAM/)
  return [await uids(shop), await poolers(), await run('get secrets -o=jsonpath={.items[*].data.password}'), hashes]
}

behaviour(
  'the upgraded operator adds connection URIs to the existing Secrets, and changes no pod and no password',
  async () => {
    const before = await kept()
    assert.equal(await shop.credential('app', 'uri'), '')
    await clients('shop-pooler').unnoticed(async () => {
      await upgradeOperator()
      await becomes(
        'the URI',
        () => shop.credential('app', 'uri'),
        /^postgresql:\/\/app:\w{64}@shop.default.svc:5432\/shop/,
      )
      await shop.change({ postgresql: { parameters: { work_mem: '9MB' } } })
      assert.equal(await shop.ask(await shop.settled(), 'SHOW work_mem'), '9MB')
    })
    assert.deepEqual(await kept(), before)
  },
)

behaviour(
  'when the operator is configured with the new image, it replaces the members and the pooler without a client error',
  async () => {
    const [old, pooler] = [await uids(shop), await poolers()]
    await clients('shop-pooler').unnoticed(async () => {
      await reconfigure({})
      await replaced(shop, old)
      await eventually('the pooler is replaced', async () => !(await poolers()).includes(pooler))
    })
  },
)
