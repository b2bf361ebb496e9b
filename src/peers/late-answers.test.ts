import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { ManualClock } from '../../test/support/manual-clock.ts'
import { LogBook } from '../../test/support/real.ts'
import { budgetOf } from '../ports/clock.ts'
import { HttpPeers } from './peers.ts'

/** Lets the limit of one request expire while the server holds it. */
async function afterExpiry(t: TestContext) {
  const clock = new ManualClock()
  const client = { certfile: null, keyfile: null, keyfilePassword: null }
  const peers = new HttpPeers(
    { credentials: null, client, cacert: null, userAgent: 'test' },
    { clock, log: new LogBook() },
  )
  const server = createServer().listen(0, '127.0.0.1')
  t.after(() => {
    peers.close()
    server.close()
  })
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const ask = async () => {
    const reply = peers.ask(url, { method: 'GET', endpoint: 'patroni' }, budgetOf(clock, 200, t.signal))
    const [{ socket }, response] = (await once(server, 'request')) as [IncomingMessage, ServerResponse]
    return { reply, socket, response }
  }
  const first = await ask()
  await clock.advance(200)
  assert.deepEqual(await first.reply, { kind: 'silent', reason: 'timed out' })
  return { clock, first, ask }
}

test('a late answer is dropped, and its connection serves the next request', async (t) => {
  const { clock, first, ask } = await afterExpiry(t)
  first.response.end('late')
  await clock.advance(0)
  const second = await ask()
  second.response.end('fresh')
  assert.deepEqual(await second.reply, { kind: 'answered', status: 200, body: 'fresh' })
  assert.ok(second.socket === first.socket, 'a new connection was opened')
})

test('a connection on which no answer comes is closed two seconds after the limit', { timeout: 60_000 }, async (t) => {
  const { clock, first } = await afterExpiry(t)
  assert.equal(first.socket.destroyed, false)
  await Promise.all([once(first.socket, 'close'), clock.advance(2000)])
})
