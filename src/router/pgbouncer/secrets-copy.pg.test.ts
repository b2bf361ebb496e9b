import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { appendFileSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Client } from 'pg'
import { until } from '../../../test/support/pair.ts'
import { leaveRoot, newCluster } from '../../../test/support/postgres.ts'
import { freePorts, LogBook, systemClock } from '../../../test/support/real.ts'
import { installLookupSql } from '../../cluster/connections/router-lookup.ts'
import { checkPooler } from './check.ts'
import { copyPath, keepSecretsCopy } from './secrets-copy.ts'
import { setUpPooler } from './setup.ts'

const LIMIT_MS = 60_000
const skip = spawnSync('pgbouncer', ['--version']).status === 0 ? false : 'pgbouncer is not installed'

test("a PgBouncer before 1.19 admits new roles to new databases by the router's copy, which has no privileged role", {
  skip,
}, async (t) => {
  await leaveRoot()
  const server = await newCluster()
  const end = new AbortController()
  t.after(() => end.abort())
  await server.configure('password_encryption = scram-sha-256\n')
  writeFileSync(join(server.dataDir, 'pg_hba.conf'), 'local all all trust\nhost all all all scram-sha-256\n')
  await server.start()
  await server.sql(`CREATE ROLE matriarch_pooler LOGIN PASSWORD 'lookup'; CREATE SCHEMA matriarch_pooler;
    GRANT USAGE ON SCHEMA matriarch_pooler TO matriarch_pooler; ${installLookupSql()}`)
  const folder = server.socketDir
  const [port = 0] = await freePorts(1)
  const [iniPath, include, users] = [
    join(folder, 'pgbouncer.ini'),
    join(folder, 'orders.ini'),
    join(folder, 'users.txt'),
  ]
  const settings = `listen_addr = 127.0.0.1\nlisten_port = ${port}\nunix_socket_dir = ${folder}\npool_mode = transaction`
  writeFileSync(
    iniPath,
    `%include ${include}\n[pgbouncer]\n${settings}\nauth_type = scram-sha-256\nauth_file = ${users}\n`,
  )
  const lookup = { password: 'lookup' }
  const pooler = { socket: join(folder, `.s.PGSQL.${port}`), include, databases: { '*': null }, readers: {}, lookup }
  const request = {
    iniPath,
    text: '',
    pooler,
    primary: { host: '127.0.0.1', port: server.port },
    owner: statSync(folder),
  }
  await setUpPooler(request, undefined, async () => 'PgBouncer 1.18.0')
  const parts = { clock: systemClock, log: new LogBook() }
  const bouncer = spawn('pgbouncer', ['-q', iniPath], { stdio: 'ignore' })
  t.after(() => bouncer.kill('SIGKILL'))
  t.after(() => server.remove())
  void keepSecretsCopy(pooler, parts, end.signal)
  const logsIn = async (user: string, password: string): Promise<boolean> => {
    const client = new Client({ host: '127.0.0.1', port, user, password, database: 'wiki' }).on(
      'error',
      () => undefined,
    )
    const answer = await client
      .connect()
      .then(() => client.query('SELECT'))
      .catch(() => null)
    await client.end()
    return answer !== null
  }

  await server.sql('CREATE DATABASE wiki')
  // From PostgreSQL 19 on, CREATE ROLE refuses a line break in a name.
  await server.sql(`CREATE ROLE boss LOGIN CREATEROLE PASSWORD 'x'; CREATE ROLE two LOGIN PASSWORD 'x';
    UPDATE pg_authid SET rolname = 'two\nlines' WHERE rolname = 'two';
    CREATE ROLE "New ""one" LOGIN PASSWORD 'first'; CREATE ROLE other LOGIN PASSWORD 'x'`)
  await until(async () => logsIn('New "one', 'first'), 'the new role logs in', LIMIT_MS)
  assert.doesNotMatch(readFileSync(copyPath(include), 'utf8'), /"boss|"two/)
  assert.doesNotMatch(readFileSync(include, 'utf8'), /auth_user/)
  assert.equal(await logsIn('boss', 'x'), false)

  await server.sql(`ALTER ROLE "New ""one" PASSWORD 'second'; ALTER ROLE other NOLOGIN`)
  await until(async () => logsIn('New "one', 'second'), 'the new password works', LIMIT_MS)
  assert.deepEqual([await logsIn('New "one', 'first'), await logsIn('other', 'x')], [false, false])

  // Before 18, any role can store a secret with a salt of any length, and PgBouncer stops reading its file at such a line.
  const key = `${'A'.repeat(43)}=`
  await server.sql(`CREATE ROLE "A salty" LOGIN;
    UPDATE pg_authid SET rolpassword = 'SCRAM-SHA-256$4096:${'A'.repeat(4000)}$${key}:${key}' WHERE rolname = 'A salty';
    CREATE ROLE later LOGIN PASSWORD 'x'; DROP ROLE other`)
  await until(async () => logsIn('later', 'x'), 'a role after an overlong secret logs in', LIMIT_MS)
  await server.sql('DROP ROLE later')
  await until(async () => !(await logsIn('later', 'x')), 'a dropped role is refused', LIMIT_MS)
  await until(async () => !readFileSync(copyPath(include), 'utf8').includes('"later"'), 'its line is gone', LIMIT_MS)
  assert.equal(await logsIn('later', 'x'), false)

  await server.sql(`CREATE ROLE later LOGIN PASSWORD 'y'`)
  await until(async () => logsIn('later', 'y'), 'a role of the same name logs in', LIMIT_MS)

  appendFileSync(users, '"boss" "x"\n')
  await until(async () => logsIn('boss', 'x'), "the DBA's line counts", LIMIT_MS)
  assert.deepEqual(
    (await checkPooler(pooler, null)).filter(({ text }) => /look/.test(text)),
    [],
  )

  await server.sql('DROP SCHEMA matriarch_pooler CASCADE')
  await until(async () => /is not up to date: schema/.test(JSON.stringify(parts.log)), 'the router says so', LIMIT_MS)
  assert.equal(await logsIn('New "one', 'second'), true)
})
