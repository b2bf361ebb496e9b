import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFile, readlink, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, mock, test } from 'node:test'
import { promisify } from 'node:util'
import type { MemberChanges, TestMember } from '../../../test/support/member.ts'
import { follow, Herd, until } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import { STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import { later } from '../../cluster/time.ts'
import { ConfigurationFiles } from './configuration-files.ts'

const never = new AbortController().signal
const herd = new Herd()
before(leaveRoot)
after(() => herd.removeAll())

/** Starts a new agent for the same member. That agent has no memory of the previous one, and finds the server running. */
async function restarted(member: TestMember, changes: MemberChanges = {}): Promise<TestMember> {
  const next = await herd.member(member.name, { ...changes, at: member })
  await next.adopt()
  return next
}

test('an agent that finds a primary running applies its configuration, and keeps its synchronous standbys', async () => {
  const dynamic = { synchronous_mode: true }
  // The second agent removes this empty parameter, and must not log that as a change.
  const first = await herd.primary('node-1', { dynamic, parameters: { temp_tablespaces: '' } })
  await first.configuration.setSynchronousStandbyNames('ANY 1 ("node-2")', never)
  await until(async () => (await first.ask('SHOW synchronous_standby_names')) === 'ANY 1 ("node-2")', 'it waits')
  assert.ok(first.log.lines.includes('INFO Assigning synchronous_standby_names to ANY 1 ("node-2")'))
  first.close()
  const next = await restarted(first, { dynamic, parameters: { work_mem: '6MB', max_connections: 150 } })
  assert.equal(next.postgres.role, 'primary')
  await until(async () => (await next.ask('SHOW work_mem')) === '6MB', 'the change arrived')
  assert.equal(await next.ask('SHOW synchronous_standby_names'), 'ANY 1 ("node-2")')
  assert.deepEqual(next.configuration.pendingRestart, { max_connections: { old_value: '100', new_value: '150' } })
  assert.ok(next.log.lines.includes("INFO Changed max_connections from '100' to '150' (restart might be required)"))
  assert.deepEqual(
    next.log.lines.filter((line) => line.includes('Changed ') && !/work_mem|max_connections/.test(line)),
    [],
  )
  await next.configuration.setSynchronousStandbyNames(null, never)
  await until(async () => (await next.ask('SHOW synchronous_standby_names')) === '', 'it waits for nobody')
})

test('an agent that finds a standby running leaves its configuration files alone until it knows which server to follow, and then writes them', async () => {
  const first = await herd.primary('node-1')
  const second = await herd.replicaOf(first, 'node-2')
  second.close()
  const path = join(second.dataDir, 'postgresql.conf')
  const before = await readFile(path, 'utf8')
  const next = await restarted(second, { parameters: { work_mem: '7MB' } })
  assert.equal(next.postgres.role, 'replica')
  assert.equal(await readFile(path, 'utf8'), before)
  assert.equal(await next.configuration.recoveryDifference(first.upstream, never), 'reload')
  await next.lifecycle.follow({ upstream: first.upstream, role: 'replica', timeoutMs: null, reload: true }, never)
  assert.equal(await next.configuration.recoveryDifference(first.upstream, never), 'none')
  await until(async () => (await next.ask('SHOW work_mem')) === '7MB', 'it was written')
  assert.match(await readFile(path, 'utf8'), /primary_slot_name = 'node_2'/)
})

test('a standby whose postgresql.conf is outside the data directory, as on Debian, keeps streaming when the agent adopts it', async () => {
  const first = await herd.primary('node-1')
  const second = await herd.replicaOf(first, 'node-2')
  const [conninfo, slot] = [await second.ask('SHOW primary_conninfo'), await second.ask('SHOW primary_slot_name')]
  await second.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  second.close()
  const elsewhere = join(second.root, 'elsewhere.conf')
  const auto = join(second.dataDir, 'postgresql.auto.conf')
  const files = `hba_file = '${join(second.dataDir, 'pg_hba.conf')}'\nident_file = '${join(second.dataDir, 'pg_ident.conf')}'`
  await writeFile(
    elsewhere,
    `port = ${second.port}\nunix_socket_directories = '${join(second.root, 'socket')}'\n${files}\n`,
  )
  await writeFile(
    auto,
    `work_mem = '9MB'\nprimary_conninfo = '${String(conninfo).replaceAll("'", "''")}'\nprimary_slot_name = '${String(slot)}'\n`,
  )
  await rm(join(second.dataDir, 'postgresql.conf'))
  const pgCtl = join(second.config().postgresql.binDir, 'pg_ctl')
  const options = ['-D', second.dataDir, '-l', join(second.root, 'log'), '-o', `-c config_file=${elsewhere}`]
  await promisify(execFile)(pgCtl, ['-w', ...options, 'start'])

  const next = await restarted(second)
  assert.equal(await next.configuration.recoveryDifference(first.upstream, never), 'reload')
  await next.lifecycle.follow({ upstream: first.upstream, role: 'replica', timeoutMs: null, reload: true }, never)
  await first.ask('CREATE TABLE public.marker ()')
  await until(
    async () => (await next.ask("SELECT to_regclass('public.marker')::text")) === 'public.marker',
    'it receives WAL',
  )
  assert.match(String(await next.ask('SHOW primary_conninfo')), /application_name=node-2/)
  assert.equal(await next.configuration.recoveryDifference(first.upstream, never), 'none')
  assert.match(await readFile(auto, 'utf8'), /^work_mem = '9MB'$/m)

  assert.equal(await next.lifecycle.restart({ timeoutMs: null, callback: false }, never), 'running')
  assert.doesNotMatch(await readFile(auto, 'utf8'), /primary_conninfo/)
  assert.match(String(await next.ask('SHOW config_file')), /data\/postgresql\.conf$/)
})

test("2.2 a standby starts with its primary's higher max_connections, and reports its own lower value as a pending restart", async () => {
  const first = await herd.primary('node-1', { parameters: { max_connections: 130 } })
  const second = await herd.replicaOf(first, 'node-2')
  assert.equal(await second.ask('SHOW max_connections'), '130')
  assert.deepEqual(second.configuration.pendingRestart, { max_connections: { old_value: '130', new_value: '100' } })
})

test("a standby keeps its primary's higher max_connections even if the configuration is written again during its start", async (t) => {
  const first = await herd.primary('node-1', { parameters: { max_connections: 130 } })
  const second = await herd.replicaOf(first, 'node-2')
  t.mock.method(ConfigurationFiles.prototype, 'removeLegacyHbaBlock', () =>
    second.configuration.apply({ force: false }, never),
  )
  assert.equal(await second.lifecycle.restart({ timeoutMs: null, callback: false }, never), 'running')
  assert.deepEqual([await second.ask('SHOW max_connections'), second.problems.list], ['130', []])
  assert.equal(second.log.lines.filter((line) => line.includes('exited during its start')).length, 0)
})

test('a standby that has paused replay because its primary raised max_connections is restarted with the higher value', async () => {
  const first = await herd.primary('node-1')
  const second = await herd.replicaOf(first, 'node-2')
  first.close()
  const next = await restarted(first, { parameters: { max_connections: 130 } })
  assert.equal(await next.lifecycle.restart({ timeoutMs: null, callback: false }, never), 'running')
  await until(async () => (await second.ask('SELECT pg_is_wal_replay_paused()::int')) === 1, 'it paused itself')
  await second.sql.resumeReplay(never)
  await until(async () => !second.postgres.isAlive(), 'it ended')
  assert.ok(
    second.log.lines.includes(
      'INFO WAL replay has paused because the primary has higher limits. The agent resumes it, so that the server exits and restarts with them',
    ),
    second.log.lines.join('\n'),
  )
  await follow(second, next)
  assert.equal(await second.ask('SHOW max_connections'), '130')
})

test('2.12 when the agent writes the configuration, it removes recovery settings from postgresql.auto.conf and keeps the other settings', async () => {
  const first = await herd.primary('node-1')
  await first.ask(`ALTER SYSTEM SET primary_conninfo = 'host=nowhere'`)
  await first.ask(`ALTER SYSTEM SET work_mem = '9MB'`)
  await first.configuration.apply({ force: true }, never)
  const text = await readFile(join(first.dataDir, 'postgresql.auto.conf'), 'utf8')
  assert.doesNotMatch(text, /primary_conninfo/)
  assert.match(text, /work_mem = '9MB'/)
})

test('2.5 invalid or unknown parameters are left out or clamped with a warning, so that the server still starts', async () => {
  const parameters = { work_mem: 'lots', no_such_parameter: 1, 'my.own': "it's", log_min_duration_statement: -5 }
  const first = await herd.primary('node-1', { parameters })
  assert.equal(await first.ask('SHOW my.own'), "it's")
  assert.equal(await first.ask('SHOW log_min_duration_statement'), '-1')
  for (const text of [
    "work_mem = 'lots' is left out: it is no valid integer value for this parameter",
    "no_such_parameter = '1' is left out: this PostgreSQL version has no such parameter",
    "log_min_duration_statement = '-5' is below the minimum, so it is set to -1 (unit: ms)",
  ])
    assert.ok(first.log.lines.includes(`WARNING ${text}`), text)
})

test('2.1 if postgresql.conf is a symbolic link, the agent writes to its target and keeps the link', async () => {
  const first = await herd.primary('node-1')
  const path = join(first.dataDir, 'postgresql.conf')
  const elsewhere = join(first.root, 'real.conf')
  await rename(path, elsewhere)
  await symlink(elsewhere, path)
  first.change({ parameters: { work_mem: '8MB' } })
  await first.configuration.apply({ force: false }, never)
  assert.equal(await readlink(path), elsewhere)
  assert.match(await readFile(elsewhere, 'utf8'), /work_mem = '8MB'/)
  await until(async () => (await first.ask('SHOW work_mem')) === '8MB', 'it was loaded')
})

test('2.4 a generated postgresql.conf that was copied without postgresql.base.conf does not include itself', async () => {
  const first = await herd.primary('node-1')
  await first.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  await rename(join(first.dataDir, 'postgresql.base.conf'), join(first.root, 'base'))
  assert.equal(await first.lifecycle.start({ timeoutMs: null, role: 'primary', callback: false }, never), 'running')
  assert.equal(await readFile(join(first.dataDir, 'postgresql.base.conf'), 'utf8'), '')
})

test('2.6 pg_hba.conf and pg_ident.conf are written as configured and reloaded, but a file that hba_file names is left alone', async () => {
  const first = await herd.primary('node-1')
  const rules = ['local all all trust', '# new']
  first.change({ postgresql: { pgHba: rules, pgIdent: ['map a b'] } })
  await first.configuration.apply({ force: false }, never)
  const header = '# Do not edit this file manually!\n# It will be overwritten by Patroni!\n'
  assert.equal(await readFile(join(first.dataDir, 'pg_hba.conf'), 'utf8'), `${header}${rules.join('\n')}\n`)
  assert.equal(await readFile(join(first.dataDir, 'pg_ident.conf'), 'utf8'), `${header}map a b\n`)
  assert.equal(first.log.lines.at(-1), 'INFO The agent tells PostgreSQL to reload its configuration files.')
  await writeFile(join(first.root, 'hba'), 'local all all trust\n')
  first.change({ parameters: { hba_file: join(first.root, 'hba') }, postgresql: { pgHba: ['local all all reject'] } })
  await first.configuration.apply({ force: true }, never)
  assert.equal(await readFile(join(first.root, 'hba'), 'utf8'), 'local all all trust\n')
})

test('an ALTER SYSTEM that needs a restart is reported as a pending restart once the server has reloaded its configuration', async () => {
  const first = await herd.primary('node-1')
  const loaded = async () => {
    first.sql.forgetObservation()
    const seen = await first.sql.observe(never)
    return seen.kind === 'observed' ? (seen.observation.configurationLoadedAt ?? null) : null
  }
  await loaded()
  assert.deepEqual(first.configuration.pendingRestart, {})
  await first.ask(`ALTER SYSTEM SET shared_buffers = '9MB'`)
  const before = await loaded()
  await first.ask('SELECT pg_reload_conf()')
  await until(async () => (await loaded()) !== before, 'it was read')
  const asked = mock.method(first.sql.heartbeat, 'query')
  await loaded()
  const questions = asked.mock.callCount()
  const pending = { shared_buffers: { old_value: '8MB', new_value: '9MB' } }
  assert.deepEqual(first.configuration.pendingRestart, pending)
  await loaded()
  assert.equal(asked.mock.callCount(), questions + 1, 'only the observation itself')
  asked.mock.restore()
  assert.deepEqual(first.configuration.pendingRestart, pending)
})

test('right after it has reloaded a standby, the agent postpones its query for pending restarts, so that a failover is not delayed', async () => {
  const standby = await herd.replicaOf(await herd.primary('node-1'), 'node-2')
  const pending = async () => {
    standby.sql.forgetObservation()
    await standby.sql.observe(never)
    return Object.keys(standby.configuration.pendingRestart)
  }
  await standby.ask(`ALTER SYSTEM SET shared_buffers = '9MB'`)
  standby.postgres.reload()
  const { reloadedAt } = standby.postgres
  assert.ok(reloadedAt !== null)
  // The time of the reload is moved into the future, so that it still counts as recent on a slow machine.
  standby.postgres.reloadedAt = later(reloadedAt, 600_000)
  const isRead = `SELECT count(*)::int FROM pg_settings WHERE pending_restart`
  await until(async () => (await standby.sql.rows(isRead, [], never))?.[0]?.['count'] === 1, 'it was read')
  assert.deepEqual(await pending(), [])
  standby.postgres.reloadedAt = reloadedAt
  await until(async () => (await pending()).includes('shared_buffers'), 'it is noticed')
})

test('in synchronous mode only, a synchronous_standby_names from ALTER SYSTEM is removed after an agent restart and before a server start', async () => {
  const first = await herd.primary('node-1')
  const override = "ALTER SYSTEM SET synchronous_standby_names = 'other'"
  const names = (member: TestMember): Promise<unknown> => member.ask('SHOW synchronous_standby_names')
  await first.ask(override)
  await first.ask("ALTER SYSTEM SET work_mem = '9MB'")
  await first.lifecycle.restart({ timeoutMs: null, callback: false }, never)
  assert.equal(await names(first), 'other')
  first.close()
  const next = await restarted(first, { dynamic: { synchronous_mode: true, synchronous_mode_strict: true } })
  assert.equal(next.configuration.syncOverride, 'other')
  await next.configuration.setSynchronousStandbyNames('b', never)
  await until(async () => (await names(next)) === 'b', "the agent's value is in force")
  await next.ask(override)
  await next.lifecycle.restart({ timeoutMs: null, callback: false }, never)
  assert.deepEqual([await names(next), await next.ask('SHOW work_mem')], ['b', '9MB'])
})

test('a primary that was started with another config_file gets synchronous_standby_names through postgresql.auto.conf', async () => {
  const first = await herd.primary('node-1')
  await first.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  first.close()
  const elsewhere = join(first.dataDir, 'elsewhere.conf')
  await rename(join(first.dataDir, 'postgresql.conf'), elsewhere)
  const options = ['-D', first.dataDir, '-l', join(first.root, 'log'), '-o', `-c config_file=${elsewhere}`]
  await promisify(execFile)(join(first.config().postgresql.binDir, 'pg_ctl'), ['-w', ...options, 'start'])
  const next = await restarted(first, { dynamic: { synchronous_mode: true } })
  for (const names of ['b', null]) {
    await next.configuration.setSynchronousStandbyNames(names, never)
    await until(async () => (await next.ask('SHOW synchronous_standby_names')) === (names ?? ''), 'it is in force')
    await next.sql.observe(never)
    assert.equal(next.configuration.syncOverride, null)
  }
})

test('on a standby that was started with another config_file, the agent removes the placeholder standby name that release 5.2 left in postgresql.auto.conf', async () => {
  const first = await herd.primary('node-1')
  const second = await herd.replicaOf(first, 'node-2')
  await second.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  second.close()
  const elsewhere = join(second.dataDir, 'elsewhere.conf')
  await rename(join(second.dataDir, 'postgresql.conf'), elsewhere)
  const options = ['-D', second.dataDir, '-l', join(second.root, 'log'), '-o', `-c config_file=${elsewhere}`]
  await promisify(execFile)(join(second.config().postgresql.binDir, 'pg_ctl'), ['-w', ...options, 'start'])
  for (const mode of [true, false]) {
    const line = `synchronous_standby_names = '${STRICT_PLACEHOLDER}'\n`
    await writeFile(join(second.dataDir, 'postgresql.auto.conf'), line, { flag: 'a' })
    const next = await restarted(second, { dynamic: { synchronous_mode: mode } })
    const shows = (names: string) =>
      until(async () => (await next.ask('SHOW synchronous_standby_names')) === names, `the names are '${names}'`)
    await next.ask('SELECT pg_reload_conf()')
    await shows(STRICT_PLACEHOLDER)
    await next.lifecycle.follow({ upstream: first.upstream, role: 'replica', timeoutMs: null, reload: true }, never)
    await shows('')
    next.close()
  }
})

test('in synchronous mode a primary recovers from a killed checkpointer without a postmaster restart, even if its pg_hba.conf is invalid', async () => {
  const first = await herd.primary('node-1', { dynamic: { synchronous_mode: true }, postgresql: { pgHba: null } })
  const started = await first.ask('SELECT pg_postmaster_start_time()::text')
  const checkpointer = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"
  const killed = await first.ask(checkpointer)
  await writeFile(join(first.dataDir, 'pg_hba.conf'), 'local all all typo\n')
  process.kill(Number(killed), 'SIGKILL')
  await until(async () => ![killed, null].includes(await first.ask(checkpointer).catch(() => null)), 'it serves again')
  assert.equal(await first.ask('SELECT pg_postmaster_start_time()::text'), started)
})
