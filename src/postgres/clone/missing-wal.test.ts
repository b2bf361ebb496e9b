import assert from 'node:assert/strict'
import { mkdir, mkdtemp, open, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { Upstream } from '../../ports/upstream.ts'
import type { Context } from '../context.ts'
import { fetchForkSegment } from './missing-wal.ts'

const [OWN, NEWEST] = ['000000010000000000000001', '000000030000000000000001']
const WAL = 'shared, missed'
const SEGMENT = {
  name: NEWEST,
  begin: lsn(32),
  bytes: 32,
  fork: lsn(32 + WAL.length),
  own: { name: OWN, end: lsn(38) },
}
const LEADER = { kind: 'remote', name: 'a', standbyCluster: { host: 'a', port: '5432' } } as unknown as Upstream

/** A fake standby whose WAL on timeline 1 is the text `shared`. `fetch` gets it the leader's segment in which timeline 3 forks off. */
async function standby(t: TestContext): Promise<{ wal: string; fetch: () => Promise<string | null> }> {
  const dataDir = await mkdtemp(join(tmpdir(), 'mt-fork-'))
  t.after(() => rm(dataDir, { recursive: true }))
  const wal = join(dataDir, 'pg_wal')
  await mkdir(wal)
  await writeFile(join(wal, OWN), 'shared'.padEnd(32, '?'))
  const query = async () => ({ kind: 'rows', rows: [{ wal: Buffer.from(WAL).toString('hex') }] })
  const context = {
    config: () => ({ name: 'c', postgresql: { dataDir, superuser: { username: 'postgres', options: {} } } }),
    settings: () => ({ paused: false }),
    clock: { now: () => 0 },
    connector: { connection: () => ({ query, close() {} }) },
    log: { info() {} },
  } as unknown as Context
  return { wal, fetch: () => fetchForkSegment(context, LEADER, SEGMENT, t.signal) }
}

test('the segment with the timeline fork, fetched from the leader, contains the WAL up to the fork point and zeros after it', async (t) => {
  const { wal, fetch } = await standby(t)
  assert.equal(await fetch(), null)
  assert.equal(await readFile(join(wal, NEWEST), 'utf8'), WAL.padEnd(32, '\0'))
  assert.deepEqual(await readdir(wal), [OWN, NEWEST])
})

test('a segment that PostgreSQL creates while the agent syncs its own fetched copy of that segment is not overwritten', async (t) => {
  const { wal, fetch } = await standby(t)
  const handle = await open(wal)
  await handle.close()
  t.mock.method(Object.getPrototypeOf(handle), 'sync', () => writeFile(join(wal, NEWEST), 'streamed'), { times: 1 })
  assert.equal(await fetch(), null)
  assert.equal(await readFile(join(wal, NEWEST), 'utf8'), 'streamed')
  assert.deepEqual(await readdir(wal), [OWN, NEWEST])
})

test("the fetched segment is not stored if the standby's own WAL is missing or differs from the beginning of that segment", async (t) => {
  const { wal, fetch } = await standby(t)
  await writeFile(join(wal, OWN), 'forked'.padEnd(32, '?'))
  assert.match((await fetch()) ?? '', /does not continue this member's WAL/)
  assert.deepEqual(await readdir(wal), [OWN])
  await rm(join(wal, OWN))
  assert.match((await fetch()) ?? '', /does not continue this member's WAL/)
  assert.deepEqual(await readdir(wal), [])
})
