import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo, Server } from 'node:net'
import { after, before, beforeEach, test } from 'node:test'
import { type Certificates, makeCertificates } from '../../../test/support/certificates.ts'
import { systemClock } from '../../system/clock.ts'
import type { RestAccess } from '../configuration/configuration.ts'
import type { MemberAnswer, MemberCall } from '../session.ts'
import { httpMemberApi } from './member-api.ts'

const NOBODY: RestAccess = {
  credentials: null,
  insecure: false,
  cacert: null,
  certfile: null,
  keyfile: null,
  keyfilePassword: null,
}
let certificates: Certificates
const requests: string[] = []
let handle: (request: IncomingMessage, response: ServerResponse) => void
const plain = createServer((request, response) => receive(request, response))
const servers: Server[] = [plain]

function receive(request: IncomingMessage, response: ServerResponse): void {
  requests.push(`${request.method} ${request.url}`)
  handle(request, response)
}

function listen(server: Server): Promise<number> {
  return new Promise((resolve) => {
    server.listen(0, '127.0.0.1', () => resolve((server.address() as AddressInfo).port))
  })
}

/** Starts a member that presents this certificate, and returns its URL. */
async function secure(pair: { readonly cert: string; readonly key: string }): Promise<string> {
  const options = { cert: readFileSync(pair.cert), key: readFileSync(pair.key), ca: readFileSync(certificates.ca) }
  const server = createTlsServer({ ...options, requestCert: true, rejectUnauthorized: false }, (request, response) => {
    const socket = request.socket as unknown as { authorized: boolean }
    response.end(socket.authorized ? 'certified' : 'anonymous')
  })
  servers.push(server)
  return `https://127.0.0.1:${await listen(server)}/patroni`
}

let url = ''
before(async () => {
  certificates = makeCertificates()
  url = `http://127.0.0.1:${await listen(plain)}/patroni`
})
beforeEach(() => {
  requests.length = 0
  handle = (_, response) => response.end('fine')
})
after(() => {
  for (const server of servers) server.close()
  certificates.remove()
})

const GET: MemberCall = { method: 'GET', endpoint: null, body: null, limitMs: 5000 }
const POST: MemberCall = { method: 'POST', endpoint: 'restart', body: {}, limitMs: 5000 }

function call(to: string, request: MemberCall, access: Partial<RestAccess> = {}): Promise<MemberAnswer> {
  const api = httpMemberApi({ ...NOBODY, ...access }, systemClock, '5.0.0', new AbortController().signal)
  return api.call(to, request)
}

const bodyOf = (answer: MemberAnswer): string => (answer.kind === 'answered' ? answer.body : answer.kind)

test("2.6 a request goes to the member's REST URL with its path replaced by the endpoint, and is not sent if that URL is invalid", async () => {
  assert.deepEqual(await call(url, GET), { kind: 'answered', status: 200, body: 'fine' })
  await call(url, POST)
  assert.deepEqual(requests, ['GET /patroni', 'POST /restart'])
  assert.equal((await call('not a url', GET)).kind, 'not sent')
  assert.equal((await call('ftp://h/patroni', GET)).kind, 'not sent')
})

test('2.6 after a connection breaks with the request sent, only an idempotent request is repeated', async () => {
  handle = (request) => request.socket.destroy()
  assert.equal((await call(url, GET)).kind, 'unknown')
  assert.equal(requests.length, 3)
  requests.length = 0
  const broken = await call(url, POST)
  assert.equal(broken.kind, 'unknown')
  assert.match(broken.kind === 'unknown' ? broken.reason : '', /^http:\/\/127.0.0.1:\d+: .+/)
  assert.equal(requests.length, 1)
})

test('2.6 a refused connection is reported as "not sent"', async () => {
  const closed = createServer()
  const port = await listen(closed)
  await new Promise((resolve) => closed.close(resolve))
  assert.equal((await call(`http://127.0.0.1:${port}/patroni`, POST)).kind, 'not sent')
})

test('12.3 a request to a server that does not answer ends at its time limit with an unknown outcome, and is not repeated', async () => {
  handle = () => {}
  const answer = await call(url, { ...GET, limitMs: 200 })
  assert.match(answer.kind === 'unknown' ? answer.reason : '', /timed out$/)
  assert.equal(requests.length, 1)
})

test('2.6 a redirect to the same host is followed, but a redirect to another host is not, so that credentials never leave the host', async () => {
  handle = (request, response) => {
    if (request.url === '/here') response.end('followed')
    else response.writeHead(307, { location: '/here' }).end()
  }
  assert.equal(bodyOf(await call(url, GET)), 'followed')
  handle = (_, response) => void response.writeHead(307, { location: 'http://localhost:1/' }).end('elsewhere')
  assert.deepEqual(await call(url, GET), { kind: 'answered', status: 307, body: 'elsewhere' })
  handle = (_, response) => void response.writeHead(307, { location: '/again' }).end('again')
  assert.equal((await call(url, GET)).kind, 'answered')
})

test('2.6 the server is verified according to cacert, insecure and the client certificate', async () => {
  const { ca, stranger, server, misnamed, client } = certificates
  const good = await secure(server)
  const misnamedUrl = await secure(misnamed)
  const certfile = client.cert
  const keyfile = client.key
  const cases: readonly (readonly [string, string, Partial<RestAccess>, string])[] = [
    ['trusted', good, { cacert: ca }, 'anonymous'],
    ['trusted by somebody else', good, { cacert: stranger.cert }, 'not sent'],
    ['not trusted', good, {}, 'not sent'],
    ['another host', misnamedUrl, { cacert: ca }, 'not sent'],
    ['insecure', misnamedUrl, { insecure: true }, 'anonymous'],
    ['client certificate', good, { cacert: ca, certfile, keyfile }, 'certified'],
    ['client certificate in one file', good, { cacert: ca, certfile: client.both }, 'certified'],
    ['client certificate, another host', misnamedUrl, { cacert: ca, certfile, keyfile }, 'not sent'],
    ['client certificate, insecure', misnamedUrl, { cacert: ca, certfile, keyfile, insecure: true }, 'certified'],
    [
      'client certificate, insecure: the certificate chain of the server is still verified',
      good,
      { cacert: stranger.cert, certfile, keyfile, insecure: true },
      'not sent',
    ],
    [
      'encrypted key',
      good,
      { cacert: ca, certfile, keyfile: certificates.lockedKey.key, keyfilePassword: certificates.lockedKey.password },
      'certified',
    ],
    ['a file that is missing', good, { cacert: '/missing/ca.crt' }, 'not sent'],
  ]
  for (const [title, to, access, expected] of cases) assert.equal(bodyOf(await call(to, GET, access)), expected, title)
})

test('2.6 a self-signed certificate is trusted when it is named as the CA', async () => {
  const to = await secure(certificates.stranger)
  assert.equal(
    bodyOf(
      await call(to, GET, { cacert: certificates.stranger.cert, certfile: certificates.client.both, insecure: true }),
    ),
    'certified',
  )
})

test('a request for one member is not sent if an agent of another name answers, but is sent if the agent reports no name', async () => {
  const sentTo = async (status: string): Promise<readonly string[]> => {
    handle = (_, response) => response.end(status)
    const answer = await call(url, { ...POST, only: { name: 'n2' } })
    return [answer.kind, ...requests.splice(0)]
  }
  assert.deepEqual(await sentTo('{"patroni":{"name":"n1"}}'), ['not sent', 'GET /patroni'])
  for (const status of ['{"patroni":{"name":"n2"}}', '{"patroni":{"version":"2.1.0"}}', 'no JSON'])
    assert.deepEqual(await sentTo(status), ['answered', 'GET /patroni', 'POST /restart'], status)
})

test('a request is not sent to a member of the same name in another cluster, nor to an agent that reports no name at a REST address that may reach the wrong member, such as a shared one', async () => {
  const outcome = async (patroni: object, more: { cluster?: string; mustConfirmName?: boolean }): Promise<string> => {
    handle = (_, response) => response.end(JSON.stringify({ patroni }))
    const answer = await call(url, { ...POST, only: { name: 'n2', ...more } })
    assert.equal(requests.splice(0).includes('POST /restart'), answer.kind === 'answered')
    return answer.kind === 'answered' ? 'sent' : answer.reason
  }
  assert.match(await outcome({ name: 'n2', scope: 'billing' }, { cluster: 'orders' }), /of the cluster billing\. Set/)
  for (const cluster of ['orders', 'service/orders', 'orders/0'])
    assert.equal(await outcome({ name: 'n2', scope: 'orders' }, { cluster, mustConfirmName: true }), 'sent')
  assert.match(await outcome({}, { mustConfirmName: true }), /does not tell its name/)
})
