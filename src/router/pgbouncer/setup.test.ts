import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { type ServiceUser, setUpPooler } from './setup.ts'

const parent = mkdtempSync(join(tmpdir(), 'matriarch-pooler-setup-'))
after(() => rmSync(parent, { recursive: true }))

function pooler(ini: string, user: ServiceUser | null = null, socketDir = parent) {
  const folder = mkdtempSync(join(parent, 'etc-'))
  const [iniPath, include] = [join(folder, 'pgbouncer.ini'), join(folder, 'matriarch/orders.ini')]
  writeFileSync(iniPath, ini)
  const setUp = (host = '192.0.2.11') =>
    setUpPooler(
      {
        iniPath,
        text: `%include ${include}\n`,
        pooler: { socket: join(socketDir, '.s.PGSQL.6432'), include, databases: { '*': null }, readers: {} },
        primary: { host, port: 5432 },
        owner: statSync(folder),
      },
      async () => user,
    )
  return { folder, iniPath, include, setUp }
}

test('setup replaces the pgbouncer.ini of the PgBouncer package and keeps a copy, and a second run leaves later edits alone', async () => {
  const packaged = '[databases]\n;; foodb =\n[pgbouncer]\nlisten_port = 6432\n'
  const { iniPath, include, setUp } = pooler(packaged)
  assert.deepEqual(await setUp(), [include, `${iniPath}.before-matriarch`, iniPath])
  assert.equal(readFileSync(`${iniPath}.before-matriarch`, 'utf8'), packaged)
  writeFileSync(iniPath, '[pgbouncer]\ndefault_pool_size = 50\n', { flag: 'a' })
  assert.deepEqual(await setUp('192.0.2.12'), [])
  assert.match(readFileSync(iniPath, 'utf8'), /^%include .*default_pool_size/s)
  assert.match(readFileSync(include, 'utf8'), /^\* = host=192.0.2.11 port=5432$/m)
})

for (const [ini, reason] of [
  ['[databases]\nshop = host=192.0.2.99\n', /has the database shop, and is not replaced/],
  ['%include other.ini\n', /includes a file that cannot be read/],
] as const)
  test(`setup writes nothing if the existing pgbouncer.ini may be in use, and fails with "${reason.source}"`, async () => {
    const { folder, iniPath, setUp } = pooler(ini)
    await assert.rejects(setUp(), reason)
    assert.deepEqual([readdirSync(folder), readFileSync(iniPath, 'utf8')], [['pgbouncer.ini'], ini])
  })

const { uid, gid } = statSync(parent)
const OWNER = { name: 'pgbouncer', uid, gids: [gid], runtimeDirectories: [] }

function socketDirectory(mode: number): string {
  const directory = mkdtempSync(join(parent, 'run-'))
  chmodSync(directory, mode)
  return directory
}

test("setup writes nothing if PgBouncer's service could not create its socket, or runs as another user than the router", async () => {
  const other = { ...OWNER, uid: uid + 1 }
  for (const [user, directory, reason] of [
    [other, socketDirectory(0o755), /runs as pgbouncer\. Give the router's .* It cannot write in .*pgbouncer\.sockets/],
    [other, socketDirectory(0o775), /run the router as that user\. See/],
    [OWNER, socketDirectory(0o577), /runs as pgbouncer\. It cannot write in /],
    [OWNER, join(parent, 'absent'), /It cannot write in .*absent/],
  ] as const) {
    const { folder, setUp } = pooler('[databases]\n', user, directory)
    await assert.rejects(setUp(), reason)
    assert.deepEqual(readdirSync(folder), ['pgbouncer.ini'])
  }
})

test("setup accepts a socket directory that PgBouncer's user owns, or that systemd creates for it", async () => {
  for (const directory of [socketDirectory(0o700), '/var/run/own-pooler'])
    assert.equal(
      (await pooler('[databases]\n', { ...OWNER, runtimeDirectories: ['own-pooler'] }, directory).setUp()).length,
      3,
    )
})

function poolerInUse(version: string | null, settings = '') {
  const { folder, iniPath, include } = pooler('')
  const users = join(folder, 'users.txt')
  writeFileSync(users, '"shop" "old"')
  chmodSync(users, 0o644)
  writeFileSync(iniPath, `%include ${include}\n[pgbouncer]\nauth_file = ${users}\n${settings}`)
  const setUp = (password: string, installed = version) =>
    setUpPooler(
      {
        iniPath,
        text: '',
        pooler: { socket: join(parent, '.s.PGSQL.6432'), include, databases: {}, readers: {}, lookup: { password } },
        primary: { host: '192.0.2.11', port: 5432 },
        owner: statSync(folder),
      },
      async () => null,
      async () => installed,
    )
  return { folder, iniPath, include, users, setUp }
}

test('with lookup, setup adds its settings and its line to a PgBouncer in use, and a new password replaces only that line', async () => {
  const { iniPath, include, users, setUp } = poolerInUse('PgBouncer 1.24.1\n', 'default_pool_size = 50\n')
  assert.deepEqual(await setUp('one'), [users, include, iniPath])
  assert.match(
    readFileSync(iniPath, 'utf8'),
    /\[pgbouncer\]\nauth_user = .*\(\$1::pg_catalog.text\)\nauth_dbname = postgres\n.*= 50\n$/s,
  )
  assert.deepEqual(await setUp('one'), [])
  assert.deepEqual(await setUp('t"wo'), [users])
  assert.equal(readFileSync(users, 'utf8'), '"shop" "old"\n"matriarch_pooler" "t""wo"\n')
  assert.equal(statSync(users).mode & 0o777, 0o600)
})

test("with lookup, a PgBouncer before 1.19 gets the router's file as its auth_file, and keeps it after an update", async () => {
  const { iniPath, include, users, setUp } = poolerInUse('PgBouncer 1.18.0\n')
  assert.deepEqual(await setUp('one'), [users, `${include}.users`, include, iniPath])
  assert.equal(readFileSync(iniPath, 'utf8'), `%include ${include}\n[pgbouncer]\nauth_file = ${include}.users\n`)
  assert.match(readFileSync(`${include}.users`, 'utf8'), /\n"shop" "old"\n"matriarch_pooler" "one"\n$/)
  assert.equal(statSync(`${include}.users`).mode & 0o777, 0o600)
  assert.deepEqual(await setUp('one', 'PgBouncer 1.24.1'), [])
  assert.deepEqual(await setUp('two'), [users])
})

for (const [version, settings, reason] of [
  [null, '', /gives no version/],
  ['PgBouncer 1.24.1\n', 'auth_user = mine\n', /has another auth_user/],
  ['PgBouncer 1.24.1\n', 'auth_file = users.txt\n', /auth_file of yours with an absolute path/],
] as const)
  test(`with lookup, setup writes nothing and fails with "${reason.source}"`, async () => {
    const { folder, users, setUp } = poolerInUse(version, settings)
    await assert.rejects(setUp('one'), reason)
    assert.deepEqual(readdirSync(folder).sort(), ['pgbouncer.ini', 'users.txt'])
    assert.equal(readFileSync(users, 'utf8'), '"shop" "old"')
  })
