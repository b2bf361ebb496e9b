import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { TLSSocket } from 'node:tls'
import { type KeyPair, newAuthority, newServerCertificate } from '../../system/x509.ts'
import { inDatabase } from './leader-access.ts'

const validity = { fromMs: Date.now() - 86_400_000, untilMs: Date.now() + 86_400_000 }
const own = await newAuthority('shop CA', validity)
const LOGGED_IN = Buffer.from('5200000008000000005a0000000549', 'hex')

/**
 * Queries a server that lets every client in and answers no statement. The client's deadline passes as soon as the server gets a statement.
 * @param pair `null` for a server without TLS
 */
async function ask(t: TestContext, pair: KeyPair | null): Promise<unknown> {
  const time = new AbortController()
  const greet = (socket: Socket): void => {
    socket.write(pair ? 'S' : 'N')
    if (!pair) return
    const secure = new TLSSocket(socket, { isServer: true, cert: pair.certificate, key: pair.key })
    secure.on('error', () => {}).once('data', () => secure.once('data', () => time.abort()).write(LOGGED_IN))
  }
  const server = createServer((socket) => socket.on('error', () => {}).once('data', () => greet(socket)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  const login = { host: '127.0.0.1', port: (server.address() as AddressInfo).port, user: 'postgres' }
  const access = { login, expected: { ca: own.certificate, servername: 'shop' }, signal: time.signal }
  return inDatabase(access, 'postgres', (client) => client.query('SELECT 1'))
}

test('the operator logs in to no server that lacks the certificate of the cluster', async (t) => {
  await assert.rejects(ask(t, null), /does not support SSL/)
  await assert.rejects(
    ask(t, await newServerCertificate(await newAuthority('other CA', validity), ['shop'], validity)),
    /certificate/,
  )
  await assert.rejects(ask(t, await newServerCertificate(own, ['other'], validity)), /does not match/)
})

test("the operator's query fails with a timeout error if the server has not answered by the deadline", async (t) => {
  await assert.rejects(ask(t, await newServerCertificate(own, ['shop'], validity)), /takes too long/)
})
