import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { until } from './wait.ts'
import { Ledger, WRITE_LIMIT_MS, WritingClient } from './writing-client.ts'

const LIMIT_MS = 60_000
const READY = 'Z\0\0\0\x05I'

test("an acknowledgement that arrives after the client's timeout is recorded, and stop() does not wait for a server that does not answer", async (t) => {
  // This fake server accepts logins, and answers a statement only when the test writes the answer to its socket.
  const asked: Socket[] = []
  const server = createServer((socket) =>
    socket.on('error', () => {}).once('data', () => socket.once('data', () => asked.push(socket)).write(READY)),
  ).listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const ledger = new Ledger('rows')
  let [failures, allowed] = [0, 1]
  const client = new WritingClient({
    target: () => ({ name: 'n1', server: { port, user: 'app', password: '' } }),
    work: (session, node) => ledger.write(node, () => session.query('INSERT', [], WRITE_LIMIT_MS)),
    attempted: (error) => void (failures += Number(error !== null)),
    isIdle: () => failures >= allowed,
    everyMs: 1,
    patienceMs: 10,
    connectMs: LIMIT_MS,
  })
  t.after(() => client.cut())
  await until('the first statement is overdue', LIMIT_MS, () => failures === 1 && asked[0])
  asked[0]?.write(`C\0\0\0\x0fINSERT 0 1\0${READY}`)
  await until('its acknowledgement is recorded', LIMIT_MS, () => ledger.acknowledged[0]?.seq === 1)
  allowed = 3
  await until('only the newest overdue session is open', LIMIT_MS, () => failures === 3 && asked[2] && asked[1]?.closed)
  assert.equal(asked[2]?.closed, false)
  await client.stop()
  await until('all sessions are closed', LIMIT_MS, () => asked.every(({ closed }) => closed))
  assert.equal(ledger.acknowledged.length, 1)
})
