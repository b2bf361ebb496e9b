import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { afterEach } from 'node:test'
import { Cluster, type ClusterOptions } from '../harness/cluster.ts'
import type { Member } from '../harness/member.ts'
import { freePorts } from '../harness/ports.ts'
import { processTree, signalAll } from '../harness/processes.ts'
import { synchronousAre } from '../harness/sited-cluster.ts'
import { query } from '../harness/sql.ts'
import { TcpRelay } from '../harness/tcp-relay.ts'
import { until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { story } from '../support/story.ts'

const STEP_MS = 60_000
const ROWS = 50

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 240_000)

afterEach(() => cluster?.destroy())

async function create(members: readonly string[], dcs: NonNullable<ClusterOptions['dcs']>): Promise<Member[]> {
  const timing = { ttl: 30, loopWait: 1, retryTimeout: 10 }
  cluster = await Cluster.create({ checkout: process.cwd(), scope: 'votes', purpose: 'votes', members, timing, dcs })
  return cluster.members
}

/**
 * Waits until PostgreSQL counts these voters as synchronous standbys. The sync key names a new voter before `synchronous_standby_names` does, and an
 * agent that the test freezes between the two steps would never update that setting.
 */
async function awaitVoters(names: string): Promise<void> {
  await synchronousAre(cluster, names.split(','))
}

async function start(voters: string): Promise<void> {
  await cluster.bootstrap(STEP_MS)
  await awaitVoters(voters)
  await cluster.member('a').sql('CREATE TABLE orders (id int)')
}

async function commitRows(primary: Member): Promise<void> {
  for (let id = 1; id <= ROWS; id += 1) await primary.sql('INSERT INTO orders VALUES ($1)', [id])
}

async function rowsOn(member: Member): Promise<unknown> {
  return (await member.sql('SELECT count(*)::int AS rows FROM orders'))[0]?.['rows']
}

function serverProcesses(member: Member): readonly number[] {
  const pid = member.postmasterPid()
  assert.ok(pid !== null)
  return processTree(pid)
}

/** Freezes the primary's host at a moment when `b` and `c` have received the same WAL. */
async function freezeWhenLevel(primary: Member): Promise<void> {
  const host = [primary.agentPid, primary.postmasterPid()].flatMap((pid) => (pid === null ? [] : processTree(pid)))
  const position = async (name: string) =>
    (await cluster.member(name).sql('SELECT pg_last_wal_receive_lsn()::text AS at'))[0]?.['at']
  await until('both standbys are level', STEP_MS, async () => {
    signalAll(host, 'SIGCONT')
    await primary.sql('SELECT 1')
    primary.freezeHost()
    return (await position('b')) === (await position('c'))
  })
}

/** Deletes the leader key, as if its lease had expired. */
function expireLock(): Promise<void> {
  return cluster.store.delete(cluster.key('leader'))
}

told(
  'in quorum mode, a failover loses no commit although the only standby that has the commits was restarted and has not replayed them yet',
  async () => {
    const [a, b] = await create(['a', 'b', 'c'], { synchronous_mode: 'quorum' })
    assert.ok(a && b)
    // The apply delay simulates a long replay after the start.
    Object.assign(b.config['postgresql'] as object, { recovery_conf: { recovery_min_apply_delay: '1h' } })
    await start('b,c')
    a.signalAgent('SIGSTOP')
    const [sender] = await a.sql("SELECT pid FROM pg_stat_replication WHERE application_name = 'c'")
    signalAll([Number(sender?.['pid'])], 'SIGSTOP')
    await commitRows(a)
    await a.killHost()
    await b.killHost()
    await expireLock()
    await b.start()
    assert.equal(await rowsOn(await cluster.writable(STEP_MS)), ROWS)
    assertNoBug(cluster)
  },
)

told(
  'in quorum mode, a paused primary that resumes acknowledges no commit that its successor lacks: its server is frozen with SIGSTOP, and gets SIGCONT during an election in which one voter cannot reach the DCS',
  async () => {
    const [a, b, c] = await create(['a', 'b', 'c'], { synchronous_mode: 'quorum' })
    assert.ok(a && b && c)
    const etcd = c.config['etcd3'] as { host: string }
    const [port = 0] = await freePorts(1)
    const relay = new TcpRelay(
      { host: '127.0.0.1', port },
      { host: '127.0.0.1', port: Number(etcd.host.split(':')[1]) },
    )
    await relay.open()
    c.config['etcd3'] = { host: `127.0.0.1:${relay.port}`, use_proxies: true }
    try {
      await start('b,c')
      const server = serverProcesses(a)
      await freezeWhenLevel(a)
      relay.close()
      const from = b.logSize()
      await expireLock()
      await until('b is promoted, or waits for c', STEP_MS, async () => {
        if (b.logSince(from).includes('Postponing promotion: 0 of 1 replicas')) return true
        return (await b.sql('SELECT pg_is_in_recovery() AS standby'))[0]?.['standby'] === false
      })
      signalAll(server, 'SIGCONT')
      await query(a.server, 'INSERT INTO orders VALUES (1)')
      await a.killHost()
      await relay.open()
      assert.equal(await rowsOn(await cluster.writable(STEP_MS)), 1)
      assertNoBug(cluster)
    } finally {
      relay.close()
    }
  },
)

told(
  'in a quorum election, a voter whose replay is delayed ends its WAL receiver that is still connected to the frozen primary, and the other standby is promoted',
  async () => {
    const [a, b, c] = await create(['a', 'b', 'c'], { synchronous_mode: 'quorum' })
    assert.ok(a && b && c)
    b.config['tags'] = { failover_priority: 2 }
    Object.assign(c.config['postgresql'] as object, { recovery_conf: { recovery_min_apply_delay: '1h' } })
    Object.assign((c.config['postgresql'] as { parameters: object }).parameters, { wal_receiver_timeout: 0 })
    await start('b,c')
    await commitRows(a)
    await freezeWhenLevel(a)
    await expireLock()
    await until('b is promoted', STEP_MS, async () => (await b.report())?.role === 'primary')
    assert.match(c.logSince(), /Ending the WAL receiver that is still connected/)
  },
)

told(
  'in quorum mode, if only a member tagged nofailover has the last commits of the lost primary, another standby fetches them from it and becomes the leader',
  async () => {
    const [a, b, c] = await create(['a', 'b', 'c'], { synchronous_mode: 'quorum' })
    assert.ok(a && b && c)
    c.config['tags'] = { nofailover: true }
    await start('b')
    await b.killHost()
    await awaitVoters('c')
    await commitRows(a)
    await a.killHost()
    await expireLock()
    await b.start()
    assert.equal(await cluster.writable(STEP_MS), b)
    assert.equal(await rowsOn(b), ROWS)
    assertNoBug(cluster)
  },
)

told(
  'in synchronous mode, a primary that returns with an older snapshot of its data directory becomes a replica of the standby that has all commits',
  async () => {
    const [a, b] = await create(['a', 'b'], { synchronous_mode: true })
    assert.ok(a && b)
    await start('b')
    const server = serverProcesses(a)
    signalAll(server, 'SIGSTOP')
    execFileSync('cp', ['-a', a.dataDir, `${a.dataDir}.snapshot`])
    signalAll(server, 'SIGCONT')
    await commitRows(a)
    await a.killHost()
    execFileSync('mv', [a.dataDir, `${a.dataDir}.lost`])
    execFileSync('mv', [`${a.dataDir}.snapshot`, a.dataDir])
    await a.start()
    assert.equal(await rowsOn(await cluster.writable(STEP_MS)), ROWS)
    assert.equal(await cluster.healthy(STEP_MS), b)
    await until('a has the rows again', STEP_MS, async () => (await rowsOn(a)) === ROWS)
    assertNoBug(cluster)
  },
)
