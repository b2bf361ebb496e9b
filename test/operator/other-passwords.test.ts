// Data that have other passwords than the Secrets.
import assert from 'node:assert/strict'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { startOperatorLab } from '../harness/operator/operator-lab.ts'
import { becomes, behaviour, create, eventually, field, run, shows, uids, useOperator } from './installation.ts'

// Without users and databases, only the passwords make the operator log in.
const SPEC = { numberOfInstances: 2, secureConnections: false }

let shop: ManagedCluster
let leader: string

useOperator({
  start: () => startOperatorLab({ enable_secrets_deletion: 'true' }),
  prepare: async () => {
    shop = await create('shop', SPEC)
    leader = await shop.settled()
  },
})

const HASHES = "SELECT rolname, rolpassword FROM pg_authid WHERE rolname IN ('postgres', 'standby') ORDER BY 1"
const STREAMING = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"

let turn = 10

/** Waits until a new operator has gone through the whole cluster. */
async function reconciled(cluster: ManagedCluster): Promise<void> {
  await run('delete pods --all -n postgres-operator')
  await cluster.change({ postgresql: { parameters: { work_mem: `${turn++}MB` } } })
  await cluster.settled()
}

async function setByHand(...users: readonly string[]): Promise<void> {
  for (const user of users) assert.equal(await shop.ask(leader, `ALTER ROLE ${user} PASSWORD 'other'`), 'ALTER ROLE')
}

async function followsSecrets(): Promise<void> {
  for (const user of ['postgres', 'standby']) {
    const password = await shop.credential(user, 'password')
    await eventually(`${user} has its Secret's password`, () => shop.admits(leader, user, password))
  }
}

behaviour('a cluster whose replica streams keeps passwords that were set by hand', async () => {
  await eventually(
    'the first check is over',
    async () => (await shop.secret('shop.applied', 'isUnchecked')) === 'false',
  )
  await setByHand('postgres', 'standby')
  const before = await shop.ask(leader, HASHES)
  await run('delete secret shop.applied')
  await reconciled(shop)
  assert.equal(await shop.ask(leader, HASHES), before)
  assert.doesNotMatch(await run('events'), /PasswordsRestored/)
})

behaviour(
  'a refused replica streams again, no pod is replaced, and a right password keeps the MD5 hash that Spilo has made',
  async () => {
    const pods = await uids(shop)
    const change = `ALTER ROLE postgres PASSWORD '${await shop.credential('postgres', 'password')}'`
    await shop.ask(leader, `SET password_encryption = md5; ${change}`)
    await setByHand('standby')
    await shop.ask(leader, 'SELECT pg_terminate_backend(pid) FROM pg_stat_replication')
    await followsSecrets()
    await becomes('the number of streaming replicas', () => shop.ask(leader, STREAMING), '1')
    await becomes('the events', () => run('events'), /PasswordsRestored .*Secrets: standby$/m)
    assert.deepEqual(await uids(shop), pods)
    assert.match((await shop.ask(leader, HASHES)) ?? '', /^postgres\|md5/)
  },
)

behaviour(
  "a standby cluster keeps its source's passwords, also after its promotion, although its superuser's Secret has another",
  async () => {
    const password = await shop.credential('standby', 'password')
    await run(
      `create secret generic ${shop.secretOf('standby').replace('shop', 'copy')} --from-literal=password=${password}`,
    )
    const copy = await create('copy', { standby: { standby_host: await field(`pod/${leader}`, '.status.podIP') } })
    await copy.settled()
    await reconciled(copy)
    assert.notEqual(await copy.credential('postgres', 'password'), await shop.credential('postgres', 'password'))
    assert.equal(await copy.ask('copy-0', HASHES), await shop.ask(leader, HASHES))
    assert.equal(await field('pg/copy', '.status.PostgresClusterStatus'), 'Running')

    await copy.change({ standby: null })
    await becomes('the recovery', () => copy.ask('copy-0', 'SELECT pg_is_in_recovery()'), 'f')
    await reconciled(copy)
    assert.equal(await copy.ask('copy-0', HASHES), await shop.ask(leader, HASHES))
    await run('delete pg copy')
  },
)

/** Lets `restore` give the cluster new Secrets, and checks that it then has their passwords, its rows and a streaming replica. */
async function survives(restore: () => Promise<void>): Promise<void> {
  const old = await shop.credential('postgres', 'password')
  await restore()
  leader = await shop.settled()
  await followsSecrets()
  assert.equal(await shop.admits(leader, 'postgres', old), false)
  await becomes('the number of streaming replicas', () => shop.ask(leader, STREAMING), '1')
  assert.equal(await shop.ask(leader, 'UPDATE kept SET id = 1'), 'UPDATE 1')
}

behaviour('with enable_secrets_deletion, the kept data get the passwords of the new Secrets', async () => {
  await shop.ask(leader, 'CREATE TABLE kept AS SELECT 1 AS id')
  await survives(async () => {
    await run('delete pg/shop')
    assert.equal(await run('get secrets,pods -l=cluster-name=shop -o=name'), '')
    await create('shop', SPEC)
  })
  assert.match(await run('events'), /PasswordsRestored .*postgres, standby/)
})

behaviour(
  'in strict synchronous mode, a namespace comes back with its claims and its DCS, and runs once its system users have new Secrets',
  async () => {
    await shop.change({ patroni: { synchronous_mode: true, synchronous_mode_strict: true } })
    await becomes('the standby', () => shop.ask(leader, 'SELECT sync_state FROM pg_stat_replication'), 'sync')
    await survives(async () => {
      await run('scale -n postgres-operator deployment/postgres-operator --replicas=0')
      await shows('pods -n postgres-operator', '.items[*].metadata.name', '')
      await run('delete statefulsets,secrets --all --cascade=foreground')
      assert.equal(await run('get secrets,pods -o=name'), '')
      await run('scale -n postgres-operator deployment/postgres-operator --replicas=1')
      await shows('pg/shop', '.status.reason', /is missing, and the cluster has data/)
      for (const user of ['postgres', 'standby'])
        await run(
          `create secret generic ${shop.secretOf(user)} --from-literal=username=${user} --from-literal=password=new-${user}`,
        )
    })
  },
)
