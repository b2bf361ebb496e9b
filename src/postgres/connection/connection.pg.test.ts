import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { chmod, copyFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { ManualClock } from '../../../test/support/clocks.ts'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import { freePorts } from '../../../test/support/real.ts'
import type { Instant } from '../../cluster/time.ts'
import { type Budget, budgetOf } from '../../ports/clock.ts'
import { systemClock } from '../../system/clock.ts'
import { sqlConnector } from './connection.ts'
import type { ConnectionKeywords } from './conninfo.ts'
import type { SqlConnection, SqlOutcome } from './sql.ts'

const exec = promisify(execFile)
const never = new AbortController().signal
const connector = sqlConnector(systemClock)
const opened: SqlConnection[] = []
let cluster: TestCluster
let keys: string

function within(ms: number): Budget {
  return { deadline: (systemClock.now() + ms) as Instant, signal: never }
}

function connection(keywords: ConnectionKeywords = {}, by = connector): SqlConnection {
  const made = by.connection({
    host: '127.0.0.1',
    port: String(cluster.port),
    user: 'app',
    password: 'correct horse',
    dbname: 'postgres',
    ...keywords,
  })
  opened.push(made)
  return made
}

function only(outcome: SqlOutcome): unknown {
  assert.equal(outcome.kind, 'rows', JSON.stringify(outcome))
  return outcome.kind === 'rows' ? Object.values(outcome.rows[0] ?? {})[0] : undefined
}

function why(outcome: SqlOutcome | null): string {
  return outcome?.kind === 'unreachable' ? outcome.reason : `not unreachable: ${JSON.stringify(outcome)}`
}

const isEncrypted = 'SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()'

/** A certificate authority, a certificate for `localhost` by it, and an authority that signed nothing. */
async function makeKeys(root: string): Promise<string> {
  const at = (name: string): string => join(root, name)
  const openssl = (...args: readonly string[]) => exec('openssl', args)
  for (const name of ['ca', 'other']) {
    const self = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-days', '2', '-subj', `/CN=${name}`]
    await openssl(...self, '-keyout', at(`${name}.key`), '-out', at(`${name}.crt`))
  }
  const request = ['req', '-newkey', 'rsa:2048', '-nodes', '-subj', '/CN=localhost']
  await openssl(...request, '-keyout', at('server.key'), '-out', at('server.csr'))
  await writeFile(at('names'), 'subjectAltName = DNS:localhost\n')
  const sign = ['x509', '-req', '-days', '2', '-in', at('server.csr'), '-CA', at('ca.crt'), '-CAkey', at('ca.key')]
  await openssl(...sign, '-CAcreateserial', '-extfile', at('names'), '-out', at('server.crt'))
  return root
}

before(async () => {
  await leaveRoot()
  cluster = await newCluster()
  await writeFile(
    join(cluster.dataDir, 'pg_hba.conf'),
    `local all all trust
local replication all trust
hostssl all only_tls 127.0.0.1/32 trust
hostnossl all only_plain 127.0.0.1/32 trust
host all only_tls,only_plain 127.0.0.1/32 reject
host all md5er 127.0.0.1/32 md5
host all all 127.0.0.1/32 scram-sha-256
`,
  )
  await cluster.start()
  await cluster.sql(`CREATE ROLE app LOGIN PASSWORD 'correct horse'`)
  await cluster.sql(`CREATE ROLE only_tls LOGIN; CREATE ROLE only_plain LOGIN`)
  await cluster.sql(`SET password_encryption = 'md5'; CREATE ROLE md5er LOGIN PASSWORD 'old'`)
})

after(async () => {
  for (const one of opened) one.close()
  await cluster?.remove()
})

test('13 scram and md5 passwords log in; the error for a wrong one does not show the password', async () => {
  assert.equal(only(await connection().query('SELECT 1', [], within(3000))), 1)
  assert.equal(only(await connection({ user: 'md5er', password: 'old' }).query('SELECT 1', [], within(3000))), 1)
  const refused = await connection({ password: 'battery staple' }).query('SELECT 1', [], within(3000))
  assert.equal(refused.kind === 'unreachable' && refused.sqlState, '28P01')
  assert.doesNotMatch(JSON.stringify(refused), /battery/)
})

test('2.11 without a password the password file is used, and one that others may read is not', async () => {
  const passfile = join(cluster.root, 'pgpass')
  await writeFile(passfile, `127.0.0.1:*:*:app:correct horse\n`, { mode: 0o600 })
  const login = () => connection({ password: '', passfile }).query('SELECT 1', [], within(3000))
  assert.equal(only(await login()), 1)
  await chmod(passfile, 0o644)
  assert.equal((await login()).kind, 'unreachable')
})

test('values that JavaScript can hold exactly are converted, and all others stay text', async () => {
  const outcome = await connection().query(
    `SELECT 9007199254740993 AS big, 42::bigint AS small, true AS yes, NULL AS nothing, '{"a":1}'::json AS doc,
      '0/13000060'::pg_lsn AS lsn, '2025-01-02 03:04:05+00'::timestamptz AS at, $1::text AS given`,
    ["it's"],
    within(3000),
  )
  assert.ok(outcome.kind === 'rows')
  assert.deepEqual(
    { ...outcome.rows[0], at: typeof outcome.rows[0]?.['at'] },
    {
      big: '9007199254740993',
      small: 42,
      yes: true,
      nothing: null,
      doc: { a: 1 },
      lsn: '0/13000060',
      at: 'string',
      given: "it's",
    },
  )
})

test('3.1 an error of the server is returned as an outcome, and the connection stays open', async () => {
  const one = connection()
  const before = only(await one.query('SELECT pg_backend_pid()', [], within(3000)))
  const failed = await one.query('SELECT nonsense', [], within(3000))
  assert.deepEqual(failed.kind === 'error' && failed.sqlState, '42703')
  assert.equal(only(await one.query('SELECT pg_backend_pid()', [], within(3000))), before)
})

test('a statement fails at its deadline, even while it is still queued behind a slow one, and the next statement succeeds', {
  timeout: 60_000,
}, async () => {
  const clock = new ManualClock()
  const one = connection({}, sqlConnector(clock))
  const ask = (sql: string, ms: number) => one.query(sql, [], budgetOf(clock, ms, never))
  assert.equal(only(await ask('SELECT 1', 3000)), 1)
  const [slow, behind] = [ask('SELECT pg_sleep(100)', 300), ask('SELECT 2', 100)]
  await clock.advance(100)
  assert.match(why(await behind), /no answer in time/)
  await clock.advance(200)
  assert.match(why(await slow), /no answer in time/)
  assert.equal(only(await ask('SELECT 3', 3000)), 3)
})

test('a running statement ends as cancelled when its AbortSignal fires', async () => {
  const one = connection()
  assert.equal(only(await one.query('SELECT 1', [], within(30_000))), 1)
  const stop = new AbortController()
  setTimeout(() => stop.abort(), 100)
  const outcome = await one.query('SELECT pg_sleep(10)', [], { ...within(5000), signal: stop.signal })
  assert.match(why(outcome), /cancelled/)
})

test('connecting to a server that accepts the TCP connection but never answers fails at the deadline, with sslmode disable, prefer and require', {
  timeout: 60_000,
}, async () => {
  const [port = 0] = await freePorts(1)
  const clock = new ManualClock()
  const silent = createServer(() => void clock.advance(300))
  await new Promise<void>((resolve) => silent.listen(port, '127.0.0.1', resolve))
  for (const sslmode of ['disable', 'prefer', 'require']) {
    const one = connection({ port: String(port), sslmode, connect_timeout: '1' }, sqlConnector(clock))
    assert.match(why(await one.open(budgetOf(clock, 300, never))), /no connection in time/)
  }
  assert.equal(clock.now(), 900)
  silent.close()
})

test('a failure says so if the client itself has ended the attempt: at the first WAL of a stream, or for lack of a password', async () => {
  const causeOf = (outcome: SqlOutcome | null): string | undefined =>
    outcome?.kind === 'unreachable' ? outcome.ownCause : JSON.stringify(outcome)
  assert.equal(causeOf(await connection({ password: '' }).open(within(30_000))), 'no password')
  assert.equal(causeOf(await connection({ password: 'wrong' }).open(within(30_000))), undefined)
  const standby = connection({ host: cluster.socketDir, user: 'postgres', replication: 'true' })
  const start = await cluster.sql('SELECT pg_current_wal_flush_lsn() - 8')
  const outcome = await standby.query(`START_REPLICATION PHYSICAL ${start.trim()}`, [], within(30_000))
  assert.equal(causeOf(outcome), 'sends WAL')
})

test('the loss of an idle connection is reported, but a deliberate close is not', async () => {
  const one = connection()
  const losses: number[] = []
  one.onLost(() => losses.push(performance.now()))
  const pid = only(await one.query('SELECT pg_backend_pid()', [], within(3000)))
  assert.ok(one.isOpen)
  await cluster.sql(`SELECT pg_terminate_backend(${String(pid)})`)
  for (let i = 0; i < 100 && losses.length === 0; i++) await new Promise((resolve) => setTimeout(resolve, 5))
  assert.equal(losses.length, 1)
  assert.equal(one.isOpen, false)
  await one.open(within(3000))
  one.close()
  await new Promise((resolve) => setTimeout(resolve, 50))
  assert.equal(losses.length, 1)
})

test('2.7 of several hosts the first that matches target_session_attrs is taken', async () => {
  const [dead = 0] = await freePorts(1)
  const several = { host: '127.0.0.1,127.0.0.1', port: `${dead},${cluster.port}` }
  const wanted = connection({ ...several, target_session_attrs: 'read-write' })
  assert.equal(only(await wanted.query('SHOW port', [], within(3000))), String(cluster.port))
  const standby = connection({ ...several, target_session_attrs: 'standby' })
  assert.match(why(await standby.open(within(3000))), /not read-only/)
})

test('13 on a server without TLS, sslmode=prefer connects unencrypted and sslmode=require fails', async () => {
  assert.equal(only(await connection().query(isEncrypted, [], within(3000))), false)
  assert.match(why(await connection({ sslmode: 'require' }).open(within(3000))), /does not support SSL/)
})

test('if a server without TLS refuses a login, the error quotes that refusal and not the lack of TLS, each time', async () => {
  const fresh = sqlConnector(systemClock)
  assert.equal(await connection({}, fresh).open(within(30_000)), null)
  for (const _ of [1, 2])
    assert.match(why(await connection({ user: 'only_tls' }, fresh).open(within(30_000))), /pg_hba.conf rejects/)
})

test('13 on a server with TLS, sslmode=prefer encrypts, verify-ca checks the certificate chain but not the host name, and verify-full checks both', async () => {
  keys = await makeKeys(cluster.root)
  for (const name of ['server.key', 'server.crt'])
    await copyFile(join(keys, name), join(cluster.dataDir, name)).then(() => chmod(join(cluster.dataDir, name), 0o600))
  await cluster.configure('ssl = on\n')
  await cluster.sql('SELECT pg_reload_conf()')
  const trusted = { sslrootcert: join(keys, 'ca.crt') }
  const stranger = { sslrootcert: join(keys, 'other.crt') }
  // Waits until the reload has turned TLS on. `prefer` is then tested with a new connector, because the old one remembers that the server had no
  // TLS.
  for (let i = 0; i < 100; i++) {
    if (why(await connection({ sslmode: 'require' }).open(within(3000))).startsWith('not unreachable')) break
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
  const fresh = sqlConnector(systemClock)
  const prefers = fresh.connection({
    host: '127.0.0.1',
    port: String(cluster.port),
    user: 'app',
    password: 'correct horse',
    dbname: 'postgres',
  })
  opened.push(prefers)
  assert.equal(only(await prefers.query(isEncrypted, [], within(3000))), true)
  const encrypted = async (keywords: ConnectionKeywords): Promise<unknown> => {
    const outcome = await connection(keywords).query(isEncrypted, [], within(3000))
    return outcome.kind === 'rows' ? Object.values(outcome.rows[0] ?? {})[0] : why(outcome)
  }
  assert.equal(await encrypted({ sslmode: 'require' }), true)
  assert.equal(await encrypted({ sslmode: 'verify-ca', ...trusted }), true)
  assert.match(String(await encrypted({ sslmode: 'verify-ca', ...stranger })), /self-signed|unable to|certificate/)
  assert.match(String(await encrypted({ sslmode: 'require', ...stranger })), /self-signed|unable to|certificate/)
  assert.equal(await encrypted({ sslmode: 'verify-full', ...trusted, host: 'localhost' }), true)
  assert.match(String(await encrypted({ sslmode: 'verify-full', ...trusted })), /does not match|altnames/i)
  assert.equal(await encrypted({ sslmode: 'disable' }), false)
})

test('13 with sslmode prefer or allow, a login that pg_hba.conf rejects is repeated with the other choice of encryption', async () => {
  for (const sslmode of ['prefer', 'allow']) {
    assert.equal(only(await connection({ user: 'only_tls', sslmode }).query(isEncrypted, [], within(3000))), true)
    assert.equal(only(await connection({ user: 'only_plain', sslmode }).query(isEncrypted, [], within(3000))), false)
  }
})

test('a named statement runs although the session has prepared it already, as after a PREPARE that was cancelled too late', async () => {
  const session = connection()
  await session.query('PREPARE answer AS SELECT 42', [], within(30_000))
  assert.equal(only(await session.query('SELECT 42', [], within(30_000), 'answer')), 42)
})
