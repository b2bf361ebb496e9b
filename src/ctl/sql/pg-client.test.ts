import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { pollUntil } from '../../ports/clock.ts'
import { systemClock } from '../../system/clock.ts'
import { pgClient } from './pg-client.ts'

/** The messages AuthenticationOk and ReadyForQuery. */
const WELCOME = Buffer.from('R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I', 'latin1')

test('a closed session releases its socket although the server never closes its own side', async (t) => {
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const port = String((server.address() as AddressInfo).port)
  const connecting = pgClient({}, systemClock).connect({ host: '127.0.0.1', port, user: 'u', sslmode: 'disable' })
  const [socket] = (await once(server, 'connection')) as [Socket]
  t.after(() => socket.destroy())
  socket.once('data', () => socket.write(WELCOME)).unref()
  const connected = await connecting
  assert.ok(connected.kind === 'connected')
  const isHeld = (): boolean => process.getActiveResourcesInfo().includes('TCPSocketWrap')
  assert.ok(isHeld())
  connected.session.close()
  await pollUntil(systemClock, { everyMs: 10, limitMs: 5000, signal: t.signal }, () => !isHeld())
  assert.ok(!isHeld(), 'a socket keeps the process alive')
})
