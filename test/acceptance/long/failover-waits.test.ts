import assert from 'node:assert/strict'
import { once } from 'node:events'
import { symlinkSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { armedPrimary } from '../../harness/fast-failover.ts'
import type { ConfigDocument, Member } from '../../harness/member.ts'
import { processTree, signalAll } from '../../harness/processes.ts'
import { until } from '../../harness/wait.ts'

const LIMIT_MS = 90_000

async function clusterOf(t: TestContext, dcs: ConfigDocument) {
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'orders',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 9 },
    purpose: 'waits',
    dcs,
  })
  t.after(() => cluster.destroy())
  const status = async (): Promise<string> => (await ctl(cluster, ['status'])).stdout.replace(/\s+/g, ' ')
  return { cluster, status, n1: cluster.member('n1'), n2: cluster.member('n2'), n3: cluster.member('n3') }
}

const serverOf = (member: Member) => processTree(member.postmasterPid() ?? assert.fail())
const agentAndGuardsOf = (member: Member) =>
  processTree(member.agentPid ?? assert.fail()).filter((pid) => !serverOf(member).includes(pid))
const isStandby = async (member: Member) => (await member.sql('SELECT pg_is_in_recovery() AS r'))[0]?.['r']

/** The other members reach this member's PostgreSQL through a relay that delays each direction. */
async function moveAway(t: TestContext, member: Member, oneWayMs: number): Promise<void> {
  const pass = (from: Socket, to: Socket) =>
    from
      .on('data', (chunk) => setTimeout(() => to.write(chunk), oneWayMs))
      .on('close', () => setTimeout(() => to.destroy(), oneWayMs))
      .on('error', () => {})
  const relay = createServer({ noDelay: true }, (client) => {
    const server = connect({ host: member.server.host, port: member.server.port, noDelay: true })
    pass(client, server)
    pass(server, client)
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  t.after(() => relay.close())
  Object.assign(member.config['postgresql'] as ConfigDocument, {
    connect_address: `127.0.0.1:${(relay.address() as AddressInfo).port}`,
  })
}

for (const isFast of [true, false])
  test(`no standby is promoted beside an answering primary ${isFast ? 'that is 200 ms away and has lost its agent and guards, with fast failover' : 'that has lost its agent, with fence.mode off'}`, async (t) => {
    const { cluster, status, n1, n2, n3 } = await clusterOf(t, { fast_failover: isFast })
    if (isFast) await moveAway(t, n1, 100)
    else n1.config['fence'] = { mode: 'off' }
    await cluster.bootstrap(LIMIT_MS)
    if (isFast) assert.equal(await armedPrimary(cluster, LIMIT_MS), n1)
    signalAll(agentAndGuardsOf(n1), 'SIGKILL')
    await until(
      'both standbys have decided',
      LIMIT_MS,
      () =>
        [n2, n3].every((one) => one.logSince().includes('no lease guard has stopped it')) ||
        [n2, n3].some((one) => one.logSince().includes('promoted self')),
    )
    assert.deepEqual([await isStandby(n2), await isStandby(n3)], [true, true])
    const screen = await status()
    t.diagnostic(screen)
    assert.match(screen, /n1 still is a primary without an agent.* start its agent, or stop it/)
    await n1.sql('CREATE TABLE kept ()')
    await until('n2 still streams', LIMIT_MS, () => n2.sql('SELECT FROM kept'))
    await n1.start()
    await (await cluster.healthy(LIMIT_MS)).sql('SELECT FROM kept')
  })

test('in strict quorum mode, a preferred winner that cannot be promoted passes the lock on, and confirms the commits of its successor', async (t) => {
  const { cluster, status, n1, n2, n3 } = await clusterOf(t, {
    synchronous_mode: 'quorum',
    synchronous_mode_strict: true,
    fast_failover: true,
  })
  n2.config['tags'] = { failover_priority: 2 }
  await cluster.bootstrap(LIMIT_MS)
  await armedPrimary(cluster, LIMIT_MS)
  await n1.sql('CREATE TABLE kept ()')
  await until(
    'both standbys vote',
    LIMIT_MS,
    async () => (await cluster.rows()).filter(({ role }) => role === 'quorum_standby').length === 2,
  )
  // The agent cannot write the file that asks for the promotion.
  symlinkSync('/nonexistent/promote', join(n2.dataDir, 'promote'))
  await n1.killHost()
  await until('status names the wait', LIMIT_MS, async () =>
    /n2 has the leader lock and is not promoted yet.* it passes the leader lock/.test(await status()),
  )
  t.diagnostic(await status())
  await until('n3 is promoted', LIMIT_MS, async () => !(await isStandby(n3)))
  await n3.sql('INSERT INTO kept DEFAULT VALUES', [], LIMIT_MS)
  assert.equal(await isStandby(n2), true)
})

test('a stale standby that returns first from a partition waits for the standby with more WAL', async (t) => {
  const { cluster, n1, n2, n3 } = await clusterOf(t, {})
  await cluster.bootstrap(LIMIT_MS)
  const cutOff = (member: Member) => {
    const pids = [...agentAndGuardsOf(member), ...serverOf(member)]
    signalAll(pids, 'SIGSTOP')
    return () => signalAll(pids, 'SIGCONT')
  }
  const returnN2 = cutOff(n2)
  await n1.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = 'n2'")
  await n1.sql('CREATE TABLE kept AS SELECT generate_series(1, 200)')
  await until('n3 has the rows', LIMIT_MS, () => n3.sql('SELECT FROM kept'))
  const returnN3 = cutOff(n3)
  await n1.killHost()
  await until(
    'all keys have expired',
    LIMIT_MS,
    async () => (await ctl(cluster, ['list', '-f', 'json'])).stdout.trim() === '[]',
  )
  returnN2()
  await until('n2 has decided', LIMIT_MS, () => /may be starting, and have no key|promoted self/.test(n2.logSince()))
  returnN3()
  assert.equal((await (await cluster.writable(LIMIT_MS)).sql('SELECT FROM kept')).length, 200)
})
