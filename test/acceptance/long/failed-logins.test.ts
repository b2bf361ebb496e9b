import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { accountFor } from '../../harness/ledger.ts'
import { SUPERUSER } from '../../harness/member.ts'
import { Session } from '../../harness/sql.ts'
import { until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { assertNoBug, assertNothingLost } from '../../support/looks.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 90_000
/** Longer than `primary_stall_timeout` (here `ttl`), so that a wrong failover would have happened by then. */
const PAST_FAILOVER_MS = 25_000

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    witnesses: 1,
    scope: 'logins',
    members: ['n1', 'n2'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 5 },
    purpose: 'failed-logins',
    parameters: { dynamic_shared_memory_type: 'posix' },
    dcs: { synchronous_mode: true },
  })
  await cluster.bootstrap(LIMIT_MS)
})

after(() => cluster?.destroy())

function statusSays(text: RegExp): Promise<unknown> {
  return until(`status says ${text}`, LIMIT_MS, async () =>
    text.test((await ctl(cluster, ['status'])).stdout.replace(/\s+/g, ' ')),
  )
}

told(
  'a superuser password that was changed only in the database is reported by status, and causes neither a restart nor a failover',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const postmaster = leader.postmasterPid()
    const session = await Session.open(leader.server, LIMIT_MS)
    try {
      await session.query("ALTER ROLE postgres PASSWORD 'another'")
      await statusSays(/FATAL: password authentication failed/)
      await sleep(PAST_FAILOVER_MS)
      assert.equal((await leader.rest('GET', '/primary?writable=true'))?.status, 200)
      await session.query(`ALTER ROLE postgres PASSWORD '${SUPERUSER.password}'`)
    } finally {
      session.destroy()
    }
    await until('status is content again', LIMIT_MS, async () => (await ctl(cluster, ['status'])).code === 0)
    assert.deepEqual([await cluster.healthy(LIMIT_MS), leader.postmasterPid()], [leader, postmaster])
  },
)

told("a primary that has lost its files in /dev/shm, as by systemd's RemoveIPC, is restarted in place", async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  const [version] = await leader.sql('SHOW server_version_num')
  const postmaster = leader.postmasterPid()
  // Other servers of this machine have files in /dev/shm too. The memory map of a backend lists those that belong to this server.
  const session = await Session.open(leader.server, LIMIT_MS)
  const [backend] = await session.query('SELECT pg_backend_pid() AS pid')
  const segments = readFileSync(`/proc/${Number(backend?.['pid'])}/maps`, 'utf8').match(/\/dev\/shm\/PostgreSQL\.\d+/g)
  session.destroy()
  for (const path of new Set(segments ?? assert.fail('no segment is mapped'))) rmSync(path)
  if (Number(version?.['server_version_num']) < 150000) {
    assert.deepEqual(await leader.sql('SELECT 1 AS one'), [{ one: 1 }], 'before PostgreSQL 15 a login needs no segment')
    return
  }
  await until('it is restarted', LIMIT_MS, () => (leader.postmasterPid() ?? postmaster) !== postmaster)
  assert.equal(await cluster.healthy(LIMIT_MS), leader)
  assert.deepEqual(await leader.sql('SELECT 1 AS one'), [{ one: 1 }])
  assert.match((await ctl(cluster, ['why'])).stdout, /FATAL: could not open shared memory segment/)
})

told(
  'a primary whose base/ directory was deleted is reported as not writable, and the standby takes over with every commit',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const writer = await Writer.start(cluster)
    await until('the writer writes', LIMIT_MS, () => writer.acknowledged.length > 20)
    await writer.stop()
    // This flushes the dirty pages. Otherwise a later checkpoint could run into the damage before a login does.
    await leader.sql('CHECKPOINT')
    rmSync(join(leader.dataDir, 'base'), { recursive: true })
    await statusSays(/NOT WRITABLE.*FATAL: database "postgres" does not exist/)
    assert.equal((await leader.rest('GET', '/primary?writable=true'))?.status, 503)
    const next = await cluster.writable(LIMIT_MS, { otherThan: leader })
    const rows = await next.sql('SELECT seq::int AS seq FROM ledger')
    assertNothingLost(accountFor(writer.acknowledged, new Set(rows.map((row) => Number(row['seq'])))))
    assert.match((await ctl(cluster, ['why'])).stdout, /refusing every login/)
    assertNoBug(cluster)
  },
)
