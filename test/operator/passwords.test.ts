// Tests edits to the Secrets of a cluster with pooler and exporter.
import assert from 'node:assert/strict'
import { get } from 'node:https'
import { Client } from 'pg'
import { postgresExporter } from '../../scripts/provision/containers.ts'
import { Clients } from '../harness/operator/clients.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { startOperatorLab } from '../harness/operator/operator-lab.ts'
import {
  becomes,
  behaviour,
  create,
  eventually,
  field,
  place,
  poolers,
  poolersForgetOldPasswords,
  replaced,
  run,
  shows,
  uids,
  useOperator,
} from './installation.ts'

let shop: ManagedCluster
let writers: Clients

useOperator({
  start: () => {
    const entry = [postgresExporter()]
    return startOperatorLab({ postgres_exporter_image: 'exporter' }, (image, name) =>
      name === 'exporter' ? { ...image, entry } : image,
    )
  },
  prepare: async () => {
    const spec = { users: { app: [] }, databases: { shop: 'app' }, connectionPooler: { numberOfInstances: 1 } }
    shop = await create('shop', {
      numberOfInstances: 2,
      monitoring: { exporter: true },
      ...spec,
    })
    await shop.settled()
    writers = new Clients(place, shop, { service: 'shop-pooler', user: 'app', database: 'shop' })
    await writers.prepare()
  },
})

const members = async (): Promise<readonly string[]> =>
  (await field('pods -l=cluster-name=shop', '.items[*].status.podIP')).split(' ')
const unnoticed = (work: () => Promise<unknown>): Promise<void> => writers.unnoticed(work, { withLogins: true })
const poolerAddress = async (): Promise<string> => (await shop.addresses('shop-pooler'))[0] ?? assert.fail('no pooler')

/** Connects a client. A pooler pod that is being replaced keeps running for as long as such a client is connected. */
async function connect(host: string, database: string): Promise<Client> {
  const login = { user: 'app', password: await shop.credential('app', 'password') }
  const client = new Client({ host, database, ...login, ssl: { rejectUnauthorized: false } }).on('error', () => {})
  await client.connect()
  return client
}

/** @returns for each member, the HTTP status of a request to `/routing` as this user */
async function answersTo(user: string, password: string): Promise<readonly unknown[]> {
  const tls = { ca: await shop.secret('shop.rest', 'ca.crt'), servername: 'shop-pods' }
  const ask = (host: string): Promise<unknown> =>
    new Promise((done, fail) => {
      const request = { host, port: 8008, path: '/routing?router=test', auth: `${user}:${password}`, ...tls }
      get(request, (answer) => done(answer.resume().statusCode)).on('error', fail)
    })
  return Promise.all((await members()).map(ask))
}

const answersToRouter = (password: string): Promise<readonly unknown[]> => answersTo('router', password)

behaviour(
  "if the operator restarts during a change of the routers' password and the password changes again, only the last one works, and clients see no error",
  async () => {
    const [old, first] = [await uids(shop), await shop.secret('shop.agents', 'router-password')]
    const lingering = await connect(await poolerAddress(), 'shop')
    await unnoticed(async () => {
      await shop.editSecret('shop.agents', { 'router-password': 'second' })
      await shows('pg/shop', '.status.reason', /pod shop-pooler-\S+ lacks the new router-password/)
      await run('delete pods --all -n postgres-operator')
      await shop.change({ postgresql: { parameters: { work_mem: '9MB' } } })
      await becomes('work_mem', async () => (await lingering.query('SHOW work_mem')).rows[0].work_mem, '9MB')
      assert.deepEqual(await uids(shop), old)
      await lingering.end()
      await eventually('a member has it', async () => (await answersToRouter('second')).includes(200))
      await shop.editSecret('shop.agents', { 'router-password': 'third\n' })
      await replaced(shop, old)
      await poolersForgetOldPasswords(shop)
    })
    assert.deepEqual(await answersToRouter('third\n'), [200, 200])
    for (const password of [first, 'second']) assert.deepEqual(await answersToRouter(password), [401, 401])
  },
)

behaviour(
  'editing the Secrets changes the superuser, replication, exporter, REST API and pooler passwords without a client error, and the old ones are rejected',
  async () => {
    const [old, pooler] = [await uids(shop), await poolers()]
    const ofMembers = ['postgres', 'standby', 'postgres_exporter']
    const users = [...ofMembers, 'pooler']
    const before = await Promise.all(users.map((user) => shop.credential(user, 'password')))
    const rest = await shop.secret('shop.agents', 'password')
    const edit = (user: string): Promise<void> => shop.editSecret(shop.secretOf(user), { password: `new-${user}` })
    await writers.unnoticed(async () => {
      await Promise.all([...ofMembers.map(edit), shop.editSecret('shop.agents', { password: 'new-rest' })])
      await replaced(shop, old)
      await edit('pooler')
      await eventually('the pooler is replaced', async () => !(await poolers()).includes(pooler))
    })
    const streaming = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
    assert.equal(await shop.ask(await shop.settled(), streaming), '1')
    for (const [i, user] of users.entries()) {
      assert(await shop.admits('shop-0', user, `new-${user}`))
      assert(!(await shop.admits('shop-0', user, before[i] ?? '')))
    }
    assert.deepEqual(await answersTo('operator', 'new-rest'), [200, 200])
    assert.deepEqual(await answersTo('operator', rest), [401, 401])
    for (const host of await members())
      await becomes('the metrics', async () => (await fetch(`http://${host}:9187/metrics`)).text(), /^pg_up 1$/m)
  },
)

behaviour('the pooler gets another user with another password, and its old pod still lets clients in', async () => {
  const [old, address] = [await poolers(), await poolerAddress()]
  const lingering = await connect(address, 'shop')
  await run(`create secret generic ${shop.secretOf('pooler2')} --from-literal=password=new-pooler2`)
  await unnoticed(async () => {
    await shop.change({ connectionPooler: { user: 'pooler2' } })
    await shows('deploy/shop-pooler', '.spec.template.spec.containers[0].env', /pooler2/)
    // No client has used this database, so PgBouncer itself has to log in there to look up the client's password.
    await (await connect(address, 'postgres')).end()
    await lingering.end()
    await eventually('the pooler is replaced', async () => !(await poolers()).includes(old))
    assert.equal(await shop.ask(await shop.settled(), 'ALTER ROLE pooler NOLOGIN'), 'ALTER ROLE')
    await (await connect(await poolerAddress(), 'postgres')).end()
  })
  assert(await shop.admits(await shop.settled(), 'pooler2', 'new-pooler2'))
})

behaviour(
  'deleted Secrets are recreated with the same passwords, changing their username has no effect, and no pod is replaced',
  async () => {
    const names = ['shop.agents', ...['postgres', 'standby', 'postgres_exporter'].map((user) => shop.secretOf(user))]
    const ofPooler = shop.secretOf('pooler2')
    const secrets = `secrets ${names.join(' ')}`
    const [data, ...pods] = [await field(secrets, '.items[*].data'), await uids(shop), await poolers()]
    await run(`delete ${secrets} ${ofPooler}`)
    await shows(secrets, '.items[*].data', data)
    await becomes("the pooler's password", () => shop.credential('pooler2', 'password'), 'new-pooler2')
    for (const name of [...names, ofPooler]) await shop.editSecret(name, { username: 'other' })
    await shop.change({ postgresql: { parameters: { work_mem: '10MB' } } })
    const leader = await shop.settled()
    assert.equal(await shop.ask(leader, 'SHOW work_mem'), '10MB')
    assert.equal(await shop.ask(leader, "SELECT to_regrole('other')"), '')
    assert.deepEqual([await uids(shop), await poolers()], pods)
  },
)
