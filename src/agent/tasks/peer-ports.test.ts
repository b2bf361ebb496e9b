import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'node:test'
import { Scene } from '../../ha/testing/scene.ts'
import type { MemberReply } from '../../ports/insight.ts'
import { PeerPorts } from './peer-ports.ts'

test('a standby reports the REST and PostgreSQL ports of other standbys that it cannot reach, until they can be reached again', async (t) => {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const s = new Scene().leader('b').member('c', { conn_url: `postgres://127.0.0.2:${port}/postgres` })
  await s.cycle()
  const asked: string[] = []
  let reply: MemberReply = { kind: 'silent', reason: 'timed out' }
  const ask = async (url: string): Promise<MemberReply> => {
    asked.push(url)
    return reply
  }
  const ports = new PeerPorts({ ha: s.ha, ask, signal: new AbortController().signal })
  await ports.check()
  assert.deepEqual(await ports.unreached(), [
    { member: 'c', port: 'rest' },
    { member: 'c', port: 'postgres' },
  ])
  assert.deepEqual(asked, ['http://c:8008/patroni', 'http://c:8008/patroni'])

  await s.member('c', { conn_url: `postgres://127.0.0.1:${port}/postgres` }).cycle()
  reply = { kind: 'answered', status: 503, body: '' }
  s.nowMs += 2000
  await ports.check()
  assert.deepEqual([await ports.unreached(), asked.length], [[], 3])
})
