import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readlinkSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, beforeEach } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { ctl, run } from '../harness/ctl.ts'
import { cutReplication, divergenceReport } from '../harness/divergence.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'
import { freePorts } from '../harness/ports.ts'
import { asUser, serverUser } from '../harness/server-user.ts'
import { query } from '../harness/sql.ts'
import { until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { interceptProgram } from '../support/programs.ts'
import { testStore } from '../support/store.ts'
import { story } from '../support/story.ts'

const LIMIT_MS = 60_000

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)
const rewindFails = (): string => join(cluster.folder, 'rewind-fails')

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'diverged',
    members: ['n1', 'n2'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 3 },
    parameters: { autovacuum: 'off' },
    purpose: 'diverged',
  })
  for (const member of cluster.members) (section(member)['pg_hba'] as string[]).push('local replication all trust')
  for (const member of cluster.members)
    interceptProgram(cluster, member, 'pg_rewind', [
      `if [ "$1" != --help ] && [ -e ${rewindFails()} ]; then echo 'pg_rewind: error: no' >&2; exit 1; fi`,
    ])
  await cluster.bootstrap(LIMIT_MS)
  await (await cluster.healthy(LIMIT_MS)).sql('CREATE TABLE orders (id int)')
})
beforeEach(() => cluster.revive())
after(() => cluster?.destroy())

told(
  'commits lost in a failover are reported by matriarchctl status, matriarchctl why and the metrics, and the saved WAL gives their rows back in a PITR',
  async () => {
    const backup = join(cluster.folder, 'backup')
    const { folder, server } = await cluster.healthy(LIMIT_MS)
    await tool('pg_basebackup', '-h', folder, '-p', `${server.port}`, '-U', server.user, '-D', backup, '-Ncfast')
    const old = await loseCommits(3)
    await old.start()
    await cluster.healthy(LIMIT_MS)
    const words =
      /3 commits of timeline 1 are missing on the leader \(pg_rewind\), made .* UTC, in postgres.public.orders \(3\)/
    await shows('status', words)
    await shows('why', new RegExp(`Failover at .* Lost on ${old.name}: ${words.source}`))
    assert.match((await old.rest('GET', '/metrics'))?.text ?? '', /^matriarch_diverged_commits\{.*\} 3$/m)

    const report = await divergenceReport(old, 0)
    assert.ok(report)
    const [port = 0] = await freePorts(1)
    const settings = `port = ${port}\nrecovery_target_timeline = '1'\nrestore_command = 'cp ${report.directory}/%f %p'\n`
    asUser(serverUser(), () => {
      writeFileSync(join(backup, 'recovery.signal'), '')
      writeFileSync(join(backup, 'postgresql.auto.conf'), settings)
    })
    await tool('pg_ctl', 'start', '-D', backup, '-l', join(backup, 'log'))
    try {
      await until(
        'the rows are back',
        LIMIT_MS,
        async () => (await query({ ...server, port }, 'TABLE orders')).length === 3,
      )
    } finally {
      await tool('pg_ctl', 'stop', '-D', backup, '-m', 'immediate')
    }
    rmSync(report.directory, { recursive: true })
    await shows('status', /Nothing to do/)
  },
)

told(
  'remove_data_directory_on_rewind_failure also works if it is set after the rewind has failed, and even if the diverged WAL cannot be saved',
  async () => {
    const old = await loseCommits(2)
    writeFileSync(rewindFails(), '')
    old.config['diverged_wal'] = { dir: join(rewindFails(), 'saved') }
    const from = old.logSize()
    await old.start()
    await shows('status', /pg_rewind: error: no/)
    const change = { postgresql: { remove_data_directory_on_rewind_failure: true } }
    assert.equal((await old.rest('PATCH', '/config', change))?.status, 200)
    await until('it is copied', LIMIT_MS, () => old.logSince(from).includes('replica has been created'))
    await cluster.healthy(LIMIT_MS)
    await shows('status', /2 commits of timeline 2 are missing .* The diverged WAL is not saved: ENOTDIR/)
  },
)

told(
  'status shows the FATAL line of a failed start of PostgreSQL, and empty lock files left by a crash do not prevent the next start',
  async () => {
    const replica = other(await cluster.healthy(LIMIT_MS))
    await replica.killHost()
    for (const path of [
      join(replica.dataDir, 'postmaster.pid'),
      join(replica.folder, `.s.PGSQL.${replica.server.port}.lock`),
    ])
      asUser(serverUser(), () => writeFileSync(path, ''))
    const needed = join(replica.dataDir, 'pg_twophase')
    renameSync(needed, `${needed}.away`)
    await replica.start()
    await shows('status', /FATAL: could not open directory "pg_twophase"/)
    renameSync(`${needed}.away`, needed)
    await cluster.healthy(LIMIT_MS)
    replica.signalAgent('SIGKILL')
    await replica.agentEnd()
    for (const word of ['first', 'second']) await assert.rejects(replica.sql(`SELECT ${word}_mistake`))
    await until('PostgreSQL logs without its agent', LIMIT_MS, () => replica.logSince().includes('second_mistake'))
  },
)

told('if pg_wal is a symbolic link, it still points to the same directory after a reinitialization', async () => {
  const replica = other(await cluster.healthy(LIMIT_MS))
  const [link, target] = [join(replica.dataDir, 'pg_wal'), join(replica.folder, 'wal')]
  await replica.stop(LIMIT_MS)
  renameSync(link, target)
  asUser(serverUser(), () => symlinkSync(target, link))
  await replica.start()
  await cluster.healthy(LIMIT_MS)
  const [from, since] = [replica.logSize(), Date.now()]
  assert.equal((await replica.rest('POST', '/reinitialize', { force: true }, LIMIT_MS))?.status, 200)
  await until('it is copied', LIMIT_MS, () => replica.logSince(from).includes('replica has been created'))
  await cluster.healthy(LIMIT_MS)
  assert.equal(readlinkSync(link), target)
  assert.equal(await divergenceReport(replica, since), null)
})

told(
  'when a replica that has lost its data directory is copied anew, its leftover tablespace directory is renamed with the suffix .failed',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const replica = other(leader)
    const [theirs, own] = [join(leader.folder, 'space'), join(replica.folder, 'space')]
    await replica.stop(LIMIT_MS)
    rmSync(replica.dataDir, { recursive: true })
    const remains = 'PG_15_202209061'
    for (const path of [theirs, join(own, remains)]) asUser(serverUser(), () => mkdirSync(path, { recursive: true }))
    await leader.sql(`CREATE TABLESPACE space LOCATION '${theirs}'`)
    section(replica)['basebackup'] = [{ checkpoint: 'fast' }, { 'tablespace-mapping': `${theirs}=${own}` }]
    await replica.start()
    await cluster.healthy(LIMIT_MS)
    assert.ok(existsSync(join(`${own}.failed`, remains)))
  },
)

told(
  'when a delayed replica loses its replication connection, status says that it is waiting for its recovery_min_apply_delay',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const replica = other(leader)
    section(replica)['recovery_conf'] = { recovery_min_apply_delay: '1h' }
    replica.writeConfig()
    replica.signalAgent('SIGHUP')
    await until('it delays a commit', LIMIT_MS, async () => {
      await leader.sql('INSERT INTO orders VALUES (0)')
      return (await replica.sql("SELECT FROM pg_stat_activity WHERE wait_event = 'RecoveryApplyDelay'")).length === 1
    })
    await leader.sql('SELECT pg_terminate_backend(pid) FROM pg_stat_replication')
    await shows('status', new RegExp(`- ${replica.name}: it waits for its recovery_min_apply_delay`))
    assertNoBug(cluster)
  },
)

function other(than: Member): Member {
  return cluster.member(than.name === 'n1' ? 'n2' : 'n1')
}

function section(member: Member): ConfigDocument {
  return member.config['postgresql'] as ConfigDocument
}

async function tool(name: string, ...args: readonly string[]): Promise<void> {
  const { code, stderr } = await run(cluster, join(cluster.programs.postgresBin, name), args)
  assert.equal(code, 0, stderr)
}

async function shows(command: string, words: RegExp): Promise<void> {
  await until(`${command} shows ${words.source}`, LIMIT_MS, async () => {
    assert.match((await ctl(cluster, [command])).stdout.replace(/\s+/g, ' '), words)
    return true
  })
}

/** Kills the primary with `count` commits that its replica lacks. @returns that former primary */
async function loseCommits(count: number): Promise<Member> {
  const old = await cluster.healthy(LIMIT_MS)
  const caughtUp = 'SELECT FROM pg_stat_replication WHERE flush_lsn = pg_current_wal_lsn()'
  await until('the replica has all', LIMIT_MS, async () => (await old.sql(caughtUp)).length === 1)
  cutReplication(cluster, old)
  for (let id = 1; id <= count; id++) await old.sql('INSERT INTO orders VALUES ($1)', [id])
  await old.killHost()
  // Deleting the leader key saves the wait for its lease to expire.
  await cluster.store.delete(cluster.key('leader'))
  await cluster.writable(LIMIT_MS, { otherThan: old })
  return old
}
