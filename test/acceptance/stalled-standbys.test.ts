import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import type { Member } from '../harness/member.ts'
import { processTree, signalAll } from '../harness/processes.ts'
import { Session } from '../harness/sql.ts'
import { until } from '../harness/wait.ts'
import { assertNoBug, assertNothingLost } from '../support/looks.ts'
import { testStore } from '../support/store.ts'
import { story, withLogs } from '../support/story.ts'
import { backElsewhere, whileWriting } from '../support/writing.ts'

const HEAL_MS = 60_000
/** Less than `wal_sender_timeout`, after which PostgreSQL drops a silent standby by itself. */
const STEP_MS = 40_000

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    witnesses: 2,
    scope: 'stalled',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 3 },
    purpose: 'stalled-standbys',
    dcs: { synchronous_mode: true, synchronous_mode_strict: true, primary_start_timeout: 0 },
  })
  await cluster.bootstrap(HEAL_MS).catch((error: unknown) => assert.fail(withLogs(error, cluster)))
})

after(() => cluster?.destroy())

function synchronousStandby(otherThan?: Member): Promise<Member> {
  return until('the sync key names a standby', STEP_MS, async () => {
    const key = JSON.parse((await cluster.store.get(cluster.key('sync'))) ?? '{}') as { sync_standby?: string }
    return cluster.members.find((member) => member !== otherThan && member.name === key.sync_standby)
  })
}

function journaled(member: Member, step: string): Promise<unknown> {
  return until(`"${step}" is in the journal`, STEP_MS, async () =>
    (await member.rest('GET', '/journal'))?.text.includes(step),
  )
}

async function alterSystem(member: Member, change: string): Promise<void> {
  await member.sql(`ALTER SYSTEM ${change}`)
  await member.sql('SELECT pg_reload_conf()')
}

told('a frozen synchronous standby is replaced, and no acknowledged row is missing', async () => {
  const leader = await cluster.healthy(HEAL_MS)
  const standby = await synchronousStandby()
  const pids = processTree(standby.postmasterPid() ?? assert.fail('PostgreSQL is not running'))
  const { writer } = await whileWriting(
    cluster,
    async () => signalAll(pids, 'SIGSTOP'),
    async (writing) => {
      await synchronousStandby(standby)
      const since = performance.now()
      await until('commits are acknowledged', STEP_MS, () => writing.firstWrite(leader.name, since))
    },
  ).finally(() => signalAll(pids, 'SIGCONT'))
  assertNothingLost(await writer.account())
  await journaled(leader, 'synchronous standby stalled')
  await journaled(leader, 'standby caught up')
})

told('queries that block replay are terminated when their standby is promoted; other sessions stay', async () => {
  const leader = await cluster.healthy(HEAL_MS)
  const standby = await synchronousStandby()
  await alterSystem(standby, 'SET max_standby_streaming_delay = -1')
  await leader.sql('CREATE TABLE locked (); CREATE TABLE vacuumed AS SELECT generate_series(1, 100) AS id')
  await until('the tables are replayed', STEP_MS, () => standby.sql('TABLE vacuumed').catch(() => null))
  const open = (): Promise<Session> => Session.open(standby.server, STEP_MS)
  const [locker, reader, idle] = await Promise.all([open(), open(), open()])
  try {
    await locker.query('BEGIN')
    await locker.query('LOCK locked IN ACCESS SHARE MODE')
    await reader.query('BEGIN ISOLATION LEVEL REPEATABLE READ')
    await reader.query('TABLE vacuumed')
    for (const sql of ['TRUNCATE locked', 'DELETE FROM vacuumed WHERE id > 1', 'VACUUM vacuumed']) await leader.sql(sql)
    const { writer } = await whileWriting(
      cluster,
      async () => leader.killPostmaster(),
      backElsewhere(leader.name, STEP_MS),
    )
    assert.equal(await cluster.healthy(HEAL_MS), standby)
    assertNothingLost(await writer.account())
    await journaled(standby, 'terminate sessions blocking replay')
    for (const session of [locker, reader]) await assert.rejects(session.query('SELECT 1'))
    await idle.query('SELECT 1')
  } finally {
    for (const session of [locker, reader, idle]) session.destroy()
  }
})

told('ALTER SYSTEM does not switch strict synchronous mode off', async () => {
  const leader = await cluster.healthy(HEAL_MS)
  await synchronousStandby()
  await alterSystem(leader, "SET synchronous_standby_names = ''")
  await journaled(leader, 'undo ALTER SYSTEM')
  const { name } = await synchronousStandby()
  assert.deepEqual(await leader.sql('SHOW synchronous_standby_names'), [{ synchronous_standby_names: name }])
})

told('an overwritten postgresql.conf does not switch strict synchronous mode off', async () => {
  const leader = await cluster.healthy(HEAL_MS)
  await synchronousStandby()
  const path = join(leader.dataDir, 'postgresql.conf')
  writeFileSync(path, 'work_mem = 1MB\n')
  await leader.sql('SELECT pg_reload_conf()')
  await until('the file is repaired, and the standby is back', HEAL_MS, async () => {
    const { name } = await synchronousStandby()
    const [row] = await leader.sql('SHOW synchronous_standby_names')
    return existsSync(`${path}.replaced`) && row?.['synchronous_standby_names'] === name
  })
})

told(
  'a synchronous_commit = local set with ALTER SYSTEM, which defeats synchronous mode, is reported until it is reset',
  async () => {
    const leader = await cluster.healthy(HEAL_MS)
    const isReported = async (): Promise<boolean | undefined> =>
      (await leader.rest('GET', '/patroni'))?.text.includes('postgresql.auto.conf overrides synchronous_commit')
    await alterSystem(leader, 'SET synchronous_commit = local')
    await until('it is reported', STEP_MS, isReported)
    await alterSystem(leader, 'RESET synchronous_commit')
    await until('it is no longer reported', STEP_MS, async () => (await isReported()) === false)
  },
)

told('no agent has logged a bug report or a stack trace', async () => assertNoBug(cluster))
