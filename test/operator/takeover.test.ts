// A cluster of the previous release goes to this one and back, by the commands of the manual and under writes. It has two members, backups and a
// pooler, and its manifest names no setting of the agents.
import assert from 'node:assert/strict'
import { after } from 'node:test'
import { PREVIOUS_RELEASE } from '../harness/checkouts.ts'
import { Clients } from '../harness/operator/clients.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { kubectl } from '../harness/operator/operator-lab.ts'
import type { ServerAddress } from '../harness/sql.ts'
import { Ledger, WRITE_LIMIT_MS, WritingClient } from '../harness/writing-client.ts'
import {
  becomes,
  behaviour,
  conditionOf,
  create,
  eventually,
  field,
  place,
  poolers,
  shows,
  uids,
} from './installation.ts'
import {
  followManual,
  NEW_IMAGE,
  OLD_IMAGE,
  rollOperatorBack,
  upgradeOperator,
  useReleasedOperator,
} from './released.ts'

const ledger = new Ledger('written')
let shop: ManagedCluster
let pooled: Clients
/** It writes through the primary's Service from the first step to the last, and connects again after each error. */
let writer: WritingClient | undefined

async function primary(): Promise<ServerAddress> {
  const [host] = await shop.addresses('shop')
  assert.ok(host, 'the Service has a pod')
  const password = await shop.credential('app', 'password')
  return { host, port: 5432, user: 'app', password, database: 'shop', requiresTls: true }
}

after(() => writer?.cut())

useReleasedOperator(PREVIOUS_RELEASE, async () => {
  const claim = { accessModes: ['ReadWriteMany'], resources: { requests: { storage: '1Gi' } } }
  await kubectl(
    place.lab.api,
    ['apply', '-f', '-'],
    JSON.stringify({ apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'nfs' }, spec: claim }),
  )
  shop = await create('shop', {
    numberOfInstances: 2,
    patroni: undefined,
    users: { app: [] },
    databases: { shop: 'app' },
    connectionPooler: { numberOfInstances: 1 },
    env: [{ name: 'WALG_FILE_PREFIX', value: '/backups/$(SCOPE)' }],
    additionalVolumes: [
      { name: 'nfs', mountPath: '/backups', volumeSource: { persistentVolumeClaim: { claimName: 'nfs' } } },
    ],
  })
  await shop.settled()
  pooled = new Clients(place, shop, { service: 'shop-pooler', user: 'app', database: 'shop' })
  await pooled.prepare()
  await shows('pg/shop', '.status.backup.last', /^\d+-\d+F$/)
  await ledger.open(await primary())
  writer = new WritingClient({
    target: async () => ({ name: 'shop', server: await primary() }),
    work: (session, name) =>
      ledger.write(name, (seq) =>
        session.query('INSERT INTO written VALUES ($1)', [seq], WRITE_LIMIT_MS).then(() => ({})),
      ),
    everyMs: 100,
    retryMs: 200,
    patienceMs: 30_000,
  })
})

/** Asserts that the pooler's clients see no error, and that the primary takes writes afterwards and has every acknowledged row. */
async function underWrites(work: () => Promise<unknown>): Promise<void> {
  await pooled.unnoticed(work)
  const rows = ledger.acknowledged.length
  await eventually('the writer goes on', async () => ledger.acknowledged.length > rows)
  assert.deepEqual((await ledger.account(await primary())).lost, [])
}

const standby = async (): Promise<string | null> =>
  shop.ask(await shop.settled(), 'SELECT state, sync_state FROM pg_stat_replication')

const members = async (): Promise<readonly unknown[]> => [
  await uids(shop),
  await field('pods -l=cluster-name=shop', '.items[*].status.containerStatuses[*].restartCount'),
  await field('sts/shop', '.spec.template'),
]

/** Asserts that the next operator carries out a change of the manifest, and touches neither a member's pod nor their template. */
async function changeOperator(change: () => Promise<void>, work_mem: string): Promise<void> {
  const before = await members()
  await underWrites(async () => {
    await change()
    await shop.change({ postgresql: { parameters: { work_mem } } })
    assert.equal(await shop.ask(await shop.settled(), 'SHOW work_mem'), work_mem)
  })
  assert.deepEqual(await members(), before)
}

async function changeImage(commands: RegExp, image: string): Promise<void> {
  await followManual('.', commands, image)
  await shows('pods', '.items[*].spec.containers[0].image', Array(3).fill(image).join(' '))
  await shop.settled()
}

async function archives(): Promise<void> {
  const leader = await shop.settled()
  const file = await shop.ask(leader, 'SELECT pg_walfile_name(pg_switch_wal())')
  const question = `SELECT last_archived_wal >= '${file}' FROM pg_stat_archiver`
  await becomes(`${file} is archived`, () => shop.ask(leader, question), 't')
  for (const type of ['ContinuousArchiving', 'LastBackupSucceeded', 'RecoveryWindowIntact'])
    await shows('pg/shop', conditionOf(type), 'True')
}

behaviour('the upgraded operator replaces no pod, and the cluster stays asynchronous on the old image', async () => {
  assert.equal(await standby(), 'streaming|async')
  const pooler = async (): Promise<readonly string[]> => [
    await poolers(),
    await field('deploy/shop-pooler', '.spec.template'),
  ]
  const before = await pooler()
  await changeOperator(upgradeOperator, '9MB')
  assert.deepEqual(await pooler(), before)
  assert.equal(await standby(), 'streaming|async')
  await archives()
})

behaviour('with the new image the cluster is converted to quorum commit, and loses no row', async () => {
  await underWrites(async () => {
    await changeImage(/^helm upgrade .*docker_image=NEW-IMAGE/m, NEW_IMAGE)
    await becomes('the standby', standby, 'streaming|quorum')
  })
  await shows('pg/shop', conditionOf('FailoverReady'), 'True')
  await archives()
})

behaviour('the converted cluster returns to the old image, and loses no row', async () => {
  await underWrites(() => changeImage(/^helm upgrade .*docker_image=OLD-IMAGE/m, OLD_IMAGE))
  await becomes('the standby', standby, 'streaming|quorum')
  await archives()
})

behaviour('the old operator takes the cluster back, replaces no member, and makes it asynchronous again', async () => {
  await changeOperator(rollOperatorBack, '10MB')
  await becomes('the standby', standby, 'streaming|async')
  await archives()
})

behaviour('a second upgrade of the operator asks for the conversion again', async () => {
  await upgradeOperator()
  await becomes(
    'the mode and its origin',
    async () => {
      const stored = JSON.parse(await field('configmap/shop-config', '.metadata.annotations.config'))
      return `${stored.synchronous_mode} ${stored.synchronous_default}`
    },
    'undefined requested',
  )
})
