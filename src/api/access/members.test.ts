import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import type { MemberStatus } from '../../ports/control.ts'
import type { Service } from '../server/service.ts'
import { ask, shown } from '../testing/ask.ts'
import { ManualClock, realClock } from '../testing/clocks.ts'
import { fakeAgent, HEALTHY_KEYS, keptLog, restConfig, statusOf, viewOf } from '../testing/fake-agent.ts'
import { Allowlist, type Names } from './allowlist.ts'
import { isUnprotected } from './guard.ts'
import { isMembersHost } from './members.ts'
import { peerUserId } from './socket-owner.ts'

const N2 = { api_url: 'http://10.0.0.2:8008/patroni', conn_url: 'postgres://10.1.0.2:5432/postgres' }
const VIEW = viewOf({ ...HEALTHY_KEYS, 'members/n2': N2 })
const NO_DNS: Names = { addresses: () => new Promise(() => {}) }

function asker(status: Partial<MemberStatus>, more: object = {}, insight: object = {}) {
  const agent = fakeAgent(statusOf(status))
  const control = { ...agent, ...more, insight: { ...agent.insight, ...insight } }
  const service = { control, clock: new ManualClock(), allowlist: new Allowlist(NO_DNS, realClock, keptLog()) }
  return (remoteAddress: string, lookupMs?: number) =>
    isMembersHost({ remoteAddress, localAddress: '10.0.0.1' }, service as unknown as Service, lookupMs)
}

test("any of the user's own rules replaces the rule of the members' hosts", () => {
  assert.equal(isUnprotected(restConfig()), true)
  for (const choice of [
    { allowlist: ['0.0.0.0/0'] },
    { allowlistIncludeMembers: true },
    { authentication: { username: 'a', password: 'b' } },
    { certfile: 'x.pem', verifyClient: 'optional' as const },
  ])
    assert.equal(isUnprotected(restConfig(choice)), false)
})

test("loopback, this host, both addresses of a member and the partner site's hosts are admitted, and no other", async () => {
  const isMember = asker({ view: VIEW, dynamicConfig: { partner_site: { host: '10.5.0.1, 10.5.0.2' } } })
  for (const address of ['127.0.0.6', '::1', '::ffff:127.0.0.1', '10.0.0.1', '10.0.0.2', '10.1.0.2', '10.5.0.2'])
    assert.equal(await isMember(address), true, address)
  assert.equal(await isMember('10.9.9.9'), false)
})

test('a member stays admitted without the DCS, and after its key has expired', async () => {
  assert.equal(await asker({ view: null }, { knownMembers: () => ({ n2: N2.api_url }) })('10.0.0.2'), true)
  assert.equal(await asker({ view: null, failsafeTopology: { n2: N2.api_url } })('10.0.0.2'), true)
  assert.equal(
    await asker({}, {}, { lostMembers: () => [{ name: 'n9', apiUrl: 'http://10.0.0.9' }] })('10.0.0.9'),
    true,
  )
})

test('a member that has just joined, or is of another Citus group, is found by one read of the DCS', async () => {
  let reads = 0
  const freshView = async () => (++reads > 0 ? viewOf({ 'members/n8': { api_url: 'http://10.0.0.8:8008' } }) : null)
  const isMember = asker({ view: VIEW }, { relatedMembers: async () => ['http://10.7.0.1:8008'] }, { freshView })
  assert.deepEqual(
    [await isMember('10.0.0.8'), await isMember('10.7.0.1'), await isMember('10.9.9.9')],
    [true, true, false],
  )
  assert.equal(reads, 1)
})

test('an agent that knows no member, or cannot resolve one, says that it cannot tell', async () => {
  assert.equal(await asker({ view: null })('10.0.0.2', 1), null)
  assert.equal(
    await asker({ view: viewOf({ 'members/n2': { api_url: 'http://n2.example:8008' } }) })('10.0.0.2', 1),
    null,
  )
})

test('a failsafe request from an unknown address counts only for a member that leads, and brings no slots and no address', async () => {
  const claim = { name: 'n2', api_url: N2.api_url, conn_url: 'postgres://192.0.2.9:5432/postgres', slots: { cdc: 9 } }
  const sent = async (
    isStranger: true | null,
    leaderStatus: number,
    body: typeof claim,
    view: typeof VIEW | null = VIEW,
  ) => {
    const agent = fakeAgent(statusOf({ view, settings: { ...statusOf().settings, failsafeMode: true } }))
    let received: unknown = null
    agent.receiveFailsafe = (message) => {
      received = message
      return { status: 200, body: 'Accepted', lsn: null }
    }
    agent.insight.ask = async () => ({ kind: 'answered', status: leaderStatus, body: '' })
    const { status } = await ask('POST /failsafe', body, { agent, caller: { isStranger: async () => isStranger } })
    return status === 200 ? received : status
  }
  assert.deepEqual(await sent(true, 200, claim), { name: 'n2', ...N2 })
  assert.equal(await sent(true, 503, claim), 403)
  assert.equal(await sent(true, 200, { ...claim, api_url: 'http://192.0.2.9:8008/patroni' }), 403)
  assert.deepEqual(await sent(null, 503, claim), { name: 'n2', ...N2 })
  assert.deepEqual(await sent(null, 503, claim, null), {
    name: 'n2',
    ...N2,
    conn_url: 'postgres://10.0.0.2:5432/postgres',
  })
})

test('a caller on another host cannot make the rejoin check run programs from a directory that others can write', async () => {
  const agent = { ...fakeAgent(), obstaclesToRejoin: async () => [] }
  const check = (dir: string) =>
    ask(
      'POST /rejoin-check',
      { major: 17, bytes: 1, bin_dir: dir },
      { agent, caller: { mayRunPrograms: async () => false } },
    )
  assert.match(shown(await check('/tmp')), /^403 .*bin_dir \/tmp/)
  assert.equal((await check('/usr/bin')).status, 200)
})

test('the owner of a local connection is found, but not once it has closed its socket', async () => {
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [socket] = (await once(server, 'connection')) as [Socket]
  try {
    assert.equal(await peerUserId(socket), process.geteuid?.())
    const { localAddress, localPort, remotePort } = socket
    assert.equal(await peerUserId({ localAddress, localPort, remotePort, remoteAddress: '192.0.2.9' }), null)
    client.destroy()
    await once(socket.resume(), 'end')
    assert.equal(await peerUserId(socket), null)
  } finally {
    socket.destroy()
    server.close()
  }
})
