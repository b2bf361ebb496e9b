import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import { until } from '../../../test/support/real.ts'
import { serverOf, type TestServer } from '../../../test/support/server.ts'
import { budgetOf } from '../../ports/clock.ts'
import { systemClock as clock } from '../../system/clock.ts'
import type { SqlConnection } from '../connection/sql.ts'
import type { HotFile } from './hot-blocks.ts'
import { PREWARM_OPTIONS, type Prewarmed, prewarm } from './shared-buffers.ts'

const signal = new AbortController().signal
const LIMIT_MS = 30_000
let primary: TestCluster
let standby: TestCluster
let above: TestServer
let below: TestServer

before(async () => {
  await leaveRoot()
  primary = await newCluster()
  await primary.configure('autovacuum = off\nshared_buffers = 32MB\nmax_standby_streaming_delay = -1\n')
  await primary.start()
  await primary.sql('CREATE EXTENSION pg_buffercache; CREATE SCHEMA "my tools"')
  await primary.sql('CREATE EXTENSION pg_prewarm SCHEMA "my tools"')
  for (const name of ['sparse', 'locked', 'dropped'])
    await primary.sql(`CREATE TABLE ${name} WITH (fillfactor = 10) AS SELECT generate_series(1, 30000)`)
  await primary.sql('VACUUM sparse')
  standby = await primary.standby()
  await standby.start()
  above = serverOf(primary)
  below = serverOf(standby)
})

after(async () => {
  above?.close()
  below?.close()
  await primary?.remove()
})

/** Builds the hot-block list of a file with `stretches` groups of 32 blocks. @param bits a bitmap of the blocks that are hot in each group */
function hot(path: string, stretches: number, bits = 0xffffffff): HotFile {
  const entries = Buffer.alloc(8 * stretches)
  for (let stretch = 0; stretch < stretches; stretch += 1) {
    entries.writeUInt32BE(stretch, 8 * stretch)
    entries.writeUInt32BE(bits, 8 * stretch + 4)
  }
  return { path, entries }
}

const pathOf = (table: string): Promise<string> => primary.sql(`SELECT pg_relation_filepath('${table}')`)

async function replayed(): Promise<void> {
  const end = await primary.sql('SELECT pg_current_wal_lsn()')
  await until(
    'replay',
    LIMIT_MS,
    async () => (await standby.sql(`SELECT pg_last_wal_replay_lsn() >= '${end}'`)) === 't',
  )
}

/**
 * Prewarms `files` without the usual statement timeout, which a slow machine could exceed.
 * @param afterCall runs after each statement that has parameters, such as a call of pg_prewarm
 */
function run(files: readonly HotFile[], afterCall = async (): Promise<void> => {}): Promise<Prewarmed> {
  const session = (database?: string): SqlConnection => {
    const connection = below.sql.warmingSession(`${PREWARM_OPTIONS} -c statement_timeout=0`, database)
    const query = connection.query.bind(connection)
    connection.query = async (sql, parameters) => {
      const outcome = await query(sql, parameters, budgetOf(clock, LIMIT_MS, signal))
      if (parameters.length > 0) await afterCall()
      return outcome
    }
    return connection
  }
  return prewarm(files, { clock, session, signal, shouldContinue: () => true })
}

test('exactly the hot blocks that exist reach shared_buffers', async () => {
  const path = await pathOf('sparse')
  const blocks = Number(await primary.sql("SELECT pg_relation_size('sparse') / 8192"))
  const done = await run([hot(path, 100, 0b1011), hot(`${path}_vm`, 1), hot('global/1262', 1), hot('base/99999/1', 1)])
  assert.deepEqual([done.obstacles, [...done.complete]], [[], [path, `${path}_vm`]])
  const cached = await standby.sql(`SELECT string_agg(relblocknumber::text, ' ' ORDER BY relblocknumber)
    FROM pg_buffercache WHERE relfilenode = pg_relation_filenode('sparse') AND relforknumber = 0`)
  const wanted = Array.from({ length: blocks }, (_, block) => block).filter((block) => [0, 1, 3].includes(block % 32))
  assert.deepEqual([cached, done.blocks], [wanted.join(' '), wanted.length + 1])
})

test('replay can drop a table between two pg_prewarm calls on it, and a locked table is left out', async () => {
  const [locked, dropped, sparse] = [await pathOf('locked'), await pathOf('dropped'), await pathOf('sparse')]
  const holder = above.sql.warmingSession('')
  const held = await holder.query('BEGIN; LOCK TABLE public.locked', [], budgetOf(clock, LIMIT_MS, signal))
  assert.equal(held.kind, 'rows')
  await primary.sql('CHECKPOINT')
  await replayed()
  let calls = 0
  const done = await run([hot(dropped, 40), hot(locked, 1), hot(sparse, 1)], async () => {
    calls += 1
    if (calls > 1) return
    await primary.sql('DROP TABLE dropped')
    await replayed()
  })
  holder.close()
  assert.deepEqual([calls, done.blocks, done.complete.has(locked)], [4, 1024 + 32, false])
  assert.deepEqual(done.obstacles, ['database postgres: canceling statement due to lock timeout'])
})

test('prewarming installs no extension, and runs no function that the owner of a schema could replace', async () => {
  const files = [hot(await pathOf('sparse'), 1)]
  await primary.sql('CREATE ROLE app; ALTER SCHEMA "my tools" OWNER TO app')
  await replayed()
  const refused = await run(files)
  assert.equal(refused.blocks, 0)
  assert.match(refused.obstacles.join(), /schema "my tools", whose owner is no superuser/)
  await primary.sql('ALTER EXTENSION pg_prewarm SET SCHEMA pg_catalog')
  await replayed()
  assert.equal((await run(files)).blocks, 32)
  await primary.sql('DROP EXTENSION pg_prewarm')
  await replayed()
  assert.deepEqual(await run(files), { blocks: 0, complete: new Set(), obstacles: [] })
})
