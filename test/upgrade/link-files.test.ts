/* A standby links its files after a real pg_upgrade, without agents. All tests share that one upgrade, and run in order. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import * as fs from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { gunzipSync, gzipSync } from 'node:zlib'
import { lsn } from '../../src/cluster/wal/lsn.ts'
import type { ControlData } from '../../src/ports/postgres-data.ts'
import { parseControlData, peekSystemIdentifier } from '../../src/postgres/control-data.ts'
import { UpgradeFolder } from '../../src/postgres/upgrade-folder.ts'
import { systemClock } from '../../src/system/clock.ts'
import type { LinkList } from '../../src/upgrade/core/in-place/links.ts'
import { LIST_FILE, PACK_FILE, sha256 } from '../../src/upgrade/in-place/link-files.ts'
import { type OldCluster, offerLinks, surveyOldCluster } from '../../src/upgrade/in-place/link-offer.ts'
import { buildFromLinks, type Linking, lastCheckpointOf } from '../../src/upgrade/in-place/link-standby.ts'
import { until } from '../harness/wait.ts'
import { leaveRoot, newCluster, type TestCluster } from '../support/postgres.ts'
import { LIMIT_MS, NEWER } from './scene.ts'

const { signal } = new AbortController()
const DATABASES = ['postgres', 'second']
const PAGE = 8192
const ROWS = `
  CREATE TABLE orders (id int PRIMARY KEY, note text, tags int[], place point);
  INSERT INTO orders SELECT i, md5(i::text), ARRAY[i % 7, i], point(i, i) FROM generate_series(1, 20000) i;
  CREATE INDEX ON orders USING gin (tags); CREATE INDEX ON orders USING gist (place); CREATE INDEX ON orders USING hash (note);
  CREATE TABLE toasted AS SELECT string_agg(md5(i::text), '') AS long FROM generate_series(1, 5000) i;
  CREATE TABLE rewritten AS SELECT generate_series(1, 1000) AS id; CLUSTER orders USING orders_pkey;
  CREATE TABLE empty (id serial); CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM orders;
  CREATE UNLOGGED TABLE fleeting (id int PRIMARY KEY); INSERT INTO fleeting SELECT generate_series(1, 1000);
  SELECT lo_from_bytea(0, convert_to(long, 'UTF8')) FROM toasted, generate_series(1, 3);
  DELETE FROM orders WHERE id % 10 = 0`
const ALL_ROWS = `SELECT count(*), md5(string_agg(line, '' ORDER BY line)) FROM (${[
  ...['orders', 'toasted', 'rewritten', 'empty', 'totals'].map((name) => `SELECT one::text AS line FROM ${name} one`),
  'SELECT oid || md5(lo_get(oid)) FROM pg_largeobject_metadata',
].join(' UNION ALL ')}) AS lines`

let leader: TestCluster
let standby: TestCluster
let lagging: TestCluster
let upgraded: string
let old: OldCluster
let record: Linking['record']
let rowsBefore: string[]
let ordersFile: string

async function run(binDir: string, program: string, ...args: readonly string[]): Promise<string> {
  const options = { cwd: leader.root, env: { ...process.env, LC_ALL: 'C' } }
  return (await promisify(execFile)(join(binDir, program), args, options)).stdout.trim()
}
const login = ({ socketDir, port }: TestCluster): string[] => ['-h', socketDir, '-p', String(port), '-U', 'postgres']
const sql = (server: TestCluster, text: string, database = 'postgres'): Promise<string> =>
  run(NEWER.binDir, 'psql', '-XAtq', ...login(server), '-c', text, database)
const allRows = (server: TestCluster): Promise<string[]> =>
  Promise.all(DATABASES.map((database) => sql(server, ALL_ROWS, database)))
const stop = ({ binDir, dataDir }: TestCluster): Promise<string> => run(binDir, 'pg_ctl', '-D', dataDir, 'stop')
const startNew = (dataDir: string): Promise<string> =>
  run(NEWER.binDir, 'pg_ctl', '-D', dataDir, '-l', `${dataDir}.log`, 'start')
const controlOf = async ({ binDir, dataDir }: TestCluster): Promise<ControlData> =>
  parseControlData(await run(binDir, 'pg_controldata', dataDir)) ?? assert.fail('no control file')

async function replays(position: string): Promise<void> {
  const question = `SELECT pg_last_wal_replay_lsn() > '${position}'`
  await until('the standby has replayed it', LIMIT_MS, async () => (await sql(standby, question)) === 't')
}

/** Links into a new folder, and returns how many bytes the leader has sent. `served` replaces files of the leader. */
async function link(changes: Partial<Linking> = {}, served: Record<string, Buffer> = {}): Promise<number> {
  let sent = 0
  const read: Linking['read'] = async (path, offset, length) => {
    const part = (served[path] ?? (await fs.readFile(join(upgraded, path)))).subarray(offset, offset + length)
    sent += part.length
    return part
  }
  const newData = join(await fs.mkdtemp(join(standby.root, 'trial-')), 'new')
  const usual = {
    record,
    oldData: standby.dataDir,
    control: await controlOf(standby),
    newData,
    leaderLsn: lsn(0),
    read,
  }
  await buildFromLinks({ ...usual, ...changes }, signal)
  return sent
}

before(async () => {
  await leaveRoot()
  leader = await newCluster()
  if (!(await controlOf(leader)).dataChecksums) await run(leader.binDir, 'pg_checksums', '-eN', leader.dataDir)
  await leader.configure('autovacuum = off\n')
  await leader.start()
  await leader.sql('CREATE DATABASE second')
  await leader.sql("SELECT pg_create_physical_replication_slot('for_both', true)")
  standby = await leader.standby()
  lagging = await leader.standby()
  await fs.rename(join(standby.dataDir, 'pg_wal'), join(standby.root, 'wal'))
  await fs.symlink(join(standby.root, 'wal'), join(standby.dataDir, 'pg_wal'))
  await Promise.all([standby.start(), lagging.start()])
  await stop(lagging)
  for (const database of DATABASES)
    for (const text of [ROWS, 'VACUUM FULL rewritten', 'VACUUM']) await sql(leader, text, database)
  rowsBefore = await allRows(leader)
  ordersFile = await leader.sql("SELECT pg_relation_filepath('orders')")
  const rewrittenFile = await leader.sql("SELECT pg_relation_filepath('rewritten')")
  await stop(leader)
  // Each side gets pages that a primary has added in advance, and the empty segment that a truncation leaves.
  await fs.appendFile(join(leader.dataDir, ordersFile), Buffer.alloc(3 * PAGE))
  await fs.writeFile(join(leader.dataDir, `${ordersFile}.1`), '')
  const control = await controlOf(leader)
  await replays(control.items['Latest checkpoint location'] ?? '')
  await stop(standby)
  await fs.appendFile(join(standby.dataDir, rewrittenFile), Buffer.alloc(2 * PAGE))
  await fs.rm(join(standby.dataDir, `${ordersFile}_fsm`))
  // Some administrators keep temporary files on another disk.
  await fs.rm(join(leader.dataDir, 'base/pgsql_tmp'), { recursive: true, force: true })
  await fs.symlink(leader.socketDir, join(leader.dataDir, 'base/pgsql_tmp'))
  old = await surveyOldCluster(leader.dataDir, control, signal)
  upgraded = join(leader.root, 'new')
  await run(NEWER.binDir, 'initdb', '-D', upgraded, '-U', 'postgres', '-E', 'UTF8', '--locale=C', '-kN')
  await fs.copyFile(join(leader.dataDir, 'postgresql.conf'), join(upgraded, 'postgresql.conf'))
  const clusters = ['-b', leader.binDir, '-B', NEWER.binDir, '-d', leader.dataDir, '-D', upgraded]
  await run(NEWER.binDir, 'pg_upgrade', ...clusters, '-U', 'postgres', '--link', '--no-sync')
  record = {
    old: { major: 0, binDir: null, system: control.systemIdentifier },
    lastCheckpoint: lastCheckpointOf(control) ?? '',
    links: await offerLinks(old, upgraded, signal),
  }
})

after(async () => {
  if (upgraded) await run(NEWER.binDir, 'pg_ctl', '-D', upgraded, '-m', 'immediate', 'stop').catch(() => '')
  await leader?.remove()
})

test('a cluster with a tablespace gets no list, so its standbys take whole copies', async () => {
  const tablespace = join(upgraded, 'pg_tblspc', '16500')
  await fs.symlink(leader.socketDir, tablespace)
  await assert.rejects(offerLinks(old, upgraded, signal), /has a tablespace/)
  await fs.rm(tablespace)
})

test("a standby does not link unless it has stopped at the old primary's shutdown checkpoint with the same checksums", async () => {
  await assert.rejects(link({ oldData: lagging.dataDir, control: await controlOf(lagging) }), /replay has not ended at/)
  const control = await controlOf(standby)
  const beyond = lsn((control.minRecoveryLsn ?? 0) + 24)
  await assert.rejects(link({ control: { ...control, minRecoveryLsn: beyond } }), /replayed WAL beyond/)
  await assert.rejects(link({ control: { ...control, systemIdentifier: '1' } }), /other data/)
  const items = { ...control.items, 'Data page checksum version': '0' }
  await assert.rejects(link({ control: { ...control, items } }), /data checksums/)
})

test('a standby does not link with a list or a pack that is cut short, endless, of another upgrade, or leaves the data directory', async () => {
  const [list, pack] = [await fs.readFile(join(upgraded, LIST_FILE)), await fs.readFile(join(upgraded, PACK_FILE))]
  await assert.rejects(link({}, { [LIST_FILE]: list.subarray(0, -1) }), /list of files is damaged/)
  await assert.rejects(link({ record: { ...record, links: sha256(pack) } }), /of another upgrade/)
  await assert.rejects(link({ read: async (_path, _offset, length) => Buffer.alloc(length) }), /has more than/)
  await assert.rejects(link({}, { [PACK_FILE]: pack.subarray(0, -1) }), /pack of the new catalogs is damaged/)
  const withSent = (change: (sent: LinkList['sent']) => LinkList['sent']): Promise<number> => {
    const parsed: LinkList = JSON.parse(String(gunzipSync(list)))
    const wrong = gzipSync(JSON.stringify({ ...parsed, sent: change(parsed.sent) }))
    return link({ record: { ...record, links: sha256(wrong) } }, { [LIST_FILE]: wrong })
  }
  await assert.rejects(
    withSent((sent) => [...sent, { path: 'base/../../outside', bytes: 0 }]),
    /belongs to no cluster/,
  )
  await assert.rejects(
    withSent((sent) => [...sent, { path: 'global/more', bytes: 1 }]),
    /ends within global\/more/,
  )
  await assert.rejects(
    withSent((sent) => sent.slice(1)),
    /more than its list says/,
  )
})

test('a standby does not link if it has lost a file or the last page of one', async () => {
  const path = join(standby.dataDir, ordersFile)
  const content = await fs.readFile(path)
  await fs.truncate(path, content.length - PAGE)
  await assert.rejects(link(), /has \d+ bytes, and the leader's had/)
  await fs.rm(path)
  await assert.rejects(link(), /it lacks base/)
  await fs.writeFile(path, content)
})

test('a linked standby replays what the new primary wrote meanwhile, and after its promotion has all rows and sound indexes', async () => {
  await startNew(upgraded)
  assert.deepEqual(await allRows(leader), rowsBefore)
  const changes = `UPDATE orders SET note = 'new' WHERE id % 100 = 1; SELECT lo_from_bytea(0, 'later'); CREATE EXTENSION amcheck;
    INSERT INTO orders SELECT i, 'more', ARRAY[i], point(i, i) FROM generate_series(30001, 36000) i`
  for (const database of DATABASES) for (const text of [changes, 'VACUUM']) await sql(leader, text, database)

  const { ino } = await fs.stat(join(standby.dataDir, ordersFile))
  const folder = new UpgradeFolder(standby.dataDir)
  await folder.make()
  assert.ok((await link({ newData: folder.newData })) < 10 * 2 ** 20)
  await folder.moveDataIn()
  await folder.moveDataBack(await peekSystemIdentifier(upgraded), systemClock, signal)
  assert.equal(existsSync(folder.path), false)
  assert.equal(await fs.realpath(join(standby.dataDir, 'pg_wal')), join(standby.root, 'wal'))

  await startNew(standby.dataDir)
  const position = await sql(leader, 'SELECT pg_current_wal_lsn()')
  await sql(leader, 'CREATE TABLE last ()')
  await replays(position)
  const orders = await sql(standby, "SELECT pg_relation_filepath('orders')")
  assert.equal((await fs.stat(join(standby.dataDir, orders))).ino, ino)
  await sql(standby, 'SELECT pg_promote()')
  assert.deepEqual(await allRows(standby), await allRows(leader))
  assert.notDeepEqual(await allRows(standby), rowsBefore)
  assert.equal(await sql(leader, 'SELECT count(*) FROM fleeting'), '1000')
  assert.equal(await sql(standby, 'INSERT INTO fleeting VALUES (1); SELECT count(*) FROM fleeting'), '1')
  const databases = DATABASES.flatMap((name) => ['-d', name])
  assert.equal(await run(NEWER.binDir, 'pg_amcheck', ...login(standby), ...databases, '--heapallindexed'), '')
  await stop({ ...standby, binDir: NEWER.binDir })
  assert.match(await run(NEWER.binDir, 'pg_checksums', '-c', standby.dataDir), /Bad checksums: +0/)
})
