import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import type { Member } from '../harness/member.ts'
import { freePorts } from '../harness/ports.ts'
import { startProgram } from '../harness/processes.ts'
import { serverUser } from '../harness/server-user.ts'
import { synchronousAre } from '../harness/sited-cluster.ts'
import { query } from '../harness/sql.ts'
import { until } from '../harness/wait.ts'
import { suspendCheckpointer } from '../support/checkpointer.ts'
import { testStore } from '../support/store.ts'
import { story, withLogs } from '../support/story.ts'

const LIMIT_MS = 90_000
const WAITING = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
const PASSWORD = 'of-the-application'

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

const value = async (member: Member, sql: string) => Object.values((await member.sql(sql))[0] ?? {})[0]
const version = async (member: Member) => Number(await value(member, 'SHOW server_version_num'))
const code = async (member: Member, path: string) => (await member.rest('GET', path))?.status
const hba = (member: Member) => readFileSync(join(member.dataDir, 'pg_hba.conf'), 'utf8')
const asClient = (member: Member) =>
  query(
    { ...member.server, user: 'app', password: PASSWORD },
    'SELECT count(*)::int AS n, pg_is_in_recovery() AS r FROM orders',
  ).then(
    ([row]) => (row?.['r'] ? 'read-only' : `sees ${String(row?.['n'])}`),
    (error: Error) => error.message,
  )
const admitted = (member: Member) =>
  until(
    'clients get in',
    LIMIT_MS,
    async () => (await asClient(member)).startsWith('sees') && (await code(member, '/')) === 200,
  )

/**
 * Suspends one process of the server. A frozen WAL receiver confirms nothing and does not connect again, while its agent keeps running. A
 * frozen checkpointer simulates a checkpointer that is busy syncing files.
 */
async function freeze(member: Member, type: string): Promise<() => void> {
  const pid = Number(await value(member, `SELECT pid FROM pg_stat_activity WHERE backend_type = '${type}'`))
  process.kill(pid, 'SIGSTOP')
  return () => process.kill(pid, 'SIGCONT')
}

/** A PgBouncer with default settings: after one refused login it would fail all clients for 15 s. */
async function startPgBouncer({ server }: Member) {
  const [port = 0] = await freePorts(1)
  const [file, logFile] = [join(cluster.folder, 'pgbouncer.ini'), join(cluster.folder, 'pgbouncer.log')]
  const database = `postgres = host=127.0.0.1 port=${server.port} user=app password=${PASSWORD}`
  const listen = `listen_addr = 127.0.0.1\nlisten_port = ${port}\nunix_socket_dir =\nauth_type = any`
  writeFileSync(file, `[databases]\n${database}\n[pgbouncer]\n${listen}\n`)
  const program = await startProgram(['pgbouncer', file], { cwd: cluster.folder, user: serverUser(), logFile })
  await until('PgBouncer listens', LIMIT_MS, () => readFileSync(logFile, 'utf8').includes('process up'))
  return { program, sql: (text: string) => query({ ...server, port }, text) }
}

async function pair(): Promise<readonly [leader: Member, standby: Member]> {
  const leader = await cluster.healthy(LIMIT_MS)
  const standby = cluster.members.find((one) => one !== leader) as Member
  await until('a synchronous standby', LIMIT_MS, async () => (await code(standby, '/sync')) === 200)
  // The standby answers `/sync` from the DCS state of its last cycle, so it may answer 200 although the sync key no longer names it.
  await synchronousAre(cluster, [standby.name])
  return [leader, standby]
}

/** Kills the backend of a commit that waits for the standby, and waits for the end of crash recovery. */
async function crashDuringCommit(leader: Member): Promise<void> {
  const commit = leader.sql('INSERT INTO orders DEFAULT VALUES').catch(() => null)
  process.kill(Number(await until('the commit waits', LIMIT_MS, () => value(leader, WAITING))), 'SIGKILL')
  await commit
  await until(
    'recovery ends',
    LIMIT_MS,
    async () => await value(leader, `SELECT NOT EXISTS (${WAITING})`).catch(() => null),
  )
}

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    witnesses: 1,
    scope: 'admission',
    members: ['n1', 'n2'],
    timing: { ttl: 30, loopWait: 1, retryTimeout: 8 },
    purpose: 'admission',
    dcs: {
      synchronous_mode: true,
      synchronous_mode_strict: true,
      member_slots_ttl: 0,
      postgresql: { use_pg_rewind: true, parameters: { wal_level: 'logical' } },
    },
    parameters: { wal_retrieve_retry_interval: '200ms', restart_after_crash: 'off' },
  })
  try {
    await cluster.bootstrap(LIMIT_MS)
    const [leader] = await pair()
    await leader.sql(
      `CREATE ROLE app LOGIN PASSWORD '${PASSWORD}'; CREATE TABLE orders (id int); GRANT ALL ON orders TO app`,
    )
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

told(
  "after a backend crash no primary shows a commit that the standby lacks, also when the leader's agent is killed and restarted",
  async () => {
    const [leader, standby] = await pair()
    const rules = hba(leader)
    await leader.sql("SELECT pg_create_logical_replication_slot('consumer', 'pgoutput')")
    const thaw = await freeze(standby, 'walreceiver')
    try {
      await crashDuringCommit(leader)
      assert.equal(await asClient(leader), 'read-only')
      leader.signalAgent('SIGKILL')
      await leader.agentEnd()
      await leader.start()
      await until('the reason is shown', LIMIT_MS, async () =>
        /clients_not_admitted.*0 of 1 synchronous standbys/.test((await leader.rest('GET', '/patroni'))?.text ?? ''),
      )
      assert.equal(await asClient(leader), 'read-only')
      await until('the commit settings are shown', LIMIT_MS, async () =>
        /"commit_settings": ?\{"fsync": ?false/.test((await leader.rest('GET', '/dashboard/member'))?.text ?? ''),
      )
      assert.equal(hba(leader), rules)
      assert.deepEqual([await code(leader, '/primary'), await code(leader, '/leader')], [503, 200])
    } finally {
      thaw()
    }
    await admitted(leader)
    assert.equal(await asClient(leader), 'sees 1')
    await leader.sql("SELECT pg_drop_replication_slot('consumer')")
    assert.equal(hba(leader), rules)
  },
)

told(
  'a clean restart of the primary keeps its role, its timeline and its unlogged tables, even if it interrupts a commit that no standby has',
  async () => {
    const [leader, standby] = await pair()
    const state = "SELECT (SELECT count(*) FROM cache) || ' on ' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)"
    const restart = async () => assert.equal((await leader.rest('POST', '/restart', {}, LIMIT_MS))?.status, 200)
    await leader.sql('CREATE UNLOGGED TABLE cache AS SELECT 1')
    const before = await value(leader, state)
    await standby.killHost()
    void leader.sql('SELECT pg_sleep(60)').catch(() => null)
    await restart()
    assert.equal(await value(leader, state), before)
    const commit = leader.sql('INSERT INTO orders DEFAULT VALUES').catch(() => null)
    await until('the commit waits', LIMIT_MS, () => value(leader, WAITING))
    await restart()
    await commit
    assert.equal(await value(leader, state), before)
    await crashDuringCommit(leader)
    assert.equal(await asClient(leader), 'read-only')
    // The only standby comes back without its data, and needs a primary for its copy.
    rmSync(standby.dataDir, { recursive: true })
    await standby.start()
    await admitted(leader)
    assert.equal(await asClient(leader), 'sees 3')
  },
)

told(
  'while a leader waits for admission, readers can connect through a host list, and a PgBouncer connection opened then can write afterwards',
  async () => {
    const [leader, standby] = await pair()
    const hosts = `host=127.0.0.1,127.0.0.1 port=${leader.server.port},${standby.server.port}`
    const conninfo = `${hosts} user=app password=${PASSWORD} dbname=postgres`
    // libpq knows `read-only`, `standby` and `prefer-standby` for `target_session_attrs` only since version 14.
    const readers = (await version(leader)) >= 140000 ? ['any', 'read-only', 'standby', 'prefer-standby'] : ['any']
    const pooler = await startPgBouncer(leader)
    const thaw = await freeze(standby, 'walreceiver')
    try {
      await crashDuringCommit(leader)
      for (const attributes of readers) {
        const args = ['-XAtc', 'SELECT 1', `${conninfo} target_session_attrs=${attributes}`]
        assert.equal(String(execFileSync(join(cluster.programs.postgresBin, 'psql'), args)), '1\n')
      }
      const waiting = await pooler.sql('SELECT pg_backend_pid() WHERE pg_is_in_recovery()')
      thaw()
      await admitted(leader)
      assert.deepEqual(await pooler.sql('INSERT INTO orders DEFAULT VALUES RETURNING pg_backend_pid()'), waiting)
    } finally {
      pooler.program.signal('SIGKILL')
    }
  },
)

told(
  'in strict mode, commits wait after a promotion although the checkpointer is suspended and handles no reload when it begins',
  async () => {
    const [leader, standby] = await pair()
    await until('the copy may lead', LIMIT_MS, async () =>
      /"wal_end": ?\d/.test((await standby.rest('GET', '/patroni'))?.text ?? ''),
    )
    const checkpointer = await suspendCheckpointer((sql) => value(standby, sql))
    try {
      await leader.stop(LIMIT_MS)
      await checkpointer.letPromotionEnd()
      await until('the promotion', LIMIT_MS, () => value(standby, 'SELECT NOT pg_is_in_recovery()'))
      let outcome: string | null = null
      void standby.sql('INSERT INTO orders DEFAULT VALUES').then(() => (outcome = 'acknowledged'), String)
      const seen = await until(
        'the commit',
        LIMIT_MS,
        async () => outcome ?? ((await value(standby, WAITING)) && 'waits'),
      )
      assert.equal(seen, 'waits')
    } finally {
      checkpointer.resume()
    }
    await leader.start()
  },
)

told(
  'a pg_hba.conf that the user manages can include other files and can be edited while a crashed leader keeps clients read-only, and the agent never writes to it',
  async () => {
    const [leader, standby] = await pair()
    for (const member of cluster.members) {
      const from = member.logSize()
      delete (member.config['postgresql'] as Record<string, unknown>)['pg_hba']
      member.writeConfig()
      await member.rest('POST', '/reload')
      await until('the reload', LIMIT_MS, () =>
        member.logSince(from).includes('The agent tells PostgreSQL to reload its configuration files'),
      )
    }
    const [path, folder] = [join(leader.dataDir, 'pg_hba.conf'), join(cluster.folder, 'rules')]
    const stamp = () => [statSync(path).ino, statSync(path).ctimeMs]
    const plain = hba(leader)
    mkdirSync(folder, { mode: 0o755 })
    writeFileSync(join(folder, 'people'), 'nobody\n', { mode: 0o644 })
    writeFileSync(join(folder, 'people.conf'), 'host all @people all reject\n', { mode: 0o644 })
    const hasIncludes = (await version(leader)) >= 160000
    writeFileSync(path, `${hasIncludes ? `include_dir ${folder}` : `host all @${folder}/people all reject`}\n${plain}`)
    let written = stamp()
    const thaw = await freeze(standby, 'walreceiver')
    try {
      await crashDuringCommit(leader)
      assert.deepEqual(stamp(), written)
      writeFileSync(path, plain)
      written = stamp()
      await leader.sql('SELECT pg_reload_conf()')
      assert.equal(await asClient(leader), 'read-only')
    } finally {
      thaw()
    }
    await admitted(leader)
    assert.deepEqual(stamp(), written)
  },
)

told(
  'without strict mode a crashed leader waits for its standby only for a limited time, and then admits clients',
  async () => {
    const [leader, standby] = await pair()
    await leader.rest('PATCH', '/config', { synchronous_mode_strict: false })
    const thaw = await freeze(standby, 'walreceiver')
    try {
      await crashDuringCommit(leader)
      assert.equal(await asClient(leader), 'read-only')
      await admitted(leader)
      await until(
        'commits wait for no standby',
        LIMIT_MS,
        async () => (await value(leader, 'SHOW synchronous_standby_names')) === '',
      )
    } finally {
      thaw()
    }
  },
)

told(
  'in synchronous mode, the new primary of a switchover has the old primary in synchronous_standby_names as soon as it is promoted',
  async () => {
    const [leader, standby] = await pair()
    const switchover = leader.rest('POST', '/switchover', { leader: leader.name, candidate: standby.name }, LIMIT_MS)
    const names = await until('the promotion', LIMIT_MS, async () => {
      const sql = "SELECT current_setting('synchronous_standby_names') AS names WHERE NOT pg_is_in_recovery()"
      return (await standby.sql(sql))[0]
    })
    assert.equal(names['names'], leader.name)
    await switchover
    await admitted(standby)
  },
)

told(
  'without strict mode a standby that is promoted with a busy checkpointer accepts commits, and reports no standby as synchronous while that lasts',
  async () => {
    const [leader, standby] = await pair()
    const checkpointer = await suspendCheckpointer((sql) => value(standby, sql))
    try {
      const switchover = leader.rest('POST', '/switchover', { leader: leader.name, candidate: standby.name }, LIMIT_MS)
      const isFree = await checkpointer.letPromotionEnd()
      await admitted(standby)
      await standby.sql('INSERT INTO orders DEFAULT VALUES')
      await switchover
      // The checkpointer runs again there, so a standby rightly becomes synchronous. The next test covers a primary whose checkpointer is busy.
      if (isFree) return
      await until('the name is shown', LIMIT_MS, () =>
        value(standby, "SELECT sync_state = 'sync' FROM pg_stat_replication"),
      )
      const from = standby.logSize()
      await until('three cycles', LIMIT_MS, () => standby.logSince(from).split('the leader with the lock').length > 3)
      assert.equal(await code(leader, '/sync'), 503)
    } finally {
      checkpointer.resume()
    }
    await pair()
  },
)

told(
  'a returning standby is not reported as synchronous while the checkpointer of the primary is suspended, although pg_stat_replication already says sync',
  async () => {
    const [leader, standby] = await pair()
    await standby.stop(LIMIT_MS)
    await leader.sql('INSERT INTO orders DEFAULT VALUES')
    const thaw = await freeze(leader, 'checkpointer')
    try {
      await standby.start()
      await until('the name is shown', LIMIT_MS, () =>
        value(leader, "SELECT sync_state = 'sync' FROM pg_stat_replication"),
      )
      const from = leader.logSize()
      await until('three cycles', LIMIT_MS, () => leader.logSince(from).split('the leader with the lock').length > 3)
      assert.equal(await code(standby, '/sync'), 503)
    } finally {
      thaw()
    }
    await pair()
  },
)

told(
  'a starting agent removes the rules that Matriarch 5.1 put into the pg_hba.conf of a running primary to keep clients out',
  async () => {
    const [leader] = await pair()
    const rules = hba(leader)
    leader.signalAgent('SIGKILL')
    await leader.agentEnd()
    const begin =
      '# BEGIN Matriarch: no clients until the synchronous standbys have the WAL. The agent removes this block.'
    writeFileSync(join(leader.dataDir, 'pg_hba.conf'), `${begin}\nhost all app all reject\n# END Matriarch\n${rules}`)
    await leader.sql('SELECT pg_reload_conf()')
    await until('the block works', LIMIT_MS, async () => (await asClient(leader)).includes('pg_hba.conf rejects'))
    await leader.start()
    await admitted(leader)
    assert.equal(hba(leader), rules)
  },
)
