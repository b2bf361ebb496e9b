import assert from 'node:assert/strict'
import { cp, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import { freePorts } from '../../../test/support/real.ts'
import { runStatement, serverOf, type TestServer } from '../../../test/support/server.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { skipTimelines } from '../wal/passed-timelines.ts'

const never = new AbortController().signal
const START = { timeoutMs: null, callback: false } as const
const STOP = { mode: 'fast', checkpoint: false, limitMs: null } as const
let primary: TestCluster
let standbyRoot = ''
let standbyPort = 0
const servers: TestServer[] = []

async function look({ sql }: TestServer): Promise<Observation> {
  const seen = await sql.observeNow(never)
  assert.ok(seen.kind === 'observed', JSON.stringify(seen))
  return seen.observation
}

async function until(holds: () => Promise<boolean>, what: string): Promise<void> {
  const since = performance.now()
  while (!(await holds())) {
    if (performance.now() - since > 15_000) assert.fail(`not in time: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
}

before(async () => {
  await leaveRoot()
  primary = await newCluster()
})

after(async () => {
  for (const { lifecycle, close } of servers) {
    await lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: 3000 }, never)
    close()
  }
  await primary?.remove()
  await rm(standbyRoot, { recursive: true, force: true })
})

/** A standby made by copying the data directory of the stopped primary. */
async function copyAsStandby(): Promise<TestCluster> {
  standbyRoot = await mkdtemp('/tmp/mt-')
  const dataDir = join(standbyRoot, 'data')
  await cp(primary.dataDir, dataDir, { recursive: true })
  await rm(join(dataDir, 'postmaster.pid'), { force: true })
  const [port = 0] = await freePorts(1)
  standbyPort = port
  const lines = [
    `port = ${port}`,
    `primary_conninfo = 'host=${primary.socketDir} port=${primary.port} user=postgres application_name=standby'`,
    `primary_slot_name = 'standby'`,
    `restore_command = 'false'`,
    `wal_retrieve_retry_interval = '100ms'`,
    `hot_standby_feedback = on`,
  ]
  await writeFile(join(dataDir, 'postgresql.auto.conf'), `${lines.join('\n')}\n`)
  await writeFile(join(dataDir, 'standby.signal'), '')
  return { ...primary, root: standbyRoot, dataDir, port }
}

test('12: the observations of a primary and its standby show their roles, timelines and replication state, and the standby can be promoted', async (t) => {
  const one = serverOf(primary)
  servers.push(one)
  assert.equal(await one.lifecycle.start(START, never), 'running')
  await runStatement(primary.root, `SELECT pg_create_physical_replication_slot('standby', true)`)
  await runStatement(primary.root, `SELECT pg_create_physical_replication_slot('unused')`)
  await one.lifecycle.stop(STOP, never)
  const two = serverOf(await copyAsStandby())
  servers.push(two)
  assert.equal(await one.lifecycle.start(START, never), 'running')
  assert.equal(await two.lifecycle.start(START, never), 'running')
  await until(async () => (await look(one)).walSenders.some(({ state }) => state === 'streaming'), 'streaming')
  await until(async () => (await look(two)).walReceiver?.status === 'streaming', 'receiving')

  const above = await look(one)
  t.diagnostic(`server version ${one.sql.serverVersion}`)
  assert.deepEqual(
    { inRecovery: above.inRecovery, timeline: above.timeline, paused: above.replayPaused, receiver: above.walReceiver },
    { inRecovery: false, timeline: 1, paused: false, receiver: null },
  )
  assert.equal(above.synchronousCommit, 'on')
  assert.equal(above.synchronousStandbyNames, '')
  assert.equal(above.hasRestoreCommand, false)
  const nothingYet = { isOn: false, archivedCount: 0, lastArchived: null, lastFailed: null }
  assert.deepEqual(above.archiver, { ...nothingYet, segmentBytes: 16 * 1024 * 1024 })
  const [sender] = above.walSenders
  assert.equal(sender?.applicationName, 'standby')
  assert.equal(sender?.syncState, 'async')
  assert.ok((sender?.flushLsn ?? 0) > 0)
  const slots = above.slots.map(({ name, type, active, failover }) => `${name} ${type} ${active} ${failover}`)
  assert.deepEqual(new Set(slots), new Set(['standby physical true false', 'unused physical false false']))
  const slot = above.slots.find(({ name }) => name === 'standby')
  assert.ok((slot?.restartLsn ?? 0) > 0)
  assert.equal(slot?.walStatus ?? null, one.sql.serverVersion >= 130000 ? 'reserved' : null)

  const below = await look(two)
  assert.equal(below.inRecovery, true)
  assert.equal(below.timeline, 0)
  assert.equal(below.primaryLsn, 0)
  assert.ok(below.receivedLsn > 0 && below.replayedLsn > 0)
  assert.equal(below.hasRestoreCommand, true)
  assert.equal(below.walReceiver?.slotName, 'standby')
  assert.equal(below.walReceiver?.timeline, 1)
  assert.match(below.walReceiver?.conninfo ?? '', /application_name=standby/)
  assert.equal(await two.sql.identifyTimeline(never), 1)

  for (const { sql } of [one, two]) {
    const used = await sql.sessions(never)
    assert.ok(used !== null && used.connectionsMax > 0, 'also where nobody is connected')
    assert.ok(used.sessions.length <= used.connections && used.active >= 0)
    assert.ok(used.background.some(({ type }) => type === 'checkpointer'))
  }

  two.postgres.setRole('replica')
  await one.sql.nudgeWal(never)
  const flushed = (await look(one)).primaryLsn
  await until(async () => (await look(two)).receivedLsn >= flushed, 'the standby has what was written')
  await one.lifecycle.stop(STOP, never)
  assert.equal(await two.lifecycle.promote(10_000, never, timeline(4)), 'promoted')
  const now = await look(two)
  assert.equal(now.inRecovery, false)
  assert.equal(now.timeline, 4, 'the numbers in between are passed over')
  assert.ok(now.primaryLsn > 0)
  assert.equal(await two.sql.checkpoint(never), 'done')
})

test('a status query adds one short line to the statement log, also after a reconnect', async () => {
  const cluster = await newCluster()
  const server = serverOf(cluster)
  const log = join(cluster.root, 'statements.log')
  try {
    const settings = [`log_statement = all`, `logging_collector = on`, `log_directory = '${cluster.root}'`]
    await cluster.configure(`${settings.join('\n')}\nlog_filename = 'statements.log'\n`)
    assert.equal(await server.lifecycle.start(START, never), 'running')
    for (const mark of ['first', 'second']) {
      server.sql.close()
      await look(server)
      await server.sql.query(`SELECT '${mark} begins'`, [], never)
      for (let count = 0; count < 10; count += 1) await look(server)
      await server.sql.query(`SELECT '${mark} ends'`, [], never)
      await until(async () => (await readFile(log, 'utf8')).includes(`${mark} ends`), 'the log is written')
      const text = await readFile(log, 'utf8')
      const lines = text
        .slice(text.indexOf(`${mark} begins`), text.indexOf(`${mark} ends`))
        .split('\n')
        .slice(1, -1)
      assert.deepEqual(
        lines.map((line) => line.length < 150),
        Array.from({ length: 10 }, () => true),
      )
    }
  } finally {
    await server.lifecycle.stop({ ...STOP, mode: 'immediate' }, never)
    server.close()
    await cluster.remove()
  }
})

test('a server whose archive_command does nothing does not count as archiving', async () => {
  const cluster = await newCluster()
  const server = serverOf(cluster)
  const placeholders = ['/bin/true', '/usr/bin/true %p', 'true', 'true;', 'cd .', 'exit 0', ':', 'true # later']
  // An empty command keeps the WAL waiting.
  const others = [
    '',
    'cp %p /archive',
    'true && cp %p /archive',
    'true; cp %p /archive',
    'cd . && push',
    'truearchiver',
  ]
  try {
    await cluster.configure('archive_mode = on\n')
    assert.equal(await server.lifecycle.start(START, never), 'running')
    for (const command of [...placeholders, ...others]) {
      await cluster.configure(`archive_command = '${command}'\n`)
      await cluster.sql('SELECT pg_reload_conf()')
      await until(async () => (await cluster.sql('SHOW archive_command')) === command, 'the command is in force')
      assert.equal((await look(server)).archiver?.isOn, others.includes(command), command)
    }
  } finally {
    await server.lifecycle.stop({ ...STOP, mode: 'immediate' }, never)
    server.close()
    await cluster.remove()
  }
})

test('a standby follows a promotion that has skipped timeline IDs, and can be restarted afterwards', async () => {
  const [old, promoted] = servers as [TestServer, TestServer]
  await writeFile(join(primary.dataDir, 'standby.signal'), '')
  const settings = [
    `primary_conninfo = 'host=${primary.socketDir} port=${standbyPort} user=postgres application_name=standby'`,
    `wal_retrieve_retry_interval = '100ms'`,
  ]
  await writeFile(join(primary.dataDir, 'postgresql.auto.conf'), `${settings.join('\n')}\n`)
  for (const round of ['first', 'second']) {
    // These files imitate a promotion that never happened. PostgreSQL would take timeline 5 for its target and exit.
    if (round === 'second') await skipTimelines(primary.dataDir, timeline(4), timeline(6))
    assert.equal(await old.lifecycle.start(START, never), 'running', round)
    await until(async () => (await look(promoted)).walSenders.some(({ state }) => state === 'streaming'), 'streaming')
    await until(async () => (await look(old)).walReceiver?.timeline === 4, `on the new timeline, ${round} start`)
    await old.lifecycle.stop(STOP, never)
  }
  const names = (await readdir(join(primary.dataDir, 'pg_wal'))).filter((name) => name.endsWith('.history'))
  assert.deepEqual(new Set(names), new Set(['00000002.history', '00000003.history', '00000004.history']))
})

test('a standby shows that its replay is paused, and a replay that the DBA paused stays paused', async () => {
  const one = servers[0] as TestServer
  await servers[1]?.lifecycle.stop(STOP, never)
  await writeFile(join(primary.dataDir, 'standby.signal'), '')
  assert.equal(await one.lifecycle.start(START, never), 'running')
  await runStatement(primary.root, 'SELECT pg_wal_replay_pause()')
  await until(async () => (await look(one)).replayPaused, 'paused')
  await one.sql.resumeReplay(never)
  assert.ok((await look(one)).replayPaused)
})

test('a standby is promoted although its replication user cannot log in locally', async (t) => {
  const cluster = await newCluster()
  await writeFile(join(cluster.dataDir, 'pg_hba.conf'), 'local all all trust\nhost all all 127.0.0.1/32 trust\n')
  const one = serverOf(cluster)
  t.after(async () => {
    await one.lifecycle.stop(STOP, never)
    one.close()
    await cluster.remove()
  })
  assert.equal(await one.lifecycle.start(START, never), 'running')
  await one.lifecycle.stop(STOP, never)
  await writeFile(join(cluster.dataDir, 'standby.signal'), '')
  assert.equal(await one.lifecycle.start(START, never), 'running')
  one.postgres.setRole('replica')
  assert.equal(await one.lifecycle.promote(60_000, never, timeline(2)), 'promoted')
  assert.equal((await look(one)).timeline, 2)
})

test('an observation does not log in to a server that is shutting down', async (t) => {
  const cluster = await newCluster()
  const [holder, late] = [serverOf(cluster), serverOf(cluster)]
  t.after(async () => {
    await holder.lifecycle.stop(STOP, never)
    for (const one of [holder, late]) one.close()
    await cluster.remove()
  })
  assert.equal(await holder.lifecycle.start(START, never), 'running')
  // The session of this agent keeps a smart shutdown waiting.
  await look(holder)
  process.kill(holder.postgres.current()?.pid ?? assert.fail('no postmaster'), 'SIGTERM')
  assert.ok(late.postgres.isAlive())
  late.postgres.setState('stopping')
  await until(async () => late.postgres.pidFile()?.status === 'stopping', 'the shutdown has begun')
  const seen = await late.sql.observeNow(never)
  assert.ok(seen.kind === 'unreachable')
  assert.deepEqual([seen.reason, seen.sqlState], ['the database system is shutting down', undefined])
})

test('the agent confirms that the checkpointer has loaded synchronous_standby_names even with track_activities off, which hides wait events before PostgreSQL 14', async (t) => {
  const cluster = await newCluster()
  const server = serverOf(cluster)
  t.after(async () => {
    await server.lifecycle.stop(STOP, never)
    server.close()
    await cluster.remove()
  })
  await writeFile(
    join(cluster.dataDir, 'postgresql.auto.conf'),
    'track_activities = off\nsynchronous_standby_names = b\n',
  )
  assert.equal(await server.lifecycle.start(START, never), 'running')
  assert.equal((await look(server)).synchronousStandbyNames, 'b')
  await until(async () => (await look(server)).syncDoubt === undefined, 'the checkpointer is seen idle')
})
