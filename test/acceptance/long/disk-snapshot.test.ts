/* A snapshot of the primary's disk looks like a second primary of its timeline, so it shows the guard against reused timeline numbers on real servers. */
import assert from 'node:assert/strict'
import { readdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { command } from '../../harness/shell.ts'
import { until } from '../../harness/wait.ts'
import { assertNoBug } from '../../support/looks.ts'
import { story, withLogs } from '../../support/story.ts'

const LIMIT_MS = 60_000
const SIGN = /waits for a comparison of their WAL/g
const GIVEN_UP = /streams without that check/
const READER = '(text, bigint, bigint, boolean)'

let cluster: Cluster
let primary: Member
let standby: Member
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'snapshot',
    members: ['n1', 'n2'],
    timing: { ttl: 20, loopWait: 2, retryTimeout: 3 },
    purpose: 'disk-snapshot',
    parameters: { autovacuum: 'off' },
  })
  try {
    await cluster.bootstrap(LIMIT_MS)
    standby = await cluster.healthy(LIMIT_MS)
    await standby.sql('CREATE TABLE orders (id int)')
    primary = cluster.member(standby.name === 'n1' ? 'n2' : 'n1')
    const switched = await ctl(cluster, ['switchover', '--candidate', primary.name, '--force'])
    assert.equal(switched.code, 0, switched.stderr)
    assert.equal(await cluster.healthy(LIMIT_MS), primary)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

/** Starts the standby on a copy of the idle primary's files, and waits until it has the primary's later rows. @returns its log of that time */
async function startFromSnapshot(useRewind: boolean): Promise<string> {
  await standby.stop(LIMIT_MS)
  rmSync(standby.dataDir, { recursive: true })
  await primary.sql('CHECKPOINT')
  await command(['cp', '-a', primary.dataDir, standby.dataDir])
  rmSync(join(standby.dataDir, 'postmaster.pid'))
  await primary.sql('INSERT INTO orders SELECT generate_series(1, 5000)')
  const [rows] = await primary.sql('SELECT count(*)::int AS n FROM orders')
  Object.assign(standby.config['postgresql'] ?? assert.fail(), { use_pg_rewind: useRewind })
  standby.writeConfig()
  const from = standby.logSize()
  await standby.start()
  await until('the standby has all rows', LIMIT_MS, async () => {
    const [own] = await standby.sql('SELECT count(*)::int AS n FROM orders')
    return own?.['n'] === rows?.['n']
  })
  await cluster.healthy(LIMIT_MS)
  assertNoBug(cluster)
  return standby.logSince(from)
}

const keptCopies = (): number => readdirSync(dirname(standby.dataDir)).filter((name) => name.includes('.kept-')).length

told("a snapshot of the primary's disk streams once its WAL has been compared", async () => {
  const log = await startFromSnapshot(false)
  assert.equal(log.match(SIGN)?.length, 1)
  assert.doesNotMatch(log, GIVEN_UP)
  assert.equal(keptCopies(), 0)
})

told('such a snapshot streams after ttl if no user can read the WAL of the primary', async () => {
  await primary.sql(`ALTER FUNCTION pg_catalog.pg_read_binary_file${READER} RENAME TO hidden`)
  try {
    const log = await startFromSnapshot(false)
    assert.equal(log.match(SIGN)?.length, 1)
    assert.match(log, GIVEN_UP)
    assert.equal(keptCopies(), 0)
  } finally {
    await primary.sql(`ALTER FUNCTION pg_catalog.hidden${READER} RENAME TO pg_read_binary_file`)
  }
})

told('a snapshot whose crash recovery has written other WAL gets a new copy, and is kept', async () => {
  assert.match(await startFromSnapshot(true), /two histories of one number/)
  assert.equal(keptCopies(), 1)
})
