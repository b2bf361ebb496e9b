import assert from 'node:assert/strict'
import { afterEach, beforeEach } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import type { ConfigDocument, Member } from '../../harness/member.ts'
import { Session } from '../../harness/sql.ts'
import { until } from '../../harness/wait.ts'
import { loseLeader } from '../../support/lost-host.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 90_000
const SUBTRANSACTIONS = 'SAVEPOINT s; INSERT INTO t VALUES (0);'.repeat(100)

let cluster: Cluster
let session: Session | undefined
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

beforeEach(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'starting',
    members: ['n1', 'n2', 'n3'],
    witnesses: 2,
    timing: { ttl: 20, loopWait: 1, retryTimeout: 5 },
    dcs: { maximum_lag_on_failover: 2 ** 30 },
    purpose: 'starting-standby',
  })
  for (const { config } of cluster.members)
    Object.assign(config['postgresql'] as ConfigDocument, { pg_ctl_timeout: 600 })
  await cluster.bootstrap(LIMIT_MS)
})

afterEach(async () => {
  session?.destroy()
  await cluster?.destroy()
})

async function replayed(primary: Member, { name }: Member): Promise<void> {
  const [row] = await primary.sql('SELECT pg_current_wal_flush_lsn()::text AS lsn')
  const sql = 'SELECT FROM pg_stat_replication WHERE application_name = $1 AND replay_lsn >= $2'
  await until(`${name} has replayed`, LIMIT_MS, async () => (await primary.sql(sql, [name, row?.['lsn']])).length > 0)
}

/**
 * Leaves one standby in the state "starting". A restarted standby accepts no connections while the primary has a transaction with many
 * subtransactions that has been open since before the standby's restartpoint.
 */
async function withStartingStandby(): Promise<Record<'old' | 'next' | 'starting', Member>> {
  const old = await cluster.healthy(LIMIT_MS)
  const [next, starting] = cluster.members.filter((one) => one !== old)
  assert.ok(next && starting)
  await old.sql('CREATE TABLE t (n int)')
  session = await Session.open(old.server, LIMIT_MS)
  await session.query(`BEGIN; ${SUBTRANSACTIONS}`, [], LIMIT_MS)
  await old.sql('INSERT INTO t VALUES (1)')
  await old.sql('CHECKPOINT')
  await replayed(old, starting)
  await starting.stop(LIMIT_MS)
  await starting.start()
  for (const standby of [starting, next]) await replayed(old, standby)
  await assert.rejects(starting.sql('SELECT'), /starting up|not yet accepting/)
  return { old, next, starting }
}

async function assertFollows(standby: Member, leader: Member): Promise<void> {
  await until('the new leader takes a write', LIMIT_MS, () => leader.sql('INSERT INTO t VALUES (3)'))
  await replayed(leader, standby)
  const rows = await until('the standby opens', LIMIT_MS, () => standby.sql('SELECT DISTINCT n FROM t ORDER BY n'))
  assert.deepEqual(rows, [{ n: 1 }, { n: 3 }])
}

told('a standby that does not accept connections yet follows the new leader after a failover', async () => {
  const { old, next, starting } = await withStartingStandby()
  await loseLeader(cluster, old)
  await assertFollows(starting, next)
})

told(
  'a standby that does not accept connections yet is rewound after a failover if it has replayed more WAL than the new leader',
  async () => {
    const { old, next, starting } = await withStartingStandby()
    const [receiver] = await next.sql('SELECT pid FROM pg_stat_wal_receiver')
    process.kill(Number(receiver?.['pid']), 'SIGSTOP')
    await old.sql('INSERT INTO t VALUES (2)')
    await replayed(old, starting)
    await old.killHost()
    process.kill(Number(receiver?.['pid']), 'SIGKILL')
    await assertFollows(starting, next)
    assert.match(starting.logSince(), /pg_rewind exit code=0/)
  },
)
