// Upgrades a cluster with backups and a pooler that the previous release created: first the operator, then the image. Finally the system passwords are changed.
import assert from 'node:assert/strict'
import { get } from 'node:https'
import { PREVIOUS_RELEASE } from '../harness/checkouts.ts'
import { Clients } from '../harness/operator/clients.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { kubectl } from '../harness/operator/operator-lab.ts'
import {
  behaviour,
  conditionOf,
  create,
  eventually,
  field,
  place,
  poolers,
  poolersForgetOldPasswords,
  reconfigure,
  replaced,
  run,
  shows,
  uids,
} from './installation.ts'
import { NEW_IMAGE, upgradeOperator, useReleasedOperator } from './released.ts'

let shop: ManagedCluster

const clients = (service: string, user = 'app'): Clients =>
  new Clients(place, shop, { service, user, database: 'shop' })

useReleasedOperator(PREVIOUS_RELEASE, async () => {
  const claim = { accessModes: ['ReadWriteMany'], resources: { requests: { storage: '1Gi' } } }
  await kubectl(
    place.lab.api,
    ['apply', '-f', '-'],
    JSON.stringify({ apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'nfs' }, spec: claim }),
  )
  shop = await create('shop', {
    numberOfInstances: 2,
    users: { app: [] },
    databases: { shop: 'app' },
    connectionPooler: { numberOfInstances: 1 },
    env: [{ name: 'WALG_FILE_PREFIX', value: '/backups/$(SCOPE)' }],
    additionalVolumes: [
      { name: 'nfs', mountPath: '/backups', volumeSource: { persistentVolumeClaim: { claimName: 'nfs' } } },
    ],
  })
  await shop.settled()
  await clients('shop').prepare()
  await shows('pg/shop', '.status.backup.last', /^\d+-\d+F$/)
})

const unnoticed = (work: () => Promise<unknown>): Promise<void> => clients('shop-pooler').unnoticed(work)

function poolerReplaced(old: string): Promise<unknown> {
  return eventually('the pooler is replaced', async () => !(await poolers()).includes(old))
}

behaviour(
  'the upgraded operator manages the existing cluster without changing a pod or a pod template, and reports its archiving and last backup as successful',
  async () => {
    const state = async (): Promise<readonly unknown[]> => [
      await uids(shop),
      await poolers(),
      await field('sts/shop deploy/shop-pooler', '.items[*].spec.template'),
    ]
    const before = await state()
    await unnoticed(async () => {
      await upgradeOperator()
      await run('rollout status deploy/postgres-operator -n postgres-operator')
      await shows('pg/shop', conditionOf('ContinuousArchiving'), 'True')
      await shop.change({ postgresql: { parameters: { work_mem: '9MB' } } })
      assert.equal(await shop.ask(await shop.settled(), 'SHOW work_mem'), '9MB')
    })
    assert.deepEqual(await state(), before)
    assert.equal(await field('pg/shop', conditionOf('LastBackupSucceeded')), 'True')
  },
)

behaviour(
  "while the pods still run the old image, the routers' password can be changed, and the pooler reaches the primary afterwards",
  async () => {
    const old = await uids(shop)
    await shop.editSecret('shop.agents', { 'router-password': 'new-router' })
    await replaced(shop, old)
    await poolersForgetOldPasswords(shop)
    assert.equal(await clients('shop-pooler').ask('SELECT pg_is_in_recovery()'), 'f')
  },
)

behaviour(
  'when the operator is configured with the new image, it replaces the members and the pooler without a client error',
  async () => {
    const [old, pooler] = [await uids(shop), await poolers()]
    await unnoticed(async () => {
      await reconfigure({})
      await replaced(shop, old)
      await poolerReplaced(pooler)
    })
    assert.equal(await field('pods', '.items[*].spec.containers[0].image'), Array(3).fill(NEW_IMAGE).join(' '))
  },
)

const editUser = (user: string): Promise<unknown> => shop.editSecret(shop.secretOf(user), { password: `new-${user}` })

/** @returns the HTTP status with which the leader's REST API answers a request that is authenticated as `login` (user:password) */
async function answerTo(login: string): Promise<number | undefined> {
  const [host] = await shop.addresses('shop')
  const tls = { ca: await shop.secret('shop.rest', 'ca.crt'), servername: 'shop-pods' }
  return new Promise((done, fail) => {
    const request = { host, port: 8008, path: '/routing?router=test', auth: login, ...tls }
    get(request, (answer) => done(answer.resume().statusCode)).on('error', fail)
  })
}

behaviour(
  'editing the Secrets changes the superuser, replication, REST API and pooler passwords without a client error, and the old passwords are then rejected',
  async () => {
    const [old, pooler] = [await uids(shop), await poolers()]
    const users = ['postgres', 'standby', 'pooler']
    const before = await Promise.all(users.map((user) => shop.credential(user, 'password')))
    const rest = await shop.secret('shop.agents', 'password')
    await unnoticed(async () => {
      await Promise.all([
        editUser('postgres'),
        editUser('standby'),
        shop.editSecret('shop.agents', { password: 'new-rest' }),
      ])
      await replaced(shop, old)
      await editUser('pooler')
      await poolerReplaced(pooler)
      await shop.change({ postgresql: { parameters: { work_mem: '10MB' } } })
      assert.equal(await shop.ask(await shop.settled(), 'SHOW work_mem'), '10MB')
    })
    const streaming = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
    assert.equal(await clients('shop', 'postgres').ask(streaming), '1')
    for (const [i, user] of users.entries()) {
      assert(await shop.admits('shop-0', user, `new-${user}`))
      assert(!(await shop.admits('shop-0', user, before[i] ?? '')))
    }
    assert.deepEqual([await answerTo('operator:new-rest'), await answerTo(`operator:${rest}`)], [200, 401])
  },
)
