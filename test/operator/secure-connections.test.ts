import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { after, before, test } from 'node:test'
import { connect } from 'node:tls'
import pg from 'pg'
import { agentAt } from '../../src/operator/observation.ts'
import { newAuthority, newServerCertificate } from '../../src/system/x509.ts'
import { controllersBinary, NAMESPACE } from '../harness/kubernetes.ts'
import { Clients } from '../harness/operator/clients.ts'
import { ManagedCluster, SETTLE_MS } from '../harness/operator/managed-cluster.ts'
import { DELETING, kubectl, type OperatorLab, startOperatorLab } from '../harness/operator/operator-lab.ts'
import { whyNoPods } from '../harness/pods/permission.ts'
import { sleep, until } from '../harness/wait.ts'

const skip =
  controllersBinary() === null
    ? 'there is no control plane: node scripts/kubernetes.mjs installs it or says why'
    : await whyNoPods()

let place: OperatorLab
let bank: ManagedCluster
let clients: Clients
before(async () => {
  if (skip) return
  place = await startOperatorLab(DELETING)
  bank = new ManagedCluster(place.lab, 'bank')
  clients = new Clients(place, bank, { service: 'bank-pooler', user: 'app', database: 'bank' })
})
after(() => place?.close())

/** Declares a test that runs on a new cluster `bank` with a pooler. @param more further fields of the cluster's spec */
function scenario(title: string, more: object, work: () => Promise<void>): void {
  test(title, { skip, timeout: 4 * SETTLE_MS }, async () => {
    const spec = {
      numberOfInstances: 2,
      postgresql: { version: place.major, parameters: { shared_buffers: '16MB' } },
      volume: { size: '1Gi' },
      patroni: { loop_wait: 2 },
      users: { app: [] },
      databases: { bank: 'app' },
      connectionPooler: { numberOfInstances: 1 },
      ...more,
    }
    const manifest = { apiVersion: 'acid.zalan.do/v1', kind: 'postgresql', metadata: { name: 'bank' }, spec }
    try {
      await place.lab.apply(JSON.stringify(manifest))
      await bank.settled()
      await clients.prepare()
      await work()
    } catch (error) {
      const objects = await kubectl(place.lab.api, ['get', 'pg,pods', '-o=wide']).catch(String)
      throw new Error(`${String(error)}\n${objects}\n${place.lab.logTails(25)}`, { cause: error })
    } finally {
      await kubectl(place.lab.api, ['delete', 'pg', '--all'])
    }
  })
}

function eventually(what: string, holds: () => Promise<boolean>): Promise<unknown> {
  return until(what, SETTLE_MS, () => sleep(500).then(holds))
}

const uids = async (): Promise<readonly string[]> => (await bank.pods()).map(({ metadata }) => metadata.uid)
const poolers = (): Promise<string> =>
  kubectl(place.lab.api, ['get', 'pods', '-l=connection-pooler', '-o=jsonpath={.items[*].metadata.name}'])

/** Changes the spec while clients write through the pooler. Asserts that no client sees an error and no transaction is lost. */
async function unnoticed(change: object): Promise<void> {
  await clients.ask('TRUNCATE pgbench_history')
  const old = await poolers()
  const { errors, transactions } = await clients.during(async () => {
    await bank.change(change)
    await bank.settled()
    await eventually('one new pooler is left', async () => !new RegExp(` |${old}`).test(await poolers()))
  })
  assert.deepEqual(errors, [])
  assert(transactions > 0)
  assert.equal(await clients.ask('SELECT count(*) FROM pgbench_history'), String(transactions))
}

/** Returns the URL schemes (http, https) on which the leader's REST API answers, and the `sslmode` with which the replica and the pooler connect. */
async function protocols(): Promise<string> {
  const replica = (await bank.settled()) === 'bank-0' ? 'bank-1' : 'bank-0'
  const [address = ''] = await bank.addresses('bank')
  const ca = await bank.secret('bank.ca', 'tls.crt')
  const answers = await Promise.all(
    [null, { ca, servername: 'bank-pods' }].map((tls) =>
      agentAt(address, '', tls)
        .status({ timeoutMs: 30_000 })
        .then(
          () => (tls ? 'https' : 'http'),
          () => [],
        ),
    ),
  )
  const conninfo = await bank.ask(replica, 'SELECT conninfo FROM pg_stat_wal_receiver')
  const ini = await place.lab.container(await poolers()).run(['cat', '/run/pooler/pgbouncer.ini'], 30_000)
  return [
    answers.flat(),
    /sslmode=(\S+)/.exec(conninfo ?? '')?.[1],
    /server_tls_sslmode = (\S+)/.exec(ini ?? '')?.[1],
  ].join(' ')
}

const PLAIN = 'http prefer require'
const SECURE = 'https verify-ca verify-ca'

scenario(
  'a cluster without TLS is unchanged while secureConnections is unset, and setting it to true and back to false turns TLS on and off without a client error',
  { secureConnections: false },
  async () => {
    const pods = await uids()
    await bank.change({ secureConnections: null })
    assert.equal(await protocols(), PLAIN)
    assert.deepEqual(await uids(), pods)
    await unnoticed({ secureConnections: true })
    assert.equal(await protocols(), SECURE)
    await unnoticed({ secureConnections: false })
    assert.equal(await protocols(), PLAIN)
  },
)

scenario(
  'an idle client of the old pooler pod can still query after a cluster of one member has restarted to turn TLS on',
  { secureConnections: false, numberOfInstances: 1 },
  async () => {
    const [host] = await bank.addresses('bank-pooler')
    const login = { user: 'app', password: await bank.credential('app', 'password'), database: 'bank' }
    const client = new pg.Client({ ...login, host, ssl: { rejectUnauthorized: false } })
    await client.connect()
    try {
      const started = async (): Promise<unknown> => (await client.query('SELECT pg_postmaster_start_time()')).rows
      const first = await started()
      await bank.change({ secureConnections: true })
      await bank.settled()
      assert.notDeepEqual(await started(), first)
    } finally {
      await client.end()
    }
  },
)

const DAY_MS = 86_400_000
const lasting = (days: number) => ({ fromMs: Date.now() - DAY_MS, untilMs: Date.now() + days * DAY_MS })

scenario(
  'a cluster that verifies certificates changes to a certificate of another CA without a client error',
  {},
  async () => {
    assert.equal(await protocols(), SECURE)
    const authority = await newAuthority('other CA', lasting(30))
    const { certificate, key } = await newServerCertificate(authority, ['bank-pooler.default.svc'], lasting(30))
    const stringData = { 'tls.crt': certificate, 'tls.key': key, 'ca.crt': authority.certificate }
    await place.lab.apply(JSON.stringify({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'own' }, stringData }))
    // The test's clients verify the server with `ca.crt` of the Secret bank.tls, so that entry must contain the old and the new CA.
    const both = (await bank.secret('bank.ca', 'tls.crt')) + authority.certificate
    await place.lab.api.call('PATCH', `${NAMESPACE}/secrets/bank.tls`, { stringData: { 'ca.crt': both } })
    await unnoticed({ tls: { secretName: 'own', caFile: 'ca.crt' }, verifyServerCertificates: true })
    assert.equal(await protocols(), SECURE)
  },
)

scenario(
  'a REST certificate that the operator has renewed is served without replacing a pod, and deleting the Secret of the CA causes no client error',
  {},
  async () => {
    const [pods, [host]] = [await uids(), await bank.addresses('bank')]
    const served = async (): Promise<string | undefined> => {
      const socket = connect({ host, port: 8008, rejectUnauthorized: false })
      await once(socket, 'secureConnect')
      const serial = socket.getPeerX509Certificate()?.serialNumber
      socket.destroy()
      return serial
    }
    const first = await served()
    const authority = {
      certificate: await bank.secret('bank.ca', 'tls.crt'),
      key: await bank.secret('bank.ca', 'tls.key'),
    }
    const { certificate, key } = await newServerCertificate(authority, ['bank-pods'], lasting(30))
    const { errors } = await clients.during(async () => {
      await place.lab.api.call('PATCH', `${NAMESPACE}/secrets/bank.rest`, {
        stringData: { 'tls.crt': certificate, 'tls.key': key },
      })
      await eventually(
        'the operator renews it',
        async () => (await bank.secret('bank.rest', 'tls.crt')) !== certificate,
      )
      const { serialNumber } = new X509Certificate(await bank.secret('bank.rest', 'tls.crt'))
      assert.notEqual(serialNumber, first)
      await eventually('the agent serves it', async () => (await served()) === serialNumber)
      await kubectl(place.lab.api, ['delete', 'secret', 'bank.ca'])
      for (const name of ['bank.tls', 'bank.rest'])
        await eventually(
          `${name} trusts both CAs`,
          async () => (await bank.secret(name, 'ca.crt')).match(/BEGIN/g)?.length === 2,
        )
      await bank.change({ postgresql: { parameters: { max_connections: '150' } } })
      await bank.settled()
    })
    assert.deepEqual(errors, [])
    assert.deepEqual(await uids(), pods)
  },
)
