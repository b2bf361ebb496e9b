import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts, LogBook, systemClock } from '../../../test/support/real.ts'
import { Haproxy } from './haproxy.ts'
import { parseServers, runtimeCommand } from './runtime.ts'

const skip = spawnSync('haproxy', ['-v']).status === 0 ? false : 'haproxy is not installed'
const log = new LogBook()
let folder = ''
let socket = ''
let port = 0
let proxy: ChildProcess | null = null
const servers: Server[] = []

/** Starts a server that sends its name to each client, and keeps the connection open. */
async function talker(name: string): Promise<number> {
  const server = createServer((client) => {
    client.on('error', () => {})
    client.write(name)
  })
  servers.push(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  return (server.address() as AddressInfo).port
}

async function session(): Promise<{ readonly name: string; readonly client: Socket }> {
  const client = connect(port, '127.0.0.1')
  client.on('error', () => {})
  const name = await new Promise<string>((resolve) => {
    client.once('data', (data) => resolve(String(data)))
    client.once('close', () => resolve('nobody'))
  })
  return { name, client }
}

let [a, b] = [0, 0]

before(async () => {
  if (skip) return
  folder = await mkdtemp(join(tmpdir(), 'haproxy-'))
  socket = join(folder, 'admin.sock')
  ;[port = 0] = await freePorts(1)
  ;[a, b] = [await talker('a'), await talker('b')]
  const file = join(folder, 'haproxy.cfg')
  await writeFile(
    file,
    `global
    stats socket ${socket} level admin
defaults
    mode tcp
    timeout connect 1s
    timeout client 1m
    timeout server 1m
listen primary
    bind 127.0.0.1:${port}
    server a 127.0.0.1:${a} check inter 1h
    server b 127.0.0.1:${b} check inter 1h
backend named
    server a localhost:${a} check inter 1h
`,
  )
  proxy = spawn('haproxy', ['-db', '-f', file], { stdio: 'ignore' })
  for (let i = 0; i < 200; i += 1) {
    if (await runtimeCommand(socket, 'show info').catch(() => '')) return
    await sleep(50)
  }
})

after(async () => {
  proxy?.kill('SIGKILL')
  for (const server of servers) server.close()
  if (folder !== '') await rm(folder, { recursive: true, force: true })
})

test('new sessions go to the new primary at once, and sessions on the old primary are ended', { skip }, async () => {
  const haproxy = new Haproxy({ socket, backend: 'primary' }, { clock: systemClock, log })
  for (const [member, at] of [
    ['a', a],
    ['b', b],
    ['a', a],
  ] as const) {
    const old = await session()
    const ended = new Promise((resolve) => old.client.once('close', resolve))
    assert.equal(await haproxy.routeTo({ host: '127.0.0.1', port: at, member }), true, log.lines.join('\n'))
    if (old.name !== member) await ended
    old.client.destroy()
    const { name, client } = await session()
    assert.equal(name, member)
    client.destroy()
  }
})

test('the primary is matched to an HAProxy server by host name too, not only by IP address', { skip }, async () => {
  const haproxy = new Haproxy({ socket, backend: 'named' }, { clock: systemClock, log })
  const isLed = await haproxy.routeTo({ host: 'localhost', port: a, member: 'a' })
  haproxy.close()
  assert.equal(isLed, true)
})

test("the router logs it if the HAProxy backend does not list the primary, or if HAProxy's socket is missing", {
  skip,
}, async () => {
  const haproxy = new Haproxy({ socket, backend: 'primary' }, { clock: systemClock, log })
  assert.equal(await haproxy.routeTo({ host: '127.0.0.1', port: 1, member: 'c' }), false)
  assert.ok(log.has('none of its servers is c at 127.0.0.1:1'))
  const away = new Haproxy({ socket: `${socket}.not`, backend: 'primary' }, { clock: systemClock, log })
  assert.equal(await away.routeTo({ host: '127.0.0.1', port: a, member: 'a' }), false)
  assert.ok(log.has('ENOENT'))
  haproxy.close()
  away.close()
})

test('the answer of "show servers state" is parsed by the names of its columns', () => {
  const answer = '1\n# be_id srv_name srv_addr srv_op_state srv_port\n3 db1 10.0.0.11 2 5432\n3 db2 10.0.0.12 0 5433\n'
  assert.deepEqual(parseServers(answer), [
    { name: 'db1', host: '10.0.0.11', port: 5432 },
    { name: 'db2', host: '10.0.0.12', port: 5433 },
  ])
  assert.deepEqual(parseServers("Can't find backend."), [])
})
