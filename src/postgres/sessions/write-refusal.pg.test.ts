import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { before, type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import { until } from '../../../test/support/real.ts'
import { serverOf } from '../../../test/support/server.ts'
import { dataDirectoryVersion } from '../version.ts'

const exec = promisify(execFile)
const never = new AbortController().signal

before(leaveRoot)

async function started(t: TestContext, lines: string): Promise<TestCluster> {
  const cluster = await newCluster()
  t.after(() => cluster.remove())
  await cluster.configure(lines)
  await cluster.start()
  return cluster
}

async function problemsOf(cluster: TestCluster): Promise<string> {
  const { sql, problems, close } = serverOf(cluster)
  await until('an observation', 30_000, async () => {
    sql.forgetObservation()
    return (await sql.observe(never)).kind === 'observed'
  }).finally(close)
  return problems.list.map(({ code, text }) => `${code}: ${text}`).join('\n')
}

test('default_transaction_read_only is reported as a problem only while it applies to every client', async (t) => {
  const cluster = await started(t, 'default_transaction_read_only = on\n')
  const change = (sql: string): Promise<string> => cluster.sql(`BEGIN READ WRITE; ${sql}; COMMIT`)
  assert.match(await problemsOf(cluster), /^writes_refused: default_transaction_read_only is on/)
  await change('CREATE ROLE app; ALTER ROLE app SET default_transaction_read_only = off')
  assert.equal(await problemsOf(cluster), '')
  await change('DROP ROLE app; ALTER DATABASE postgres SET default_transaction_read_only = on')
  await cluster.configure('default_transaction_read_only = off\n')
  await cluster.sql('SELECT pg_reload_conf()')
  assert.equal(await problemsOf(cluster), '')
})

test('a near transaction ID wraparound is reported as wraparound_near, and as writes_refused once PostgreSQL refuses transactions', async (t) => {
  const cluster = await started(t, 'wal_level = logical\nautovacuum = off\n')
  const { binDir, dataDir } = cluster
  await cluster.sql("SELECT pg_create_logical_replication_slot('forgotten', 'pgoutput')")
  // After all databases are frozen, autovacuum cannot move the wraparound limit any further.
  await cluster.sql('ALTER DATABASE template0 ALLOW_CONNECTIONS true')
  await exec(join(binDir, 'vacuumdb'), ['-aF', '-h', cluster.socketDir, '-p', `${cluster.port}`, '-U', 'postgres'])
  const oldest = Number(await cluster.sql('SELECT min(datfrozenxid::text::int) FROM pg_database'))
  const next = oldest + 2 ** 31 - 2 - (dataDirectoryVersion(dataDir) >= 140000 ? 3e6 : 1e6)
  await exec(join(binDir, 'pg_ctl'), ['stop', '-D', dataDir])
  await exec(join(binDir, 'pg_resetwal'), ['-x', `${next}`, dataDir])
  const segment = Math.floor(next / 2 ** 20)
    .toString(16)
    .toUpperCase()
    .padStart(4, '0')
  await writeFile(join(dataDir, 'pg_xact', segment), Buffer.alloc(256 * 1024))
  await cluster.start()
  assert.match(await problemsOf(cluster), /^wraparound_near: [^\n]*$/)
  await cluster.sql('SELECT txid_current()')
  await assert.rejects(cluster.sql('SELECT txid_current()'), /not accepting commands/)
  assert.match(await problemsOf(cluster), /^writes_refused: .*wraparound[^\n]*$/)
})

test('a near multixact wraparound is reported as wraparound_near', async (t) => {
  const cluster = await started(t, 'autovacuum = off\n')
  assert.equal(await problemsOf(cluster), '')
  // Faking the age of a database saves creating 1.6 billion multixacts.
  await cluster.sql(`UPDATE pg_database SET datminmxid = '${2 ** 32 - 1_600_000_000}' WHERE datname = 'template1'`)
  assert.match(await problemsOf(cluster), /^wraparound_near: .*multixact IDs old[^\n]*$/)
})
