import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'node:test'
import { guardedClient } from './connection.ts'

const ANSWERS = {
  'an unknown way to log in': Buffer.from('520000000800000063', 'hex'),
  'a message without an end': Buffer.concat([Buffer.from('4e7fffffff', 'hex'), Buffer.alloc(40_000_000)]),
  'messages without an end': Buffer.from('6e00000004'.repeat(1_100_000), 'hex'),
}

for (const [name, answer] of Object.entries(ANSWERS))
  test(`a server that sends ${name} loses its connection, and the operator survives`, async (t) => {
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
