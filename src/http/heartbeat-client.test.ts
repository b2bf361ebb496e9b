import assert from 'node:assert/strict'
import { getEventListeners, once } from 'node:events'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import net, { type AddressInfo, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { makeCertificates } from '../../test/support/certificates.ts'
import { systemClock as clock } from '../../test/support/real.ts'
import { type Instant, later } from '../cluster/time.ts'
import { budgetOf, withBudget } from '../ports/clock.ts'
import { parseAnswer } from './answer.ts'
import { HeartbeatClient } from './heartbeat-client.ts'
import { loadTls, NO_TLS_FILES, type TlsClientFiles } from './tls.ts'

const never = new AbortController().signal
const ok = (body: string): string => `HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n${body}`

function clientOf(t: TestContext, files: Partial<TlsClientFiles> = {}, now = (): Instant => clock.now()) {
  const tls = () => loadTls({ ...NO_TLS_FILES, ...files }, 'chain')
  const credentials = { username: 'a', password: 'ü' }
  const client = new HeartbeatClient('/beat', { tls, credentials, userAgent: 'test' }, { ...clock, now })
  t.after(() => client.close())
  const post = async (url: string, body = '', budget = budgetOf(clock, 30_000, never)): Promise<string> => {
    const reply = await client.post(url, body, budget)
    return reply.kind === 'answered' ? `${reply.status} ${reply.body}` : reply.reason
  }
  return { client, post }
}

async function listen(t: TestContext, server: net.Server, scheme = 'http') {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket.on('error', () => {})))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return { sockets, url: `${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}/patroni` }
}

/** This server uses chunked encoding, as a proxy may. */
const echo: http.RequestListener = (request, response) => {
  response.write(`${request.method} ${request.url} ${request.headers.authorization} `)
  request.pipe(response)
}
const ECHO = `200 POST /beat Basic ${Buffer.from('a:ü').toString('base64')} `

test('an answer is parsed only once it is complete, wherever the stream is split', () => {
  for (const [text, status, body, isReusable] of [
    [ok('abc'), 200, 'abc', true],
    [`HTTP/1.1 100 Continue\r\n\r\n${ok('abc')}`, 200, 'abc', true],
    ['HTTP/1.1 409 No\r\nconnection: Close\r\ncontent-length:0\r\n\r\n', 409, '', false],
    ['HTTP/1.0 200\r\nContent-Length: 2\r\n\r\n\xc3\xbc', 200, 'ü', false],
    ['HTTP/1.1 204 Empty\r\n\r\n', 204, '', true],
    ['HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1;x\r\na\r\n2\r\nbc\r\n0\r\nA: b\r\n\r\n', 200, 'abc', true],
  ] as const) {
    assert.deepEqual(parseAnswer(text, false), { kind: 'answer', status, body, isReusable })
    assert.deepEqual(parseAnswer(`${text}x`, false), { kind: 'answer', status, body, isReusable: false })
    for (let cut = 0; cut < text.length; cut += 1)
      assert.equal(parseAnswer(text.slice(0, cut), true).kind, 'incomplete')
  }
  const untilClosed = 'HTTP/1.0 501 No\r\n\r\nabc'
  assert.equal(parseAnswer(untilClosed, false).kind, 'incomplete')
  assert.deepEqual(parseAnswer(untilClosed, true), { kind: 'answer', status: 501, body: 'abc', isReusable: false })
})

test('an answer with an ambiguous or invalid length is malformed', () => {
  for (const rest of [
    'Content-Length: 1\r\nContent-Length: 2\r\n\r\nab',
    'Content-Length: -1\r\n\r\n',
    'Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n',
    'Transfer-Encoding: gzip\r\n\r\n',
    'Transfer-Encoding: chunked\r\n\r\n-5\r\n',
    'Transfer-Encoding: chunked\r\n\r\n1\r\nabc\r\n',
  ])
    assert.equal(parseAnswer(`HTTP/1.1 200 OK\r\n${rest}`, false).kind, 'malformed', rest)
  assert.equal(parseAnswer('SSH-2.0\r\n\r\n', false).kind, 'malformed')
})

test('consecutive requests share a connection, and concurrent ones have one each', async (t) => {
  const { url, sockets } = await listen(t, http.createServer(echo))
  const { post } = clientOf(t)
  for (const body of ['ä', 'x'.repeat(10_000), '']) assert.equal(await post(url, body), ECHO + body)
  assert.equal(sockets.length, 1)
  assert.deepEqual(await Promise.all([post(url, '1'), post(url, '2')]), [`${ECHO}1`, `${ECHO}2`])
  assert.equal(sockets.length, 2)
})

test('a late or unsolicited answer is never taken for the answer to the next request, and no request is sent twice', async (t) => {
  const seen: string[] = []
  let react = (_socket: Socket, _body: string): unknown => null
  const server = net.createServer((socket) =>
    socket.on('data', (data) => {
      seen.push(String(data).slice(-1))
      react(socket, String(data).slice(-1))
    }),
  )
  const { url, sockets } = await listen(t, server)
  const { post, client } = clientOf(t)
  const stop = new AbortController()
  react = (socket, body) => {
    stop.abort()
    socket.write(ok(body))
  }
  assert.equal(await post(url, '1', budgetOf(clock, 30_000, stop.signal)), 'cancelled')
  react = (socket, body) => socket.write(ok(body) + ok('stale'))
  assert.equal(await post(url, '2'), '200 2')
  react = (socket, body) => socket.write(ok(body))
  assert.equal(await post(url, '3'), '200 3')
  await new Promise((resolve) => sockets[2]?.once('close', resolve).write(ok('stale')))
  assert.equal(await post(url, '4'), '200 4')
  react = (socket) => socket.end(ok('cut').slice(0, -1))
  assert.equal(await post(url, '5'), 'the connection was closed before the answer ended')
  react = (socket) => socket.write(ok('x'.repeat(70_000)))
  assert.match(await post(url, '6'), /longer than/)
  react = () => client.close()
  assert.equal(await post(url, '7'), 'cancelled')
  assert.deepEqual([seen.join(''), sockets.length], ['1234567', 6])
  react = () => null
  assert.equal(await withBudget(clock, 20, never, (budget) => post(url, '8', budget)), 'timed out')
  server.close()
  assert.match(await post(url), /ECONNREFUSED/)
  assert.match(await post('ftp://127.0.0.1'), /not an HTTP URL/)
})

test('a request past its deadline times out when the next request is made or when its late answer arrives, and no abort listener is left behind', async (t) => {
  let now = 0 as Instant
  let react = (_socket: Socket): unknown => null
  const server = net.createServer((socket) => socket.on('data', () => react(socket)))
  const { url, sockets } = await listen(t, server)
  const { post, client } = clientOf(t, {}, () => now)
  const { signal } = new AbortController()
  const beat = (): Promise<string> => post(url, '', { deadline: later(now, 1000), signal })
  const unanswered = beat()
  await new Promise((resolve) => (react = resolve))
  now = later(now, 1000)
  react = (socket) => socket.write(ok('yes'))
  assert.deepEqual(await Promise.all([unanswered, beat()]), ['timed out', '200 yes'])
  assert.equal(await beat(), '200 yes')
  assert.deepEqual([sockets.length, getEventListeners(signal, 'abort').length], [2, 1])
  const late = beat()
  now = later(now, 1000)
  assert.equal(await late, 'timed out')
  assert.equal(await beat(), '200 yes')
  client.close()
  assert.deepEqual([sockets.length, getEventListeners(signal, 'abort').length], [3, 0])
})

test("the client verifies the server's certificate, and a new connection presents the client certificate that is configured at that time", async (t) => {
  const certificates = makeCertificates()
  t.after(() => certificates.remove())
  const { ca, server, client, stranger } = certificates
  const files = { ca: readFileSync(ca), cert: readFileSync(server.cert), key: readFileSync(server.key) }
  const { url, sockets } = await listen(t, https.createServer({ ...files, requestCert: true }, echo), 'https')
  assert.match(await clientOf(t, { cacert: stranger.cert, ...client }).post(url), /certificate|issuer|self/)
  assert.match(await clientOf(t, { cacert: '/nonexistent' }).post(url), /cannot read/)
  const own: { cacert: string; cert?: string; key?: string } = { cacert: ca }
  const { post } = clientOf(t, own)
  assert.doesNotMatch(await post(url), /^200/)
  Object.assign(own, client)
  for (const body of ['1', 'x'.repeat(10_000)]) assert.equal(await post(url, body), ECHO + body)
  assert.equal(sockets.length, 3)
})
