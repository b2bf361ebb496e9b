import assert from 'node:assert/strict'
import { chmod, mkdir, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { fullDirectory } from '../../../test/support/full-directory.ts'
import { asServerUser, asStranger, needsRoot } from '../../../test/support/other-user.ts'
import { recordedLog } from '../../../test/support/server.ts'
import type { Config } from '../../config/types.ts'
import { PasswordFile, passwordFileProblem, passwordFromFile, passwordLines } from './password-file.ts'

test("2.11 the password file has one line for each host, with the common port or with that host's entry in the list of ports", () => {
  const who = { user: 'rep', password: 'pw' }
  assert.deepEqual(passwordLines({ ...who, host: 'a,b', port: '1' }), ['a:1:*:rep:pw', 'b:1:*:rep:pw'])
  assert.deepEqual(passwordLines({ ...who, host: 'a,b', port: '1,2' }), ['a:1:*:rep:pw', 'b:2:*:rep:pw'])
})

test('2.11 a missing host, port or user is written as *, and colons and backslashes are escaped', () => {
  assert.deepEqual(passwordLines({ password: 'a:b\\c' }), ['*:*:*:*:a\\:b\\\\c'])
  assert.deepEqual(passwordLines({ host: 'fe80::1', port: '5432', user: 'u:v', password: '' }), [
    'fe80\\:\\:1:5432:*:u\\:v:',
  ])
})

test('2.11 a host that is a socket directory also gets a line for localhost, unless localhost is among the hosts already', () => {
  const who = { user: 'u', password: 'p', port: '1' }
  assert.deepEqual(passwordLines({ ...who, host: '/run' }), ['/run:1:*:u:p', 'localhost:1:*:u:p'])
  assert.equal(passwordLines({ ...who, host: '/run,localhost' }).length, 2)
})

test('2.11 without a password no password file is written, and tools get no environment variable for one', async () => {
  assert.deepEqual(passwordLines({ host: 'a', user: 'u' }), [])
  const path = '/nowhere/pgpass'
  const file = new PasswordFile(() => ({ postgresql: { pgpass: path } }) as Config, recordedLog())
  await file.write({ host: 'a' })
  assert.deepEqual(await file.withTemporaryFile({ host: 'a' }, async (env) => env), {})
})

test('2.11 the password file is readable by its owner only, and a lookup in it returns the password', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'pga-'))
  const file = new PasswordFile(() => ({ postgresql: { pgpass: join(directory, 'pgpass') } }) as Config, recordedLog())
  const keywords = { host: 'db:1', port: '5432', user: 'rep', password: 'p:w\\d' }
  await file.write(keywords)
  const lent = await file.withTemporaryFile(keywords, async ({ PGPASSFILE = '' }) => {
    for (const path of [file.path, PGPASSFILE]) {
      assert.equal((await stat(path)).mode & 0o777, 0o600)
      const text = await readFile(path, 'utf8')
      assert.equal(passwordFromFile(text, { ...keywords, database: 'x' }), 'p:w\\d')
    }
    return PGPASSFILE
  })
  await assert.rejects(stat(lent))
  await rm(directory, { recursive: true })
})

test('2.1 an agent does not start where its password file would replace a device or a directory', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'pga-'))
  const path = join(directory, 'pgpass')
  assert.equal(await passwordFileProblem(path), null, 'it will be made')
  await writeFile(path, '')
  assert.equal(await passwordFileProblem(path), null)
  for (const wrong of ['/dev/null', directory])
    assert.equal(await passwordFileProblem(wrong), `${wrong} is there and is not a regular file`)
  await rm(directory, { recursive: true })
})

test("if another user's file is at the path of the password file, the passwords go into a private substitute file, and that is logged", {
  skip: needsRoot,
}, async () => {
  const shared = await mkdtemp(join(tmpdir(), 'pga-'))
  await chmod(shared, 0o1777)
  const path = join(shared, 'pgpass0')
  await asStranger(async () => {
    await writeFile(path, '')
    await chmod(path, 0o666)
  })
  assert.equal(await passwordFileProblem(path), null, 'he keeps no agent from starting')
  const log = recordedLog()
  const file = new PasswordFile(() => ({ postgresql: { pgpass: path } }) as Config, log)
  const keywords = { host: 'db', port: '5432', user: 'rep', password: 'secret' }
  let standIn = ''
  await asServerUser(async () => {
    assert.equal(await file.read(), null)
    await file.write(keywords)
    await file.write(keywords)
    standIn = file.path
    assert.notEqual(standIn, path)
    assert.equal(await file.read(), 'db:5432:*:rep:secret\n')
    assert.equal((await stat(file.path)).mode & 0o777, 0o600)
  })
  assert.equal((await stat(path)).size, 0)
  assert.equal(log.lines.length, 1)
  assert.match(log.lines[0] ?? '', /^ERROR postgresql\.pgpass cannot be written, so .* is used: .*uid 65534/)
  await rm(path)
  await asStranger(() => mkdir(path))
  await asServerUser(() => file.write(keywords))
  assert.notEqual(file.path, path, 'his folder is in the way as well')
  await rm(path, { recursive: true })
  await asServerUser(() => file.write(keywords))
  assert.equal(file.path, path, 'as soon as it can be written')
  await rm(shared, { recursive: true })
  // Node.js ignores TMPDIR after the process has changed its user, so the substitute is outside the test's directory.
  await rm(dirname(standIn), { recursive: true })
})

test('a tool and a standby get their passwords although the temporary directory is full and holds the password file', {
  skip: needsRoot,
}, async (t) => {
  const usual = tmpdir()
  const full = fullDirectory(t, { pgpass: 'a:1:*:rep:secret\n' })
  process.env['TMPDIR'] = full
  t.after(() => Object.assign(process.env, { TMPDIR: usual }))
  const [pgpass, log] = [join(full, 'pgpass'), recordedLog()]
  const file = new PasswordFile(() => ({ postgresql: { pgpass } }) as Config, log)
  const keywords = { host: 'a', port: '1', user: 'rep', password: 'secret' }
  assert.equal(
    await file.withTemporaryFile(keywords, ({ PGPASSFILE = '' }) => readFile(PGPASSFILE, 'utf8')),
    'a:1:*:rep:secret\n',
  )
  await file.write(keywords)
  assert.equal(file.path, pgpass, 'a file with the right lines needs no substitute')
  await file.write({ ...keywords, host: 'b' })
  assert.equal(await file.read(), 'b:1:*:rep:secret\n')
  assert.ok(log.lines[0]?.endsWith(`no space left on device, write '${pgpass}'`), log.lines[0])
  await rm(file.path)
})

test("with pgpass in /run, a tool's password file is in memory too", async () => {
  const file = new PasswordFile(() => ({ postgresql: { pgpass: '/run/postgresql/pgpass' } }) as Config, recordedLog())
  assert.match(await file.withTemporaryFile({ password: 'p' }, async (env) => env['PGPASSFILE'] ?? ''), /^\/dev\/shm\//)
})
