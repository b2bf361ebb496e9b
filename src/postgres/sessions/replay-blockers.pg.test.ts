import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { constants } from 'node:os'
import { after, test } from 'node:test'
import pg from 'pg'
import type { TestMember } from '../../../test/support/member.ts'
import { Herd, hasReplayed, until } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'

const never = new AbortController().signal
const herd = new Herd()
after(() => herd.removeAll())

function hasPendingSigusr1(pid: number): boolean {
  const mask = /^ShdPnd:\s*(\w+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]
  return (BigInt(`0x${mask}`) & (1n << BigInt(constants.signals.SIGUSR1 - 1))) !== 0n
}

async function clientOf(member: TestMember): Promise<pg.Client> {
  const { username, password } = member.config().postgresql.superuser
  const client = new pg.Client({ host: '127.0.0.1', port: member.port, user: username ?? '', password: password ?? '' })
  client.on('error', () => {})
  await client.connect()
  return client
}

test("when commits wait for a standby's replay, its agent ends a query that blocks that replay at once, unless max_standby_streaming_delay is -1 or above its default", async () => {
  await leaveRoot()
  const primary = await herd.primary()
  await primary.ask('CREATE TABLE public.locked AS SELECT 1')
  const standby = await herd.replicaOf(primary, 'node-2')
  await hasReplayed(standby, primary)
  const setDelay = async (value: string): Promise<void> => {
    await standby.ask(`ALTER SYSTEM SET max_standby_streaming_delay = '${value}'`)
    await standby.ask('SELECT pg_reload_conf()')
    await until(async () => (await standby.ask('SHOW max_standby_streaming_delay')) === value, 'it is reloaded')
  }
  const waitsFor = (event: string): Promise<void> =>
    until(
      async () => (await standby.ask(`SELECT true FROM pg_stat_activity WHERE wait_event = '${event}'`)) === true,
      event,
    )
  await setDelay('1h')
  const reader = await clientOf(standby)
  const isEnded = assert.rejects(reader.query('SELECT pg_sleep(600) FROM locked'))
  await waitsFor('PgSleep')
  await primary.ask('TRUNCATE public.locked')
  await waitsFor('relation')
  for (const value of ['1h', '-1']) {
    await setDelay(value)
    assert.deepEqual(await standby.sql.unblockReplay(never, 'unless the standby delay is raised'), [], value)
  }
  await setDelay('30s')
  const startup = Number(await standby.ask("SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'"))
  // Stops the startup process while it waits for the conflict. A stopped process keeps its signals pending, so the test can see the agent's
  // wake-up signal without measuring time.
  const stopsWhileItWaits = async (): Promise<boolean> => {
    process.kill(startup, 'SIGSTOP')
    await until(async () => /\) T /.test(readFileSync(`/proc/${startup}/stat`, 'utf8')), 'it is stopped')
    // A reload and each deadlock check wake the startup process, and it shows no wait event in that moment.
    const waits = await standby.ask(`SELECT wait_event FROM pg_stat_activity WHERE pid = ${startup}`)
    if (waits !== 'relation') process.kill(startup, 'SIGCONT')
    return waits === 'relation'
  }
  try {
    await until(stopsWhileItWaits, 'the startup process is stopped in its wait')
    assert.equal((await standby.sql.unblockReplay(never, 'unless the standby delay is raised')).length, 1)
    await until(async () => hasPendingSigusr1(startup), 'the startup process is woken')
  } finally {
    process.kill(startup, 'SIGCONT')
  }
  await isEnded
  await hasReplayed(standby, primary)
})

test('a cursor that pins a buffer against the replay of VACUUM is ended', async () => {
  await leaveRoot()
  const primary = await herd.primary()
  await primary.ask(
    'CREATE TABLE public.pinned WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 100) AS id',
  )
  // The rows are dead before the cursor has its snapshot, so only the pin conflicts.
  await primary.ask('DELETE FROM public.pinned WHERE id > 50')
  const standby = await herd.replicaOf(primary, 'node-2')
  await standby.ask("ALTER SYSTEM SET max_standby_streaming_delay = '1h'")
  await standby.ask('SELECT pg_reload_conf()')
  await hasReplayed(standby, primary)
  const reader = await clientOf(standby)
  await reader.query('BEGIN; DECLARE open CURSOR FOR TABLE pinned; FETCH open')
  await primary.ask('VACUUM public.pinned')
  const waits = "SELECT true FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event_type LIKE 'Buffer%'"
  await until(async () => (await standby.ask(waits)) === true, 'replay waits for the buffer')
  await until(async () => (await standby.sql.unblockReplay(never, 'always')).length === 1, 'the session is terminated')
  await hasReplayed(standby, primary)
  await assert.rejects(reader.query('FETCH open'))
})

test('clients that are silent in the middle of a login or of a result do not hold up a promotion', async () => {
  await leaveRoot()
  const standby = await herd.replicaOf(await herd.primary(), 'node-2')
  const [idle, reader] = [await clientOf(standby), await clientOf(standby)]
  reader.query("SELECT repeat('x', 1000) FROM generate_series(1, 1000000)").catch(() => {})
  reader.connection.stream.pause()
  const login = connect(standby.port, '127.0.0.1').on('error', () => {})
  try {
    const startup = Buffer.from(`\0\0\0\0\0\x03\0\0user\0${reader.user}\0\0`, 'latin1')
    startup.writeInt32BE(startup.length)
    login.write(startup)
    await once(login, 'data')
    const blocks = "SELECT true FROM pg_stat_activity WHERE wait_event = 'ClientWrite'"
    await until(async () => (await standby.ask(blocks)) === true, 'the result is not read')
    await standby.ask('SELECT pg_promote(false)')
    const isPromoted = async (): Promise<boolean> => {
      await standby.sql.unblockReplay(never, 'always')
      return (await standby.ask('SELECT pg_is_in_recovery()')) === false
    }
    // The limit is below `authentication_timeout`, which would end the silent login by itself.
    await until(isPromoted, 'the promotion ends', 30_000)
    await idle.query('SELECT 1')
  } finally {
    for (const socket of [login, reader.connection.stream, idle.connection.stream]) socket.destroy()
  }
})

test('a promotion terminates no login in its first 2 s', async () => {
  await leaveRoot()
  const standby = await herd.replicaOf(await herd.primary(), 'node-2')
  const since = performance.now()
  const login = connect(standby.port, '127.0.0.1').on('error', () => {})
  try {
    const user = standby.config().postgresql.superuser.username
    const startup = Buffer.from(`\0\0\0\0\0\x03\0\0user\0${user}\0\0`, 'latin1')
    startup.writeInt32BE(startup.length)
    login.write(startup)
    await once(login, 'data')
    await standby.ask('SELECT pg_promote(false)')
    const isPromoted = async (): Promise<boolean> => {
      const ended = await standby.sql.unblockReplay(never, 'always')
      if (performance.now() - since < 2000) assert.deepEqual(ended, [])
      return (await standby.ask('SELECT pg_is_in_recovery()')) === false
    }
    await until(isPromoted, 'the promotion ends', 30_000)
  } finally {
    login.destroy()
  }
})
