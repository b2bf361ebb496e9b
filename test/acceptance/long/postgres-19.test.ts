// What PostgreSQL 19 does differently from the versions before it.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe } from 'node:test'
import { configure } from '../../harness/cdc.ts'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { ConfigDocument, Member } from '../../harness/member.ts'
import { ReplicationLinks } from '../../harness/replication-links.ts'
import { synchronousAre } from '../../harness/sited-cluster.ts'
import { until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { assertNoBug } from '../../support/looks.ts'
import { postgresBinDir } from '../../support/postgres.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 60_000
const TIMED_OUT = /replication shutdown timeout/

const version = execFileSync(join(await postgresBinDir(), 'postgres'), ['--version'], { encoding: 'utf8' })
const skip = Number(/\) (\d+)/.exec(version)?.[1]) < 19 && 'this PostgreSQL has no features of version 19'

const links = new ReplicationLinks()
let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)
const file = (name: string): string => join(cluster.folder, name)
const said = async (...args: readonly string[]): Promise<string> =>
  (await ctl(cluster, args)).stdout.replace(/\s+/g, ' ')

async function setTimeoutTo(value: string): Promise<void> {
  await configure(cluster, { postgresql: { parameters: { wal_sender_shutdown_timeout: value } } })
  for (const member of cluster.members)
    await until(`${member.name} has the timeout`, LIMIT_MS, async () => {
      const [row] = await member.sql('SHOW wal_sender_shutdown_timeout')
      return row?.['wal_sender_shutdown_timeout'] === value
    })
}

interface Pair {
  readonly old: Member
  readonly next: Member
  /** Stops the flow of WAL to the replica, without closing its connection. */
  readonly stall: () => void
  /** Waits until the primary has acknowledged a row that was sent after this call. */
  readonly written: () => Promise<unknown>
}

async function losesNothing(play: (pair: Pair) => Promise<void>): Promise<void> {
  await cluster.revive()
  const old = await cluster.healthy(LIMIT_MS)
  const next = cluster.members.find((member) => member !== old) as Member
  await until('the replica has proven its position', LIMIT_MS, async () =>
    /"wal_end": \d/.test((await next.rest('GET', '/patroni'))?.text ?? ''),
  )
  const from = old.logSize()
  const writer = await Writer.start(cluster, { everyMs: 50 })
  const written = (): Promise<unknown> => {
    const since = performance.now()
    return until('a row is acknowledged', LIMIT_MS, () => writer.firstWrite(old.name, since))
  }
  try {
    await written()
    await play({ old, next, stall: () => links.faults.set(next.name, 'stalled'), written })
  } finally {
    links.faults.clear()
    for (const name of ['hold', 'held']) rmSync(file(name), { force: true })
    await writer.stop()
  }
  assert.match(old.logSince(from), TIMED_OUT)
  assert.deepEqual((await writer.account()).lost, [])
  await cluster.revive()
  await cluster.healthy(LIMIT_MS)
}

/** @param meanwhile runs after the candidate has caught up, and before the primary gets its shutdown signal */
async function switchOver(meanwhile: () => Promise<unknown>): Promise<string> {
  writeFileSync(file('hold'), '')
  const asked = said('switchover', '--force')
  await until('the stop begins', LIMIT_MS, () => existsSync(file('held')))
  await meanwhile()
  rmSync(file('hold'))
  return asked
}

describe('PostgreSQL 19', { skip }, () => {
  before(async () => {
    cluster = await Cluster.create({
      checkout: process.cwd(),
      scope: 'nineteen',
      purpose: 'nineteen',
      members: ['n1', 'n2'],
      // The agent ends a silent WAL sender only after retry_timeout, so PostgreSQL's own timeout comes first.
      timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
      parameters: {
        wal_retrieve_retry_interval: '200ms',
        hot_standby_feedback: 'on',
        wal_receiver_status_interval: '1s',
      },
    })
    await links.install(cluster)
    // While the file "hold" exists, this hook delays a stop of PostgreSQL just before the shutdown signal.
    const hook = `sh -c 'while [ -e ${file('hold')} ]; do touch ${file('held')}; sleep 0.05; done'`
    for (const { config } of cluster.members) (config['postgresql'] as ConfigDocument)['before_stop'] = hook
    await cluster.bootstrap(2 * LIMIT_MS)
  })

  after(() => cluster?.destroy())

  told(
    'a new cluster gets max_locks_per_transaction 128 in its dynamic configuration, so that a session can take as many locks as on earlier versions',
    async () => {
      await cluster.healthy(LIMIT_MS)
      for (const member of cluster.members) {
        await member.sql('SELECT count(pg_advisory_xact_lock(id)) FROM generate_series(1, 14000) id')
        assert.deepEqual(await member.sql('SELECT name FROM pg_settings WHERE pending_restart'), [])
      }
      assert.match(await said('show-config'), /max_locks_per_transaction: 128/)
    },
  )

  told(
    'after a switchover, the agent of the former primary does not drop the slot pg_conflict_detection that PostgreSQL created for a subscription, and that member does not hold back VACUUM on the new primary',
    async () => {
      const old = await cluster.healthy(LIMIT_MS)
      const conflictSlot = "SELECT FROM pg_replication_slots WHERE slot_name = 'pg_conflict_detection'"
      await old.sql(`CREATE SUBSCRIPTION elsewhere CONNECTION 'host=${cluster.folder}/nowhere' PUBLICATION none
      WITH (connect = false, slot_name = NONE, retain_dead_tuples = true)`)
      await until('the slot exists', LIMIT_MS, async () => (await old.sql(conflictSlot)).length === 1)
      assert.doesNotMatch(await said('doctor'), /pg_conflict_detection/)
      await said('switchover', '--force')
      const next = await cluster.healthy(LIMIT_MS)
      assert.notEqual(next, old)
      await next.sql('DROP SUBSCRIPTION elsewhere')
      // Once the agent has dropped this slot, it has also decided whether to drop `pg_conflict_detection`.
      await old.sql("SELECT pg_create_physical_replication_slot('unwanted')")
      await until('the slots were planned', LIMIT_MS, () =>
        old.logSince().includes("Dropped replication slot 'unwanted'"),
      )
      assert.doesNotMatch(old.logSince(), /(Dropping slot|Slot) 'pg_conflict_detection'/)
      const [row] = await next.sql('SELECT txid_current()::text AS xid')
      const hasMovedOn = `SELECT FROM pg_replication_slots WHERE slot_name = '${old.name}' AND xmin::text::bigint > $1`
      await until(
        'its feedback moves on',
        LIMIT_MS,
        async () => (await next.sql(hasMovedOn, [row?.['xid']])).length === 1,
      )
    },
  )

  told(
    'when wal_sender_shutdown_timeout ends the shutdown before the candidate has all WAL, the switchover fails, and the old primary takes writes again',
    async () => {
      await setTimeoutTo('200ms')
      await losesNothing(async ({ old, stall, written }) => {
        const answer = await switchOver(async () => {
          stall()
          await written()
        })
        assert.match(answer, /Switchover failed.*no candidate received the shutdown checkpoint/)
        assert.equal(await cluster.writable(LIMIT_MS), old)
      })
    },
  )

  told(
    'when wal_sender_shutdown_timeout lets the primary stop before its asynchronous replica has all WAL, the replica does not take over',
    () =>
      losesNothing(async ({ old, next, stall, written }) => {
        const from = next.logSize()
        stall()
        await written()
        await old.stop(LIMIT_MS)
        await until(
          'the race is decided',
          LIMIT_MS,
          async () => /before its clean shutdown/.test(next.logSince(from)) || cluster.leader(),
        )
        assert.equal(await cluster.leader(), null)
        await until('status gives the reason', LIMIT_MS, async () =>
          /no eligible replica has all of its WAL/.test(await said('status')),
        )
        await old.start()
        assert.equal(await cluster.writable(LIMIT_MS), old)
      }),
  )

  told(
    'when wal_sender_shutdown_timeout lets the primary stop before its synchronous standby has all WAL, the standby takes over with every acknowledged commit',
    async () => {
      await configure(cluster, { synchronous_mode: true, synchronous_mode_strict: true })
      await losesNothing(async ({ old, next, stall }) => {
        await synchronousAre(cluster, [next.name])
        stall()
        await until(
          'a commit waits',
          LIMIT_MS,
          async () => (await old.sql("SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'")).length > 0,
        )
        await old.stop(LIMIT_MS)
        await until('it takes over', LIMIT_MS, async () => (await cluster.leader()) === next)
        await old.start()
        assert.equal(await cluster.healthy(LIMIT_MS), next)
      })
      await configure(cluster, { synchronous_mode: false })
    },
  )

  told(
    'with wal_sender_shutdown_timeout 0, a switchover fails because even a healthy replica misses the shutdown checkpoint, and doctor warns of the setting',
    async () => {
      await setTimeoutTo('0')
      await losesNothing(async ({ old }) => {
        assert.match(
          await said('switchover', '--force'),
          /Switchover failed.*no candidate received the shutdown checkpoint/,
        )
        assert.equal(await cluster.writable(LIMIT_MS), old)
      })
      assert.match(await said('doctor'), /wal_sender_shutdown_timeout is 0/)
      assertNoBug(cluster)
    },
  )
})
