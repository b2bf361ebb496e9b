import assert from 'node:assert/strict'
import { chmod, mkdir, mkdtemp, readdir, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { parametersFrom } from '../../parameters.ts'
import { provideDirectories } from './directories.ts'

// Root could write to any directory, so the tests run as the unprivileged user with ID 65534.
if (process.getuid?.() === 0) process.setuid?.(65534)

async function host(t: TestContext) {
  const root = await mkdtemp(join(tmpdir(), 'mt-directories-'))
  t.after(() => rm(root, { recursive: true, force: true }))
  const dataDir = join(root, 'data')
  await mkdir(dataDir, 0o700)
  return { root, dataDir, pgpass: join(root, 'secrets', 'pgpass'), krbsrvname: null }
}

test('missing socket and statistics directories are created with the mode of the data directory, and relative paths are resolved inside it', async (t) => {
  const places = await host(t)
  const { root, dataDir } = places
  await writeFile(join(dataDir, 'PG_VERSION'), '14\n')
  await chmod(dataDir, 0o750)
  const sockets = `${root}/run/pg , "${root}/a, b",, @abstract, .`
  const parameters = parametersFrom({ unix_socket_directories: sockets, stats_temp_directory: 'stats' })
  assert.deepEqual(await provideDirectories(places, parameters), [])
  assert.deepEqual((await readdir(root)).sort(), ['a, b', 'data', 'run', 'secrets'])
  assert.deepEqual((await readdir(dataDir)).sort(), ['PG_VERSION', 'stats'])
  assert.equal((await stat(join(root, 'run', 'pg'))).mode & 0o777, 0o750 & ~process.umask())
})

test('no directory is created inside an empty data directory, and with Kerberos none is created for the password file', async (t) => {
  const places = { ...(await host(t)), krbsrvname: 'postgres' }
  const parameters = parametersFrom({ unix_socket_directories: 'sockets, ../run' })
  assert.deepEqual(await provideDirectories(places, parameters), [])
  assert.deepEqual((await readdir(places.root, { recursive: true })).sort(), ['data', 'run'])
})

test('each directory that cannot be created or written to is reported with the setting that names it and the error', async (t) => {
  const places = await host(t)
  const { root } = places
  const [file, loop, secrets] = [join(root, 'file'), join(root, 'loop'), join(root, 'secrets')]
  await writeFile(file, '')
  await symlink(loop, loop)
  await mkdir(secrets, 0o500)
  const parameters = parametersFrom({ unix_socket_directories: `${file},${file}/below`, stats_temp_directory: loop })
  const problems = await provideDirectories(places, parameters)
  assert.deepEqual(
    problems.map((text) => text.replace(/(\(E[A-Z]+).*/, '$1)')),
    [
      `unix_socket_directories needs the directory '${file}', which exists as a file`,
      `unix_socket_directories needs the directory '${file}/below', which cannot be created (ENOTDIR)`,
      `stats_temp_directory needs the directory '${loop}', which cannot be examined (ELOOP)`,
      `postgresql.pgpass needs the directory '${secrets}', which the agent may not write to`,
    ],
  )
})
