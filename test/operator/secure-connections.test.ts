// Tests TLS between the members and the pooler on one cluster, while clients write.
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:tls'
import { agentAt } from '../../src/operator/observation.ts'
import { newAuthority, newServerCertificate } from '../../src/system/x509.ts'
import { Clients } from '../harness/operator/clients.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { behaviour, create, eventually, place, poolers, run, uids, useOperator } from './installation.ts'

let bank: ManagedCluster
let clients: Clients

useOperator({
  prepare: async () => {
    const spec = { users: { app: [] }, databases: { bank: 'app' }, connectionPooler: { numberOfInstances: 1 } }
    bank = await create('bank', { numberOfInstances: 2, secureConnections: false, ...spec })
    await bank.settled()
    clients = new Clients(place, bank, { service: 'bank-pooler', user: 'app', database: 'bank' })
    await clients.prepare()
  },
})

/** Changes the spec while clients write through the pooler. Asserts that no client sees an error and no transaction is lost. */
async function unnoticed(change: object): Promise<void> {
  const old = await poolers()
  await clients.unnoticed(async () => {
    await bank.change(change)
    await bank.settled()
    await eventually('one new pooler is left', async () => !new RegExp(` |${old}`).test(await poolers()))
  })
}

/** Returns the URL schemes (http, https) on which the leader's REST API answers, and the `sslmode` with which the replica and the pooler connect. */
async function protocols(): Promise<string> {
  const replica = (await bank.settled()) === 'bank-0' ? 'bank-1' : 'bank-0'
  const [address = ''] = await bank.addresses('bank')
  const ca = await bank.secret('bank.rest', 'ca.crt').catch(() => bank.secret('bank.ca', 'tls.crt'))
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

behaviour(
  'a cluster without TLS is unchanged while secureConnections is unset, and setting it turns TLS on without a client error',
  async () => {
    const pods = await uids(bank)
    await bank.change({ secureConnections: null })
    assert.equal(await protocols(), PLAIN)
    assert.deepEqual(await uids(bank), pods)
    await unnoticed({ secureConnections: true })
    assert.equal(await protocols(), SECURE)
  },
)

const DAY_MS = 86_400_000
const lasting = (days: number) => ({ fromMs: Date.now() - DAY_MS, untilMs: Date.now() + days * DAY_MS })

behaviour(
  'a REST certificate that the operator has renewed is served without replacing a pod, and deleting the Secret of the CA causes no client error',
  async () => {
    const [pods, [host]] = [await uids(bank), await bank.addresses('bank')]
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
      await bank.editSecret('bank.rest', { 'tls.crt': certificate, 'tls.key': key })
      await eventually(
        'the operator renews it',
        async () => (await bank.secret('bank.rest', 'tls.crt')) !== certificate,
      )
      const { serialNumber } = new X509Certificate(await bank.secret('bank.rest', 'tls.crt'))
      assert.notEqual(serialNumber, first)
      await eventually('the agent serves it', async () => (await served()) === serialNumber)
      await run('delete secret bank.ca')
      for (const name of ['bank.tls', 'bank.rest'])
        await eventually(
          `${name} trusts both CAs`,
          async () => (await bank.secret(name, 'ca.crt')).match(/BEGIN/g)?.length === 2,
        )
      await bank.change({ postgresql: { parameters: { max_connections: '150' } } })
      await bank.settled()
    })
    assert.deepEqual(errors, [])
    assert.deepEqual(await uids(bank), pods)
  },
)

behaviour(
  'a cluster that verifies certificates changes to a certificate of another CA without a client error',
  async () => {
    const authority = await newAuthority('other CA', lasting(30))
    const { certificate, key } = await newServerCertificate(authority, ['bank-pooler.default.svc'], lasting(30))
    const stringData = { 'tls.crt': certificate, 'tls.key': key, 'ca.crt': authority.certificate }
    await place.lab.apply(JSON.stringify({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'own' }, stringData }))
    // The test's clients verify the server with `ca.crt` of the Secret bank.tls, so that entry must contain the old and the new CA.
    const both = (await bank.secret('bank.tls', 'ca.crt')) + authority.certificate
    await bank.editSecret('bank.tls', { 'ca.crt': both })
    await unnoticed({ tls: { secretName: 'own', caFile: 'ca.crt' }, verifyServerCertificates: true })
    assert.equal(await protocols(), SECURE)
  },
)
