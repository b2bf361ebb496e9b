import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { before, type TestContext, test } from 'node:test'
import { systemClock } from '../../../src/system/clock.ts'
import { runPgUpgrade } from '../../../src/upgrade/copy/convert.ts'
import { makeNewData, type NewDataRequest } from '../../../src/upgrade/copy/new-data.ts'
import { sleep, until } from '../../harness/wait.ts'
import { leaveRoot, newCluster, type TestCluster } from '../../support/postgres.ts'
import { LIMIT_MS, NEWER } from '../scene.ts'

// These tests show what PostgreSQL does without the precautions of an upgrade, on servers without agents.

const { signal } = new AbortController()
/** How long a test watches for a delay. It is many times what the step takes when PostgreSQL does not delay it. */
const WATCH_MS = 2000

before(leaveRoot)

async function server(t: TestContext, settings = ''): Promise<TestCluster> {
  const cluster = await newCluster()
  t.after(() => cluster.remove())
  await cluster.configure(`wal_level = logical\n${settings}\n`)
  return cluster
}

function run(binDir: string, program: string, ...words: readonly string[]): string {
  return execFileSync(join(binDir, program), words, { encoding: 'utf8', stdio: 'pipe' })
}

async function holds(cluster: TestCluster, sql: string): Promise<void> {
  await until(sql, LIMIT_MS, async () => (await cluster.sql(sql)) === 't')
}

async function set(cluster: TestCluster, setting: string): Promise<void> {
  await cluster.configure(`${setting}\n`)
  await cluster.sql('SELECT pg_reload_conf()')
}

async function following(t: TestContext, settings: string): Promise<readonly [TestCluster, TestCluster]> {
  const [from, to] = [await server(t), await server(t, settings)]
  for (const side of [from, to]) {
    await side.start()
    await side.sql('CREATE TABLE notes (id int PRIMARY KEY); CREATE PUBLICATION notes FOR ALL TABLES')
  }
  await to.sql(
    `CREATE SUBSCRIPTION notes CONNECTION 'host=127.0.0.1 port=${from.port} user=postgres' PUBLICATION notes WITH (copy_data = false)`,
  )
  await holds(from, 'SELECT active FROM pg_replication_slots')
  return [from, to]
}

/** Copies the cluster and converts the copy with pg_upgrade, as a logical upgrade does. @returns the data directory of the copy */
async function copy(cluster: TestCluster, name: string, options: Partial<NewDataRequest> = {}): Promise<string> {
  const request: NewDataRequest = {
    from: { host: '127.0.0.1', port: String(cluster.port), user: 'postgres', password: null },
    old: cluster,
    target: { binDir: NEWER.binDir, major: Number(NEWER.major), release: '' },
    user: 'postgres',
    dataDir: join(cluster.root, name),
    workDir: join(cluster.root, 'work'),
    logDir: join(cluster.root, 'logs'),
    position: null,
    finish: async () => null,
    reindexes: false,
    onStep: () => {},
    ...options,
  }
  const made = await makeNewData(request, systemClock, signal)
  assert.equal(made.kind, 'made', JSON.stringify(made))
  return request.dataDir
}

test('a subscriber confirms a row only after its WAL writer has run, so a short wal_writer_delay speeds that up', async (t) => {
  const [from, to] = await following(t, 'wal_writer_delay = 10s')
  const slowest = async (ids: readonly number[]): Promise<number> => {
    const times: number[] = []
    for (const id of ids) {
      const begun = performance.now()
      await from.sql(`INSERT INTO notes VALUES (${id})`)
      await holds(
        from,
        `SELECT confirmed_flush_lsn >= '${await from.sql('SELECT pg_current_wal_lsn()')}' FROM pg_replication_slots`,
      )
      times.push(performance.now() - begun)
    }
    return Math.max(...times)
  }
  const slow = await slowest([1, 2])
  await set(to, 'wal_writer_delay = 10ms')
  const quick = await slowest([3, 4])
  assert.ok(slow > 5000 && quick < slow / 2, `${slow} ms, then ${quick} ms`)
})

test('before PostgreSQL 16, a subscription that is enabled again does not reconnect until wal_retrieve_retry_interval has passed, and its slot stays inactive meanwhile', async (t) => {
  const [from, to] = await following(t, '')
  await set(to, 'wal_retrieve_retry_interval = 1h')
  await to.sql('ALTER SUBSCRIPTION notes DISABLE')
  await holds(from, 'SELECT NOT active FROM pg_replication_slots')
  await to.sql('ALTER SUBSCRIPTION notes ENABLE')
  await sleep(WATCH_MS)
  // From PostgreSQL 16 on, the worker of a subscription that was disabled and enabled again starts without that wait.
  const waits = Number(await to.sql('SHOW server_version_num')) < 160_000
  assert.equal(await from.sql('SELECT active FROM pg_replication_slots'), waits ? 'f' : 't')
  await set(to, 'wal_retrieve_retry_interval = 1s')
  await holds(from, 'SELECT active FROM pg_replication_slots')
})

test("pg_upgrade refuses a new cluster whose checksum setting or WAL segment size differs from the old one, so the upgrade's copy is created with the old values", async (t) => {
  const old = await server(t)
  const { binDir, dataDir, root } = old
  run(binDir, 'pg_checksums', '--enable', '--no-sync', dataDir)
  const plain = { binDir: NEWER.binDir, dataDir: join(root, 'plain') }
  run(plain.binDir, 'initdb', '-U', 'postgres', '--no-sync', plain.dataDir)
  const byHand = { old, new: plain, superuser: 'postgres', socketDir: root, workDir: root, options: ['--check'] }
  assert.match((await runPgUpgrade(byHand, signal)) ?? '', /checksums/)
  run(binDir, 'pg_resetwal', '--wal-segsize=4', dataDir)
  assert.match((await runPgUpgrade(byHand, signal)) ?? '', /WAL segment size/)
  await old.start()
  assert.match(run(NEWER.binDir, 'pg_controldata', await copy(old, 'new')), /segment: +4194304[^]*checksum version: +1/)
})

test('an index that was built with another collation order misses rows after pg_upgrade, unless the upgrade rebuilds it', async (t) => {
  const old = await server(t)
  await old.start()
  // The collation keeps its name and changes its order, as with a new library.
  await old.sql(`CREATE COLLATION words (provider = icu, locale = 'en-u-kn'); CREATE TABLE names (name text COLLATE words PRIMARY KEY);
    INSERT INTO names SELECT generate_series(1, 100)`)
  const column =
    Number(await old.sql('SHOW server_version_num')) < 150_000 ? "collctype = 'en', collcollate" : 'colliculocale'
  await old.sql(`UPDATE pg_collation SET ${column} = 'en' WHERE collname = 'words'`)
  const sql = "SET enable_seqscan = off; SELECT count(*) FROM names WHERE name = '100'"
  const found: string[] = []
  for (const reindexes of [false, true])
    await copy(old, String(reindexes), {
      reindexes,
      finish: async ({ binDir, socketDir, port }) => {
        found.push(run(binDir, 'psql', '-XAtq', '-h', socketDir, '-p', port, '-U', 'postgres', '-c', sql).trim())
        return null
      },
    })
  assert.deepEqual(found, ['0', '1'])
})

test('a standby that is promoted by hand writes a foreign timeline into the archive; the copy that a logical upgrade promotes does not, and no archive_mode setting is left in its postgresql.auto.conf', async (t) => {
  const old = await server(t)
  const archive = join(old.root, 'archive')
  mkdirSync(archive)
  await old.configure(`archive_mode = on\narchive_command = 'touch ${archive}/%f'\n`)
  await old.start()
  const dataDir = await copy(old, 'new', {
    position: async () => {
      const lsn = await old.sql('SELECT pg_current_wal_lsn()')
      await old.sql('CREATE TABLE later ()')
      return { lsn, primary: { host: '127.0.0.1', port: String(old.port), user: 'postgres', password: null } }
    },
  })
  const history = join(archive, '00000002.history')
  assert.equal(existsSync(history), false)
  assert.doesNotMatch(readFileSync(join(dataDir, 'postgresql.auto.conf'), 'utf8'), /archive_mode/)
  const byHand = await old.standby()
  await byHand.start()
  await byHand.sql('SELECT pg_promote()')
  await until('the archive has it', LIMIT_MS, () => existsSync(history))
})
