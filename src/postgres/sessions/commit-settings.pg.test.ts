import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { leaveRoot, newCluster } from '../../../test/support/postgres.ts'
import { until } from '../../../test/support/real.ts'
import { serverOf } from '../../../test/support/server.ts'
import { CONFINED_LOGIN } from '../../cluster/reports/commit-wait.ts'

const never = new AbortController().signal

const builds = mkdtempSync('/tmp/mt-builds-')

before(async () => {
  cpSync(`extension/linux-${process.arch}`, builds, { recursive: true })
  if (process.getuid?.() === 0) execFileSync('chown', ['-R', 'postgres', builds])
  await leaveRoot()
})
after(() => rmSync(builds, { recursive: true }))

test("each place that sets synchronous_commit to local or off is found, even if the agent's own role overrides it", async (t) => {
  const cluster = await newCluster()
  await cluster.start()
  const { sql, close } = serverOf(cluster)
  t.after(() => {
    close()
    return cluster.remove()
  })
  const finds = async (...sources: string[]) => {
    await cluster.sql('SELECT pg_reload_conf()')
    await until(sources.join(), 30_000, async () => {
      sql.close()
      return (await sql.commitSettings(never))?.localCommitSources.join() === sources.join()
    })
  }
  await until('an answer', 30_000, async () => (await sql.commitSettings(never)) !== null)
  assert.deepEqual(await sql.commitSettings(never), {
    fsync: false,
    standbyNames: '',
    standbyNamesSource: 'the configuration',
    localCommitSources: [],
    commitWait: { isLoaded: false, overriddenBy: [], olderSessions: 0 },
  })
  await cluster.configure('synchronous_commit = local\n')
  await finds('the configuration')
  await cluster.sql("ALTER SYSTEM SET synchronous_commit = 'false'")
  await finds('ALTER SYSTEM')
  await cluster.sql(`ALTER ROLE postgres SET synchronous_commit = on; ALTER DATABASE template1 SET synchronous_commit = off;
    CREATE ROLE app; ALTER ROLE app IN DATABASE postgres SET synchronous_commit = 'LOCAL'`)
  await finds('ALTER DATABASE template1', 'ALTER ROLE app IN DATABASE postgres', 'ALTER SYSTEM')
})

test('a server that takes no connections yet is not queried for its synchronous_commit settings, so its log gets no FATAL', async (t) => {
  const cluster = await newCluster()
  await cluster.configure('hot_standby = off\n')
  writeFileSync(join(cluster.dataDir, 'standby.signal'), '')
  await cluster.start()
  const { sql, close } = serverOf(cluster)
  t.after(() => {
    close()
    return cluster.remove()
  })
  assert.equal(await sql.commitSettings(never), null)
  assert.doesNotMatch(readFileSync(join(cluster.root, 'log'), 'utf8'), /FATAL/)
})

test('the sessions and logins without matriarch_commit_wait are found, but not a login that the operator has confined', async (t) => {
  const cluster = await newCluster()
  await cluster.start()
  const { sql, close } = serverOf(cluster)
  t.after(() => {
    close()
    return cluster.remove()
  })
  const connect = async () => {
    const psql = spawn(join(cluster.binDir, 'psql'), [
      '-X',
      '-h',
      cluster.socketDir,
      '-p',
      `${cluster.port}`,
      '-U',
      'postgres',
    ])
    psql.stdin.write('SELECT 1;\n')
    await once(psql.stdout, 'data')
    return psql.stdin
  }
  const finds = async (isLoaded: boolean, olderSessions: number, ...overriddenBy: string[]) => {
    await cluster.sql('SELECT pg_reload_conf()')
    const wanted = JSON.stringify({ isLoaded, overriddenBy, olderSessions })
    await until(wanted, 30_000, async () => JSON.stringify((await sql.commitSettings(never))?.commitWait) === wanted)
  }
  const [library, major] = [
    join(cluster.root, 'matriarch_commit_wait.so'),
    readFileSync(join(cluster.dataDir, 'PG_VERSION'), 'utf8'),
  ]
  cpSync(join(builds, `${major.trim()}.so`), library)
  const older = await connect()
  await finds(false, 0)
  await cluster.configure(`session_preload_libraries = '${library}'\n`)
  await finds(true, 1)
  const newer = await connect()
  older.end()
  await finds(true, 0)
  newer.end()
  await cluster.sql(`CREATE ROLE app; ALTER ROLE app SET session_preload_libraries = auto_explain;
    CREATE ROLE team; ALTER ROLE team SET session_preload_libraries = '${CONFINED_LOGIN} To admit it'`)
  await finds(true, 0, 'ALTER ROLE app')
  await cluster.sql('ALTER SYSTEM SET session_preload_libraries = auto_explain')
  await finds(false, 0, 'ALTER ROLE app', 'ALTER SYSTEM')
})
