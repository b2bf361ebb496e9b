import assert from 'node:assert/strict'
import { afterEach } from 'node:test'
import { statusMatches } from '../../harness/cdc.ts'
import { Cluster, type ClusterOptions } from '../../harness/cluster.ts'
import type { Member } from '../../harness/member.ts'
import { RECYCLING } from '../../harness/missing-wal.ts'
import { synchronousAre } from '../../harness/sited-cluster.ts'
import { Session } from '../../harness/sql.ts'
import { until } from '../../harness/wait.ts'
import { assertNoBug } from '../../support/looks.ts'
import { story } from '../../support/story.ts'

const STEP_MS = 60_000
/** `loop_wait` and `retry_timeout` are long, so that a failover that waits for either of them exceeds the time that these tests allow. */
const TIMING = { ttl: 60, loopWait: 10, retryTimeout: 20 }
const STRICT = { synchronous_mode: 'quorum', synchronous_mode_strict: true }

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 240_000)

afterEach(() => cluster?.destroy())

async function create(dcs: NonNullable<ClusterOptions['dcs']>, timing = TIMING): Promise<[Member, Member, Member]> {
  const members = ['a', 'b', 'c']
  cluster = await Cluster.create({ checkout: process.cwd(), scope: 'replay', purpose: 'replay', members, timing, dcs })
  return [cluster.member('a'), cluster.member('b'), cluster.member('c')]
}

function delay(member: Member): void {
  member.config['tags'] = { nofailover: true }
  Object.assign(member.config['postgresql'] as object, { recovery_conf: { recovery_min_apply_delay: '1h' } })
}

function replayWaitsFor(member: Member, event: string): Promise<unknown> {
  const waits = "SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = $1"
  return until(`replay waits for ${event}`, STEP_MS, async () => (await member.sql(waits, [event])).length === 1)
}

/** Kills the primary, deletes its leader key as if the lease had ended, and asserts that a commit succeeds soon after that. */
async function assertQuickFailover(primary: Member): Promise<void> {
  await primary.killHost()
  await cluster.store.delete(cluster.key('leader'))
  const since = performance.now()
  const others = cluster.members.filter((one) => one !== primary)
  await until('a commit succeeds', STEP_MS, () =>
    Promise.any(others.map((one) => one.sql('INSERT INTO orders VALUES (0)'))),
  )
  const tookMs = Math.round(performance.now() - since)
  assert.ok(tookMs < TIMING.loopWait * 1000, `${tookMs} ms without commits`)
  assertNoBug(cluster)
}

told(
  'when every standby runs a query that blocks its WAL replay, commits still succeed soon after a failover',
  async () => {
    const [a, b, c] = await create(STRICT)
    await cluster.bootstrap(STEP_MS)
    await synchronousAre(cluster, ['b', 'c'])
    await a.sql('CREATE TABLE orders (id int); CREATE TABLE locked ()')
    const sessions: Session[] = []
    try {
      for (const standby of [b, c]) {
        await until('the table is replayed', STEP_MS, () => standby.sql('TABLE locked'))
        const session = await Session.open(standby.server, STEP_MS)
        sessions.push(session)
        for (const sql of ['BEGIN', 'LOCK locked IN ACCESS SHARE MODE']) await session.query(sql)
      }
      await a.sql('TRUNCATE locked')
      for (const standby of [b, c]) await replayWaitsFor(standby, 'relation')
      await assertQuickFailover(a)
      for (const session of sessions) await assert.rejects(session.query('SELECT 1'))
    } finally {
      for (const session of sessions) session.destroy()
    }
  },
)

told(
  'a delayed replica does not slow a failover down, and in strict mode status warns that commits after a failover would wait for that replica',
  async () => {
    const [a, , c] = await create({ synchronous_mode: true })
    delay(c)
    await cluster.bootstrap(STEP_MS)
    await synchronousAre(cluster, ['b'])
    await a.sql('CREATE TABLE orders (id int)')
    await replayWaitsFor(c, 'RecoveryApplyDelay')
    await a.rest('PATCH', '/config', { synchronous_mode_strict: true })
    await statusMatches(cluster, /b would be promoted, but commits would block.*up to (1 h|60 min)/)
    await a.rest('PATCH', '/config', { synchronous_mode_strict: false })
    await statusMatches(cluster, /b\s+takes\s+over/)
    await assertQuickFailover(a)
  },
)

told('a replica that was down during two promotions within one WAL segment streams again when it returns', async () => {
  const parameters = { ...RECYCLING.parameters, archive_mode: 'on', archive_command: 'true' }
  const dcs = { postgresql: { ...RECYCLING, use_slots: true, parameters } }
  const [a, b, c] = await create(dcs, { ttl: 30, loopWait: 1, retryTimeout: 10 })
  await cluster.bootstrap(STEP_MS)
  await a.sql('CREATE TABLE orders AS SELECT 1 AS id')
  await until('c has the table', STEP_MS, () => c.sql('TABLE orders'))
  await c.stop(STEP_MS)
  // Replica c must lack some WAL of its own timeline. Otherwise it would ask for the next timeline, which the leader can serve, and it would
  // stream without the agent's help.
  await a.sql('CREATE TABLE missed ()')
  await until('b has the table', STEP_MS, () => b.sql('TABLE missed'))
  // The hosts are killed, because a clean shutdown would switch to a new WAL segment.
  for (const [lost, next] of [
    [a, b],
    [b, a],
  ] as const) {
    await lost.killHost()
    await cluster.store.delete(cluster.key('leader'))
    await until(`${next.name} takes writes`, STEP_MS, () => next.sql('INSERT INTO orders VALUES (2)'))
    await lost.start()
    const rows = (await next.sql('TABLE orders')).length
    await until('it has rejoined', STEP_MS, async () => (await lost.sql('TABLE orders')).length === rows)
  }
  await c.start()
  await until('c has all rows', STEP_MS, async () => (await c.sql('TABLE orders')).length === 3)
  assert.match(c.logSince(), /Fetched WAL segment 00000003/)
  await a.sql('INSERT INTO orders VALUES (3)')
  await until('c streams', STEP_MS, async () => (await c.sql('TABLE orders')).length === 4)
})
