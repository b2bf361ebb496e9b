import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'node:test'
import { guardedClient } from './connection.ts'

const ANSWERS = {
  'an unknown authentication method': Buffer.from('520000000800000063', 'hex'),
  'an oversized message': Buffer.concat([Buffer.from('4e7fffffff', 'hex'), Buffer.alloc(40_000_000)]),
  'an endless series of messages': Buffer.from('6e00000004'.repeat(1_100_000), 'hex'),
}

for (const [name, answer] of Object.entries(ANSWERS))
  test(`the operator's connection fails with an error, and the operator does not crash, if a PostgreSQL server sends ${name}`, async (t) => {
    const server = createServer((socket) => socket.on('error', () => {}).once('data', () => socket.end(answer)))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.after(() => server.close())
    const client = guardedClient(t.signal, {
      ssl: false,
      host: '127.0.0.1',
      port: (server.address() as AddressInfo).port,
      user: 'postgres',
    })
    client.on('error', () => {})
    await assert.rejects(client.connect(), /cannot be read/)
  })
