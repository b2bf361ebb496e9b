import assert from 'node:assert/strict'
import { userInfo } from 'node:os'
import { after, before, type TestContext, test } from 'node:test'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import { until } from '../../../test/support/real.ts'
import { serverOf, type TestServer } from '../../../test/support/server.ts'
import { problemsJson } from '../../cluster/reports/member-problem.ts'
import { sessionEnvironmentOf } from '../../pg-tools/session-environment.ts'
import { runTool } from '../../pg-tools/tool.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { systemClock } from '../../system/clock.ts'
import { checkServer } from '../monitoring/checkup.ts'
import { singleUserRecovery } from '../rewind/single-user.ts'
import { SERVER_SETTINGS } from '../sessions/server-settings.ts'
import { dataDirectoryVersion } from '../version.ts'
import { sqlConnector } from './connection.ts'
import type { ConnectionKeywords } from './conninfo.ts'
import { queryOnce, type SqlRow } from './sql.ts'

const never = new AbortController().signal
let primary: TestCluster
let standby: TestCluster

/**
 * Sets up servers with session defaults that could break the agent's sessions. No standby ever confirms a commit, and from PostgreSQL 17 on a login
 * trigger writes a row at each login.
 */
before(async () => {
  await leaveRoot()
  primary = await newCluster()
  const version = dataDirectoryVersion(primary.dataDir)
  await primary.start()
  standby = await primary.standby()
  const defaults = `default_transaction_isolation = serializable
    default_transaction_read_only = on
    datestyle = 'German'
    bytea_output = escape
    client_encoding = LATIN1
    statement_timeout = 1
    lock_timeout = '5s'
    idle_in_transaction_session_timeout = 1
    ${version >= 140000 ? 'idle_session_timeout = 1' : ''}
    synchronous_commit = remote_apply
    synchronous_standby_names = 'absent'\n`
  await primary.sql(`CREATE ROLE app LOGIN; CREATE TABLE logins (name text);
    CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER AS $$BEGIN
      IF NOT pg_is_in_recovery() THEN INSERT INTO public.logins VALUES (session_user); END IF; END$$;
    ${version >= 170000 ? 'CREATE EVENT TRIGGER audit ON login EXECUTE FUNCTION audit(); ALTER EVENT TRIGGER audit ENABLE ALWAYS;' : ''}
    ${version >= 170000 ? 'ALTER ROLE ALL SET transaction_timeout = 1;' : ''}
    ALTER DATABASE postgres SET role = app; ALTER DATABASE postgres SET local_preload_libraries = absent;
    ALTER ROLE postgres SET work_mem = '7MB'`)
  await stop(primary, 'fast')
  for (const one of [primary, standby]) {
    await one.configure(defaults)
    await one.start()
  }
})
after(() => primary.remove())

async function tool({ binDir, dataDir }: TestCluster, name: string, ...args: string[]): Promise<void> {
  const env = await sessionEnvironmentOf(dataDir)
  const outcome = await runTool([`${binDir}/${name}`, ...args], { limitMs: 60_000, signal: never, env })
  assert.equal(outcome.kind, 'done', JSON.stringify(outcome))
}

function stop(cluster: TestCluster, mode: string): Promise<void> {
  return tool(cluster, 'pg_ctl', 'stop', '-m', mode, '-D', cluster.dataDir)
}

function agentOf(t: TestContext, ...given: Parameters<typeof serverOf>): TestServer {
  const agent = serverOf(...given)
  t.after(agent.close)
  return agent
}

async function observed({ sql }: TestServer): Promise<Observation | null> {
  await until('an observation', 30_000, async () => {
    sql.forgetObservation()
    return (await sql.observe(never)).kind === 'observed'
  })
  return sql.lastObserved
}

async function rows(agent: TestServer, sql: string, keywords: ConnectionKeywords = {}): Promise<readonly SqlRow[]> {
  const outcome = await queryOnce(
    agent,
    { ...agent.sql.superuserKeywords, ...keywords },
    { sql, limitMs: 30_000 },
    never,
  )
  assert.ok(outcome.kind === 'rows', JSON.stringify(outcome))
  return outcome.rows
}

test("the agent's monitoring query works on a standby although default_transaction_isolation is serializable", async (t) => {
  assert.equal((await observed(agentOf(t, standby)))?.inRecovery, true)
})

test("the agent and its tools work without firing a login trigger, and see the server's synchronous_commit", async (t) => {
  const agent = agentOf(t, primary)
  assert.equal((await observed(agent))?.synchronousCommit, 'remote_apply')
  await until('readiness', 30_000, async () => (await agent.sql.readiness(never)) === 'accepting')
  await agent.sql.nudgeWal(never)
  assert.equal(await agent.sql.checkpoint(never), 'done')
  assert.equal(typeof (await checkServer(agent.sql, systemClock, never)), 'object')
  await tool(
    primary,
    'psql',
    '-Xh',
    primary.socketDir,
    '-p',
    `${primary.port}`,
    '-U',
    'postgres',
    '-c',
    'SELECT pg_sleep(0.05)',
  )
  const written = `SELECT pg_relation_size('public.logins') AS bytes, current_setting('synchronous_commit') AS waits`
  assert.deepEqual(await rows(agent, written), [{ bytes: 0, waits: 'remote_apply' }])
  assert.deepEqual(
    agent.log.lines.filter((line) => line.startsWith('ERROR')),
    [],
  )
})

test('a user who is no superuser logs in without waiting for a standby, and gets values in the usual formats', async (t) => {
  const sql = `SELECT date '2020-01-02' AS day, bytea 'a' AS bytes, 'ä' AS text FROM pg_sleep(0.05)`
  assert.deepEqual(await rows(agentOf(t, primary), sql, { user: 'app' }), [
    { day: '2020-01-02', bytes: Buffer.from('a'), text: 'ä' },
  ])
})

test('the server-wide values of settings are read although the session and the role override them', async (t) => {
  const sql = `SELECT shown, source FROM ${SERVER_SETTINGS} s WHERE name IN ('lock_timeout', 'shared_buffers', 'work_mem') ORDER BY name`
  assert.deepEqual(await rows(agentOf(t, primary), sql), [
    { shown: '5s', source: 'configuration file' },
    { shown: '8MB', source: 'configuration file' },
    { shown: '4096', source: 'default' },
  ])
})

test('crash recovery in single-user mode works under unusual session defaults', async (t) => {
  await stop(primary, 'immediate')
  if (dataDirectoryVersion(primary.dataDir) >= 170000) await primary.configure('transaction_timeout = 1\n')
  await primary.configure('local_preload_libraries = absent\nsession_preload_libraries = absent\n')
  const agent = agentOf(t, primary)
  assert.equal(await singleUserRecovery(agent, {}, never), 'done', agent.log.lines.join('\n'))
})

test("the agent's sessions work on a server with ordinary defaults", async (t) => {
  const cluster = await newCluster()
  t.after(() => cluster.remove())
  await cluster.start()
  await cluster.sql(`CREATE ROLE app LOGIN; DO $$DECLARE one text; BEGIN
    FOR one IN SELECT name FROM pg_settings WHERE name ~ '^(idle_.*session|transaction|statement)_timeout$'
    LOOP EXECUTE format('ALTER ROLE app SET %s = 60000', one); END LOOP; END$$`)

  await t.test(
    'the agent logs in, with all session timeouts off, even if it wrongly assumes a server version or superuser privileges',
    async (inner) => {
      const sql = `SELECT DISTINCT setting FROM pg_settings WHERE name ~ '^(idle_.*session|transaction|statement)_timeout$'`
      for (const version of [0, 170000]) {
        const connector = sqlConnector(systemClock, { version: () => version, isSuperuser: () => true })
        assert.deepEqual(await rows({ ...agentOf(inner, cluster), connector }, sql, { user: 'app' }), [
          { setting: '0' },
        ])
      }
    },
  )

  await t.test(
    "without a user name the agent logs in as libpq does: as PGUSER, else as the system's user",
    async (inner) => {
      const { env } = process
      inner.after(() => void (process.env = env))
      const { username } = userInfo()
      if (username !== 'postgres') await cluster.sql(`CREATE ROLE "${username}" LOGIN SUPERUSER`)
      const agent = agentOf(inner, cluster, { superuser: { username: null, password: null, options: {} } })
      for (const [PGUSER, name] of [
        [undefined, username],
        ['app', 'app'],
      ]) {
        process.env = { ...env, USER: 'another', PGUSER }
        assert.deepEqual(await rows(agent, 'SELECT session_user AS name'), [{ name }])
      }
    },
  )

  await t.test(
    'if the monitoring query fails, the error of PostgreSQL is reported as cannot_query until the query works again',
    async (inner) => {
      const agent = agentOf(inner, cluster)
      await observed(agent)
      await cluster.sql('ALTER FUNCTION pg_conf_load_time RENAME TO away')
      // A session that has already prepared the query would not notice that the function was renamed.
      agent.sql.close()
      agent.sql.forgetObservation()
      await agent.sql.observe(never)
      const text =
        'the agent cannot query its own PostgreSQL: ERROR: function pg_catalog.pg_conf_load_time() does not exist'
      assert.deepEqual(problemsJson(agent.problems.list), { problems: [{ code: 'cannot_query', text }] })
      await cluster.sql('ALTER FUNCTION away RENAME TO pg_conf_load_time')
      await observed(agent)
      assert.deepEqual(agent.problems.list, [])
    },
  )
})
