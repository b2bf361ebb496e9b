import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { before, type TestContext, test } from 'node:test'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import { until } from '../../../test/support/real.ts'
import { serverOf, type TestServer } from '../../../test/support/server.ts'

const never = new AbortController().signal
const STOP = { mode: 'fast', checkpoint: true, limitMs: null } as const
const LIMIT_MS = 30_000
/** Writes more WAL than the socket buffers of a replication connection hold. */
const MUCH_WAL = "SELECT count(pg_logical_emit_message(true, 'test', repeat('x', 10000))) FROM generate_series(1, 300)"

before(leaveRoot)

async function running(t: TestContext, lines = ''): Promise<TestServer & { readonly cluster: TestCluster }> {
  const cluster = await newCluster()
  await cluster.configure(`wal_level = logical\nwal_sender_timeout = 0\n${lines}\n`)
  const server = serverOf(cluster)
  t.after(() => {
    server.close()
    return cluster.remove()
  })
  await server.lifecycle.start({ timeoutMs: null, callback: false }, never)
  await server.sql.observe(never)
  return { ...server, cluster }
}

async function frozenClient(
  t: TestContext,
  cluster: TestCluster,
  program: string,
  args: readonly string[],
): Promise<void> {
  const address = ['-h', cluster.socketDir, '-p', String(cluster.port), '-U', 'postgres']
  const client = spawn(join(cluster.binDir, program), [...address, ...args], { stdio: 'ignore' })
  t.after(() => client.kill('SIGKILL'))
  await until(
    'it streams',
    LIMIT_MS,
    async () => (await cluster.sql('SELECT state FROM pg_stat_replication')) === 'streaming',
  )
  client.kill('SIGSTOP')
}

async function assertStopsCleanly(server: TestServer, waitsFor: RegExp): Promise<void> {
  const request = { ...STOP, blocksWrites: () => true }
  assert.equal(await server.lifecycle.stop(request, AbortSignal.timeout(LIMIT_MS)), 'stopped')
  assert.ok(await server.dataDirectory.shutdownPositions(never), 'the shutdown checkpoint is written')
  assert.match(server.log.lines.join('\n'), waitsFor)
  assert.deepEqual(server.problems.list, [])
}

for (const [buffer, statement] of [
  ['an empty', 'CREATE TABLE t (n int)'],
  ['a full', MUCH_WAL],
] as const) {
  test(`a stop that waits for a frozen logical consumer with ${buffer} socket buffer logs its slot, disconnects it and ends cleanly`, async (t) => {
    const server = await running(t)
    await server.cluster.sql("SELECT pg_create_logical_replication_slot('orders', 'test_decoding')")
    await frozenClient(t, server.cluster, 'pg_recvlogical', ['-d', 'postgres', '-S', 'orders', '--start', '-f', '-'])
    await server.cluster.sql(statement)
    await assertStopsCleanly(server, /waits for the consumer of logical slot orders/)
  })

  test(`a stop that waits for a frozen standby with ${buffer} socket buffer logs its name, disconnects it and ends cleanly`, async (t) => {
    const server = await running(t)
    await frozenClient(t, server.cluster, 'pg_receivewal', ['-D', server.cluster.root])
    await server.cluster.sql(statement)
    await assertStopsCleanly(server, /waits for standby pg_receivewal/)
  })
}

test('a stop that waits for a hanging archive_command logs that, ends the command and ends cleanly', async (t) => {
  const server = await running(t, "archive_mode = on\narchive_command = 'sleep 100'")
  await assertStopsCleanly(server, /waits for the archiver archiving 0000/)
})

test('a stop kills a suspended postmaster once the shutdown has made no progress for stallLimitMs', async (t) => {
  const { postgres, lifecycle } = await running(t)
  const postmaster = postgres.current()
  assert.ok(postmaster)
  process.kill(postmaster.pid, 'SIGSTOP')
  assert.equal(await lifecycle.stop({ ...STOP, stallLimitMs: 500 }, AbortSignal.timeout(LIMIT_MS)), 'stopped')
  assert.equal(postgres.isAlive(), false)
})

/** Keeps opening and closing connections. Each has a process until it is refused, so the number of the postmaster's children goes up and down. */
function keepConnecting(t: TestContext, { port }: TestCluster): void {
  const open: Socket[] = []
  const timer = setInterval(() => {
    if (open.length > 3) for (const socket of open.splice(0)) socket.destroy()
    else open.push(connect(port, '127.0.0.1').on('error', () => {}))
  }, 130)
  t.after(() => {
    clearInterval(timer)
    for (const socket of open) socket.destroy()
  })
}

for (const kind of ['client backend', 'checkpointer']) {
  test(`a stop that waits for a suspended ${kind} still ends the server after stallLimitMs, because new connections do not count as progress`, async (t) => {
    const { cluster, lifecycle, postgres } = await running(t)
    const hung = `SELECT pid FROM pg_stat_activity WHERE backend_type = '${kind}' AND application_name <> 'psql' LIMIT 1`
    const pid = Number(await cluster.sql(hung))
    assert.ok(pid > 0)
    process.kill(pid, 'SIGSTOP')
    keepConnecting(t, cluster)
    const request = { ...STOP, checkpoint: false, stallLimitMs: 2000 }
    assert.equal(await lifecycle.stop(request, AbortSignal.timeout(LIMIT_MS)), 'stopped')
    assert.equal(postgres.isAlive(), false)
  })
}
