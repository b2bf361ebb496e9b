/*
 * When PostgreSQL renames a wait event or a state, a comparison with the old name raises no error: it is just never true. So each name that
 * the product compares is looked up in a real server: of the default version, or of every installation listed in `MATRIARCH_EVERY_PG`.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createConnection } from 'node:net'
import { delimiter, join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import pg from 'pg'
import { parseControlData, peekClusterState } from '../../src/postgres/control-data.ts'
import { checkpointProgress, sampleStop } from '../../src/postgres/lifecycle/stop-watch.ts'
import { processStat, startingProcesses, titleOf } from '../../src/postgres/processes/process-table.ts'
import { isUserBackend, type Postmaster } from '../../src/postgres/processes/watched-server.ts'
import { startupProcess } from '../../src/postgres/restore-command/calls.ts'
import { capacityOf } from '../../src/upgrade/check/inspect.ts'
import { until } from '../support/pair.ts'
import { leaveRoot, newCluster, postgresBinDir, type TestCluster } from '../support/postgres.ts'
import { comparedNames, type KindName, type Name } from './compared-names.ts'

const LIMIT_MS = 30_000
const ACCESS = 'local all all trust\nlocal replication all trust\nhost all all 127.0.0.1/32 password\n'
const COMPARED = comparedNames('src')

/** The names that not every version has, with the first and the last version that does. The product must do without them elsewhere. */
const ONLY_IN: Partial<Record<KindName, Readonly<Record<string, readonly [first: number, last?: number]>>>> = {
  'wait event': {
    ArchiveCleanupCommand: [15],
    BufferPin: [12, 18],
    BufferCleanup: [19],
    ProcSignalBarrier: [13],
    RecoveryConflictSnapshot: [13],
    RecoveryConflictTablespace: [13],
    RecoveryRetrieveRetryInterval: [13],
    RecoveryWalAll: [12, 12],
    SyncRepLock: [12, 12],
    walwritelock: [12, 12],
  },
  'backend type': { 'io worker': [18], slotsync: [17] },
  'session state': { starting: [18] },
  'slot WAL status': { reserved: [13], lost: [13] },
  setting: {
    archive_library: [15],
    hosts_file: [19],
    idle_session_timeout: [14],
    log_statement_sample_rate: [13],
    reserved_connections: [16],
    synchronized_standby_slots: [17],
    transaction_timeout: [17],
    wal_keep_segments: [12, 12],
    wal_keep_size: [13],
    wal_sender_shutdown_timeout: [19],
  },
}
/** Settings that were added in minor releases of several major versions, so a server may lack them. */
const IN_SOME_RELEASES = ['output_plugin_libraries']

/** Tells whether the server knows a name: it is among the values that a query has returned, or ends a string in one of PostgreSQL's binaries. */
type Evidence = (name: Name) => boolean

function among(values: readonly string[]): Evidence {
  return ({ text, isWhole, ignoresCase }) =>
    values
      .map((value) => (ignoresCase ? value.toLowerCase() : value))
      .some((value) => {
        const wanted = ignoresCase ? text.toLowerCase() : text
        return isWhole ? value === wanted : value.startsWith(wanted)
      })
}

/** Looks for a name at the end of a string in a program, because the linker merges a string into a longer one that ends with it. */
function inProgram(path: string): Evidence {
  const bytes = readFileSync(path, 'latin1')
  return ({ text, isWhole, ignoresCase }) =>
    new RegExp(`${text}${isWhole ? ' *\0' : ''}`, ignoresCase ? 'i' : '').test(bytes)
}

const column = async (server: TestCluster, sql: string): Promise<readonly string[]> =>
  (await server.sql(sql)).split('\n')

/** Waits until the query has shown this many different values. */
async function shown(server: TestCluster, count: number, sql: string): Promise<readonly string[]> {
  const values = new Set<string>()
  const hasAll = async (): Promise<boolean> => {
    for (const value of await column(server, sql)) if (value !== '') values.add(value)
    return values.size >= count
  }
  await until(hasAll, sql, LIMIT_MS)
  return [...values]
}

async function connect({ socketDir, port }: TestCluster, more: object = {}): Promise<pg.Client> {
  const client = new pg.Client({ host: socketDir, port, user: 'postgres', ...more })
  client.on('error', () => {})
  await client.connect()
  return client
}

async function reload(server: TestCluster, name: string, value: string): Promise<void> {
  await server.configure(`${name} = '${value}'\n`)
  await server.sql('SELECT pg_reload_conf()')
  await until(async () => (await server.sql(`SHOW ${name}`)) === value, `${name} is ${value}`, LIMIT_MS)
}

/** Returns the WAL sender states of a streaming standby, a replication connection that has sent no command, and a base backup. */
async function senderStates(primary: TestCluster): Promise<readonly string[]> {
  const idle = await connect(primary, { replication: 'true' })
  const place = [
    '-h',
    primary.socketDir,
    '-p',
    String(primary.port),
    '-U',
    'postgres',
    '-D',
    join(primary.root, 'copy'),
  ]
  const backup = spawn(join(primary.binDir, 'pg_basebackup'), [...place, '-c', 'fast', '-X', 'none', '-r', '32k'], {
    stdio: 'ignore',
  })
  try {
    return await shown(primary, 3, 'SELECT state FROM pg_stat_replication')
  } finally {
    backup.kill()
    await idle.end()
  }
}

/** Returns the states of this session, a session in a transaction, and a session that has been asked for its password. */
async function sessionStates(primary: TestCluster): Promise<readonly string[]> {
  const login = createConnection(primary.port, '127.0.0.1').on('error', () => {})
  const startup = Buffer.from('\0\0\0\0\0\x03\0\0user\0postgres\0\0', 'latin1')
  startup.writeInt32BE(startup.length)
  login.write(startup)
  await once(login, 'data')
  return column(primary, 'SELECT state FROM pg_stat_activity').finally(() => login.destroy())
}

async function syncStates(primary: TestCluster): Promise<readonly string[]> {
  const states: string[] = []
  const sql = "SELECT sync_state FROM pg_stat_replication WHERE application_name = 'standby'"
  for (const names of ['standby', 'ANY 1 (standby)', '']) {
    const before = await primary.sql(sql)
    await reload(primary, 'synchronous_standby_names', names)
    await until(async () => (await primary.sql(sql)) !== before, `the sender has read '${names}'`, LIMIT_MS)
    states.push(await primary.sql(sql))
  }
  return states
}

/** Returns the values of `wal_status` that occur while one slot is left behind until its WAL is gone. */
async function walStatuses(primary: TestCluster): Promise<readonly string[]> {
  const sql = "SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'physical'"
  const first = await primary.sql(sql)
  await reload(primary, 'max_slot_wal_keep_size', '0')
  for (let i = 0; i < 2; i += 1)
    await primary.sql("SELECT pg_logical_emit_message(true, '', ''); SELECT pg_switch_wal()")
  await primary.sql('CHECKPOINT')
  return [first, await primary.sql(sql)]
}

/** Returns the values of `pg_settings.source`: the server's own, and one for each level that overrides them, from the database to the session. */
async function settingSources(primary: TestCluster): Promise<readonly string[]> {
  await primary.sql(`ALTER ROLE ALL SET cursor_tuple_fraction = 0.2; ALTER DATABASE postgres SET geqo = off;
    ALTER ROLE postgres SET geqo_effort = 4; ALTER ROLE postgres IN DATABASE postgres SET geqo_threshold = 11`)
  const client = await connect(primary, { options: '-c geqo_seed=0.5' })
  await client.query('SET geqo_generations = 1')
  const { rows } = await client.query<{ source: string }>('SELECT DISTINCT source FROM pg_settings')
  await client.end()
  return rows.map(({ source }) => source)
}

function controlData(binDir: string, dataDir: string): ReturnType<typeof parseControlData> {
  return parseControlData(
    spawnSync(join(binDir, 'pg_controldata'), [dataDir], { encoding: 'utf8', env: { LC_ALL: 'C' } }).stdout,
  )
}

/** Returns pg_controldata's name for each cluster state, by writing each code into a copy of the control file. Asserts that the agent agrees. */
async function clusterStates({ root, dataDir, binDir }: TestCluster): Promise<readonly string[]> {
  const copy = join(root, 'control')
  mkdirSync(join(copy, 'global'), { recursive: true })
  const file = readFileSync(join(dataDir, 'global/pg_control'))
  const states: string[] = []
  for (let code = 0; ; code += 1) {
    file.set(new Uint8Array(Uint32Array.of(code).buffer), 16)
    writeFileSync(join(copy, 'global/pg_control'), file)
    const state = controlData(binDir, copy)?.clusterState ?? assert.fail('pg_controldata shows no state')
    if (state.startsWith('unrecognized')) return states
    assert.equal(await peekClusterState(copy), state)
    states.push(state)
  }
}

async function evidenceOf(
  primary: TestCluster,
  standby: TestCluster,
  major: number,
): Promise<Record<KindName, Evidence>> {
  const { binDir, dataDir } = primary
  const inServer = inProgram(join(binDir, 'postgres'))
  const of = async (sql: string, server = primary): Promise<Evidence> => among(await column(server, sql))
  const backendTypes = among([
    ...(await column(primary, 'SELECT backend_type FROM pg_stat_activity')),
    ...(await column(standby, 'SELECT backend_type FROM pg_stat_activity')),
  ])
  const managers = execFileSync(join(binDir, 'pg_waldump'), ['--rmgr=list'], { encoding: 'utf8' })
  return {
    // Before version 17 no view lists the wait events, so they are looked for in the server's program.
    'wait event': major >= 17 ? await of('SELECT name FROM pg_wait_events') : inServer,
    'wait event type': major >= 17 ? await of('SELECT type FROM pg_wait_events') : inServer,
    // A prefix of a backend type is looked for in the server's program, because it may belong to a worker that runs only now and then.
    'backend type': (name) => (name.isWhole ? backendTypes : inServer)(name),
    'session state': among(await sessionStates(primary)),
    'WAL sender state': among(await senderStates(primary)),
    'sync state': among(await syncStates(primary)),
    'WAL receiver status': await of('SELECT status FROM pg_stat_wal_receiver', standby),
    'slot type': await of('SELECT slot_type FROM pg_replication_slots'),
    'lock type or mode': await of('SELECT unnest(ARRAY[locktype, mode]) FROM pg_locks'),
    // pg_settings leaves out `is_superuser`, so `current_setting` has to show that the server knows it.
    setting: await of(
      "SELECT name FROM pg_settings UNION SELECT 'is_superuser' WHERE current_setting('is_superuser')::bool",
    ),
    'setting value': await of('SELECT unnest(enumvals || boot_val) FROM pg_settings'),
    'setting source': among(await settingSources(primary)),
    'setting context': await of('SELECT DISTINCT context FROM pg_settings'),
    'setting type': await of('SELECT DISTINCT vartype FROM pg_settings'),
    'pg_controldata label': among(Object.keys(controlData(binDir, dataDir)?.items ?? {})),
    'cluster state': among(await clusterStates(primary)),
    'postmaster.pid status': inServer,
    'WAL resource manager': among(managers.split('\n')),
    'WAL record type': inProgram(join(binDir, 'pg_waldump')),
    'command tag': inServer,
    'source file': inServer,
    'slot WAL status': among(major >= 13 ? await walStatuses(primary) : []),
  }
}

function postmasterOf({ dataDir }: TestCluster): Postmaster {
  const pid = Number.parseInt(readFileSync(join(dataDir, 'postmaster.pid'), 'utf8'), 10)
  return { ...(processStat(pid) ?? assert.fail('PostgreSQL does not run')), singleUser: false }
}

test('the scan of src finds at least one compared name of every kind, such as wait events and backend types', () => {
  assert.deepEqual(
    [...COMPARED].filter(([, names]) => names.length === 0),
    [],
  )
})

await leaveRoot()
for (const binDir of process.env['MATRIARCH_EVERY_PG']?.split(delimiter) ?? [await postgresBinDir()]) {
  const version = execFileSync(join(binDir, 'postgres'), ['--version'], { encoding: 'utf8' })
  const major = Number(/\) (\d+)/.exec(version)?.[1])

  describe(`PostgreSQL ${major}`, () => {
    let primary: TestCluster
    let standby: TestCluster
    let client: pg.Client

    before(async () => {
      primary = await newCluster(binDir)
      await primary.configure("wal_level = logical\narchive_mode = on\narchive_command = 'true'\nautovacuum = off\n")
      writeFileSync(join(primary.dataDir, 'pg_hba.conf'), ACCESS)
      await primary.start('-c cluster_name=names')
      standby = await primary.standby()
      await standby.start()
      await shown(primary, 1, 'SELECT true FROM pg_stat_replication WHERE replay_lsn IS NOT NULL')
      await primary.sql(
        "SELECT pg_create_logical_replication_slot('logical', 'pgoutput'), pg_create_physical_replication_slot('physical', true)",
      )
      client = await connect(primary)
      await client.query("BEGIN; COMMENT ON DATABASE template1 IS 'locked'")
    })

    after(async () => {
      await client?.end()
      await primary?.remove()
    })

    test("the agent recognizes the server's processes by their titles and their types", async () => {
      const pids = async (server: TestCluster, condition: string): Promise<readonly number[]> =>
        (await column(server, `SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND ${condition}`)).map(
          Number,
        )
      const [startup] = await pids(standby, "backend_type = 'startup'")
      const [checkpointer] = await pids(standby, "backend_type = 'checkpointer'")
      const { pid: postmaster } = postmasterOf(standby)
      assert.deepEqual(startingProcesses(postmaster), { postmaster, startup, checkpointer })
      assert.equal(startupProcess(postmasterOf(standby))?.pid, startup)
      assert.notEqual(checkpointProgress(postmasterOf(primary)), '')
      const [session = 0] = await pids(primary, "state = 'idle in transaction'")
      const own = await pids(primary, "backend_type <> 'client backend'")
      assert.deepEqual(
        [session, ...own].filter((pid) => isUserBackend(titleOf(pid))),
        [session],
      )
      const { senders, archiver } = sampleStop(postmasterOf(primary), () => [], {
        hasBegun: false,
        state: null,
        senders: [],
      })
      assert.deepEqual(
        senders.map(({ isLogical }) => isLogical),
        [false],
      )
      assert.match(archiver ?? '', /^archiver/)
      for (const server of [primary, standby]) {
        const { usedProcesses } = await capacityOf({ rows: async (_, sql) => [[await server.sql(sql)]] })
        assert.equal(usedProcesses, 0, 'a process of PostgreSQL counts as the worker of an extension')
      }
    })

    test('the server knows each name that the product compares with its output, apart from the names listed as belonging to other versions', async () => {
      const evidence = await evidenceOf(primary, standby, major)
      const wrong = [...COMPARED].flatMap(([kind, names]) =>
        names.flatMap((name) => {
          const [first = 0, last = major] = ONLY_IN[kind]?.[name.text] ?? []
          const isExpected = first <= major && major <= last
          if (IN_SOME_RELEASES.includes(name.text) || evidence[kind](name) === isExpected) return []
          return `${kind} '${name.text}' ${isExpected ? 'does not exist' : 'exists'}`
        }),
      )
      assert.deepEqual(wrong, [])
    })
  })
}
