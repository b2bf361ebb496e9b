import assert from 'node:assert/strict'
import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { CountingClients } from '../../harness/counting-clients.ts'
import { agentCommand, ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { Pooler } from '../../harness/pooler.ts'
import { query, Session } from '../../harness/sql.ts'
import { until } from '../../harness/wait.ts'
import { withLogs } from '../../support/story.ts'

const LIMIT_MS = 60_000
const LOOKUP = 'matriarch_pooler.lookup'
const BODY_OF_5_6 = `
  SELECT r.rolname::text, r.rolpassword FROM pg_catalog.pg_authid r
  WHERE r.rolname = $1::name AND r.rolcanlogin AND r.rolpassword LIKE 'SCRAM-SHA-256$%'
    AND (r.rolvaliduntil IS NULL OR r.rolvaliduntil > pg_catalog.now())
    AND NOT pg_catalog.has_function_privilege(r.oid, 'pg_catalog.pg_read_binary_file(text)', 'EXECUTE')
    AND NOT EXISTS (SELECT FROM pg_catalog.pg_authid mighty
      WHERE (mighty.rolsuper OR mighty.rolreplication) AND pg_catalog.pg_has_role(r.oid, mighty.oid, 'MEMBER'))
`

let cluster: Cluster
let pooler: Pooler
let password = ''

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'pooled',
    members: ['db1', 'db2'],
    timing: { ttl: 20, loopWait: 2, retryTimeout: 3 },
    purpose: 'router-login',
  })
  await cluster.bootstrap(LIMIT_MS).catch((error: unknown) => assert.fail(withLogs(error, cluster)))
  await sql(`CREATE ROLE shop LOGIN PASSWORD 'first'`)
  await sql('CREATE DATABASE shop OWNER shop')
  pooler = await Pooler.start(cluster, { databases: { shop: null, postgres: null } })
})

after(async () => {
  await pooler?.stop()
  await cluster?.destroy()
})

const sql = async (text: string) => (await cluster.writable(LIMIT_MS)).sql(text)
const routerLogin = (given?: string) =>
  ctl(cluster, ['router-login', ...(given === undefined ? [] : ['--password-file', '-'])], { stdin: given ?? '' })
const check = () => agentCommand(cluster, ['router', 'check', pooler.configFile])
const logIn = (user: string, secret: string) =>
  query({ port: pooler.address.port, user, password: secret, database: 'shop' }, 'SELECT current_user::text AS name')

test('router-login changes nothing while a role that is no superuser could control the lookup', async () => {
  for (const [cause, reason, undo] of [
    ['ALTER DATABASE postgres OWNER TO shop', /postgres belongs to shop/, 'ALTER DATABASE postgres OWNER TO postgres'],
    ['CREATE SCHEMA matriarch_pooler AUTHORIZATION shop', /schema .* belongs to shop/, 'DROP SCHEMA matriarch_pooler'],
    [`CREATE ROLE matriarch_pooler LOGIN PASSWORD 'x'`, /exists without its schema/, 'DROP ROLE matriarch_pooler'],
    ['CREATE ROLE matriarch_pooler CREATEDB ROLE shop', /CREATEDB, is granted to shop/, 'DROP ROLE matriarch_pooler'],
  ] as const) {
    await sql(cause)
    const { code, stdout, stderr } = await routerLogin()
    assert.deepEqual([code, stdout], [1, ''])
    assert.match(stderr, reason)
    assert.deepEqual(await sql(`SELECT FROM pg_proc WHERE proname = 'lookup'`), [])
    await sql(undo)
  }
  assert.match((await routerLogin('\n')).stderr, /--password-file.*the password is empty/)
  assert.match((await routerLogin('two\nlines')).stderr, /one line without control characters/)
})

test('router-login prints a password once, keeps it in a second run, and takes another from a file', async () => {
  await sql('ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO shop')
  await sql('ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO shop')
  await sql('REVOKE CONNECT ON DATABASE postgres FROM PUBLIC')
  const first = await routerLogin()
  assert.match(first.stdout, /^\w{48}\n$/, first.stderr)
  const second = await routerLogin()
  assert.deepEqual([second.code, second.stdout], [0, ''])
  assert.match(second.stderr, /keeps its password/)
  assert.equal((await routerLogin(first.stdout)).stdout, 'Not changed\n')
  password = `it's "another" one`
  assert.equal((await routerLogin(password)).stdout, 'Set up matriarch_pooler\n')
})

test('only the lookup role may call the function, which returns only ordinary roles that can log in', async () => {
  assert.deepEqual(
    await sql(`SELECT proacl::text, nspacl::text, proconfig FROM pg_proc JOIN pg_namespace n ON n.oid = pronamespace
      WHERE nspname = 'matriarch_pooler'`),
    [
      {
        proacl: '{postgres=X/postgres,matriarch_pooler=X/postgres}',
        nspacl: '{postgres=UC/postgres,matriarch_pooler=U/postgres}',
        proconfig: ['search_path=pg_catalog, pg_temp'],
      },
    ],
  )
  for (const role of [
    'copier LOGIN REPLICATION',
    'admin LOGIN IN ROLE postgres',
    'deputy LOGIN NOINHERIT IN ROLE admin',
    `expired LOGIN VALID UNTIL '2001-01-01'`,
    `lasting LOGIN VALID UNTIL 'infinity'`,
    'closed NOLOGIN',
    'maker LOGIN CREATEROLE',
    'helper LOGIN NOINHERIT IN ROLE maker',
    'seer LOGIN BYPASSRLS',
    'runner LOGIN IN ROLE pg_execute_server_program',
    'errand LOGIN NOINHERIT IN ROLE runner',
    'reader LOGIN IN ROLE pg_read_server_files',
    'writer LOGIN IN ROLE pg_write_server_files',
    'rails LOGIN CREATEDB IN ROLE pg_monitor, pg_signal_backend',
  ])
    await sql(`CREATE ROLE ${role} PASSWORD 'x'`)
  await sql(`CREATE ROLE hashed LOGIN PASSWORD 'md5${'0'.repeat(32)}'`)
  const { pgPort: port } = await cluster.writable(LIMIT_MS)
  const found = await query(
    { port, user: 'matriarch_pooler', password },
    `SELECT usename FROM pg_roles, ${LOOKUP}(rolname) ORDER BY 1`,
  )
  assert.deepEqual(
    found.map(({ usename }) => usename),
    ['lasting', 'matriarch_pooler', 'rails', 'shop'],
  )
})

const lookedUp = async (): Promise<string> =>
  (await sql(`SELECT usename FROM pg_roles, ${LOOKUP}(rolname) ORDER BY 1`)).map(({ usename }) => usename).join(' ')
const installLookupOf56 = () =>
  sql(`CREATE OR REPLACE FUNCTION ${LOOKUP}(text) RETURNS TABLE (usename text, passwd text) LANGUAGE sql
    STABLE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $body$${BODY_OF_5_6}$body$`)
/** The roles that `doctor` wants a decision on. */
const undecided = async (): Promise<string> => {
  const { findings } = JSON.parse((await ctl(cluster, ['doctor', '--json'])).stdout) as {
    findings: { remedy: string }[]
  }
  return findings
    .flatMap(({ remedy }) => /ALTER ROLE (\w+) SET matriarch_pooler.lookup = on/.exec(remedy)?.[1] ?? [])
    .join(' ')
}

test('the primary replaces the function of Matriarch 5.6, keeps the roles that are in use on any member, and doctor names them all', async () => {
  const primary = await cluster.healthy(LIMIT_MS)
  const standby = cluster.member(primary.name === 'db1' ? 'db2' : 'db1')
  // A pause holds the repair back until the sessions are open.
  assert.equal((await ctl(cluster, ['pause', '--wait'])).code, 0)
  await installLookupOf56()
  assert.equal(await lookedUp(), 'errand helper lasting maker matriarch_pooler rails reader runner seer shop writer')
  await sql('GRANT CONNECT ON DATABASE postgres TO maker, reader, writer')
  await sql('ALTER ROLE seer SET matriarch_pooler.lookup = on')
  const open = ({ pgPort: port }: Member, user: string) =>
    until(`${user} logs in`, LIMIT_MS, () => Session.open({ port, user, password: 'x' }, LIMIT_MS).catch(() => null))
  const sessions = [await open(primary, 'maker'), await open(standby, 'reader')]
  try {
    assert.equal((await ctl(cluster, ['resume', '--wait'])).code, 0)
    await until('the warning', LIMIT_MS, () => /no longer look up the privileged role writer/.test(primary.logSince()))
  } finally {
    for (const session of sessions) session.destroy()
  }
  assert.equal(await lookedUp(), 'lasting maker matriarch_pooler rails reader seer shop')
  assert.equal(await undecided(), 'errand helper maker reader runner writer')
})

test('only a superuser admits a privileged role, and never one that can copy the data directory', async () => {
  const { pgPort: port } = await cluster.writable(LIMIT_MS)
  await assert.rejects(
    query({ port, user: 'maker', password: 'x' }, 'ALTER ROLE maker SET matriarch_pooler.lookup = on'),
    /permission denied/,
  )
  for (const role of ['writer', 'admin', 'copier']) await sql(`ALTER ROLE ${role} SET matriarch_pooler.lookup = on`)
  await sql('ALTER ROLE reader RESET matriarch_pooler.lookup')
  assert.equal(await lookedUp(), 'lasting maker matriarch_pooler rails seer shop writer')
  assert.equal(await undecided(), 'errand helper maker runner')
  // router-login keeps the decisions, and replaces the function of 5.6 as the primary does.
  await installLookupOf56()
  assert.equal((await routerLogin()).code, 0)
  assert.equal(await lookedUp(), 'lasting maker matriarch_pooler rails seer shop writer')
  assert.equal(await undecided(), 'errand helper maker reader runner')
})

test('after router setup, a new role and a new password work at once, and the old password does not', async () => {
  await assert.rejects(logIn('shop', 'first'), /authentication failed/)
  pooler.configure({ databases: { shop: null }, lookup: { password } })
  assert.match((await check()).stdout, /error: auth_user = \(empty\): passwords are not looked up/)
  const setUp = () =>
    agentCommand(cluster, ['router', 'setup', pooler.configFile, join(pooler.folder, 'pgbouncer.ini')])
  const { stdout, stderr } = await setUp()
  assert.match(stdout, /^Wrote .*users.txt, .*pgbouncer.ini. Restart the router/, stderr)
  assert.match((await setUp()).stdout, /is set up already/)
  await pooler.restartRouter()
  await until('shop logs in', LIMIT_MS, () => logIn('shop', 'first').catch(() => null))
  assert.match((await check()).stdout, /\n {2}ok\n$/)

  await sql(`ALTER ROLE shop PASSWORD 'second'`)
  await assert.rejects(logIn('shop', 'first'), /authentication failed/)
  assert.deepEqual(await logIn('shop', 'second'), [{ name: 'shop' }])
  await sql(`CREATE ROLE "New one" LOGIN PASSWORD 'new'`)
  assert.deepEqual(await logIn('New one', 'new'), [{ name: 'New one' }])
  for (const name of ['maker', 'writer']) assert.deepEqual(await logIn(name, 'x'), [{ name }])
  for (const name of ['admin', 'runner']) await assert.rejects(logIn(name, 'x'), /no such user|authentication failed/)
  await sql('ALTER ROLE "New one" NOLOGIN')
  await assert.rejects(logIn('New one', 'new'), /no such user|authentication failed/)
  for (const log of [pooler.routerLog(), readFileSync(join(pooler.folder, 'databases.ini'), 'utf8')])
    assert.ok(!log.includes('another'))
})

test('clients that are looked up for each statement see no error in switchovers', async () => {
  const address = { port: pooler.address.port, user: 'shop', password: 'second', database: 'shop' }
  const clients = await CountingClients.start(address, ['new', 'new', 'keep'], { perSecond: 30 })
  try {
    for (let round = 0; round < 3; round++) {
      const from = await cluster.healthy(LIMIT_MS)
      assert.equal((await ctl(cluster, ['switchover', 'pooled', '--force'])).code, 0)
      await cluster.writable(LIMIT_MS, { otherThan: from })
      await clients.goOn(LIMIT_MS)
    }
  } finally {
    await clients.stop()
  }
  assert.deepEqual({ errors: clients.errors, lost: await clients.lost() }, { errors: [], lost: [] })
})

test('router check names a line that hides a role, and a lookup that fails, which router-login repairs', async () => {
  appendFileSync(join(pooler.folder, 'users.txt'), '"shop" "first"\n')
  const hidden = await check()
  assert.match(hidden.stdout, /\n {2}warning: .*users.txt has a line for shop, [^\n]*\n$/)
  assert.equal(hidden.code, 0)
  await sql(`DROP FUNCTION ${LOOKUP}`)
  const broken = await check()
  assert.match(broken.stdout, /error: the lookup of passwords fails: function .* does not exist/)
  assert.equal(broken.code, 1)
  assert.equal((await routerLogin()).code, 0)
  assert.equal((await check()).code, 0)
})

test('once lookup is removed, as before a rollback, only the roles in auth_file log in', async () => {
  await sql(`CREATE ROLE listed LOGIN PASSWORD 'one'; CREATE ROLE unlisted LOGIN PASSWORD 'other'`)
  appendFileSync(join(pooler.folder, 'users.txt'), '"listed" "one"\n')
  pooler.configure({ databases: { shop: null } })
  await pooler.restartRouter()
  await until('the lookup has ended', LIMIT_MS, () =>
    logIn('unlisted', 'other').then(
      () => false,
      () => true,
    ),
  )
  assert.deepEqual(await logIn('listed', 'one'), [{ name: 'listed' }])
})
