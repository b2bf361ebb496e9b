import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { CDC_LIMIT_MS, configure, decodingCluster, hasFailoverSlots, statusMatches } from '../../harness/cdc.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { signalAll } from '../../harness/processes.ts'
import { until } from '../../harness/wait.ts'
import { testStore } from '../../support/store.ts'
import { withLogs } from '../../support/story.ts'

const SLOT = { type: 'logical', database: 'postgres', plugin: 'test_decoding' }
const CREATE = "SELECT pg_create_logical_replication_slot($1, 'test_decoding')"
const CREATE_FOR_FAILOVER = "SELECT pg_create_logical_replication_slot($1, 'test_decoding', false, false, true)"

let cluster: Cluster

before(async () => {
  cluster = await decodingCluster(testStore(), ['n1', 'n2'])
  await cluster.bootstrap(CDC_LIMIT_MS)
})

after(() => cluster?.destroy())

function told(title: string, needs: 'any version' | '17', tell: (old: Member, next: Member) => Promise<void>): void {
  test(title, { timeout: 240_000 }, async (t) => {
    const old = await cluster.healthy(CDC_LIMIT_MS)
    if (needs === '17' && !(await hasFailoverSlots(old))) return t.skip('failover slots need PostgreSQL 17')
    await tell(old, cluster.members.find((member) => member !== old) as Member).catch((error: unknown) => {
      throw withLogs(error, cluster)
    })
  })
}

async function stored(key: string) {
  return JSON.parse((await cluster.store.get(cluster.key(key))) ?? '{}')
}

async function failOver(old: Member): Promise<void> {
  await old.killHost()
  await cluster.store.delete(cluster.key('leader'))
}

/** Runs the `edit-config` command that this output of `status` suggests for acknowledging a slot gap. */
async function acknowledge(status: string): Promise<void> {
  const [, ...command] = /matriarchctl (edit-config) (-s) (\S+)/.exec(status) ?? []
  assert.equal((await ctl(cluster, [...command, '--force'])).code, 0)
  await statusMatches(cluster, /gap at/, false)
}

async function slotsOf(member: Member): Promise<readonly unknown[]> {
  const rows = await member.sql("SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical'")
  return rows.map((row) => row['slot_name'])
}

told(
  'a permanent slot that is lost in a failover before the DCS has recorded its position is reported as a slot gap, unlike a slot whose database or plugin is missing',
  'any version',
  async (old, next) => {
    old.signalAgent('SIGSTOP')
    const slots = {
      late: SLOT,
      bad_database: { ...SLOT, database: 'nowhere' },
      bad_plugin: { ...SLOT, plugin: 'none' },
    }
    assert.equal((await next.rest('PATCH', '/config', { slots }))?.status, 200)
    await old.sql(CREATE, ['late'])
    await failOver(old)
    await cluster.writable(CDC_LIMIT_MS)
    const status = await statusMatches(cluster, /Logical slot late has a gap at [\dA-F/]+: a primary was promoted/)
    assert.match((await next.rest('GET', '/metrics'))?.text ?? '', /matriarch_problem\{.*code="slot_gap"\} 1/)
    assert.deepEqual(await slotsOf(next), [])
    await acknowledge(status)
    await until('the slot is created', CDC_LIMIT_MS, async () => (await slotsOf(next)).includes('late'))
    await configure(cluster, { slots: null })
    await old.start()
  },
)

told(
  'a former primary that has not diverged reports a failover slot that the new primary lacks, and a switchover back to it closes the slot gap',
  '17',
  async (old, next) => {
    old.signalAgent('SIGSTOP')
    await old.sql(CREATE_FOR_FAILOVER, ['kept'])
    await old.sql('CREATE TABLE t (id int); INSERT INTO t VALUES (1)')
    // A clean shutdown hands all WAL to the standby.
    signalAll([old.postmasterPid() as number], 'SIGINT')
    await until('the primary has stopped', CDC_LIMIT_MS, () => old.postmasterPid() === null)
    await failOver(old)
    await cluster.writable(CDC_LIMIT_MS)
    await next.sql('INSERT INTO t VALUES (2)')
    await old.start()
    await cluster.healthy(CDC_LIMIT_MS)
    await statusMatches(cluster, /Logical slot kept has a gap.*has a copy of logical slot kept from before the gap/)
    assert.match((await ctl(cluster, ['switchover', '--force'])).stdout, /Successfully switched over/)
    await cluster.healthy(CDC_LIMIT_MS)
    await statusMatches(cluster, /gap at/, false)
    const changes = await old.sql(
      "SELECT data FROM pg_logical_slot_get_changes('kept', NULL, NULL) WHERE data ~ 'INSERT'",
    )
    assert.deepEqual(
      changes.map(({ data }) => data),
      [1, 2].map((id) => `table public.t: INSERT: id[integer]:${id}`),
    )
    await old.sql("SELECT pg_drop_replication_slot('kept')")
    await until('its record is gone', CDC_LIMIT_MS, async () => (await stored('status')).logical_slots === undefined)
  },
)

told(
  'a failover slot that is lost before the DCS has recorded it is reported as a slot gap, even after the former primary is rewound and a new slot has the same name',
  '17',
  async (old, next) => {
    // The DCS records the slot `dropped`. Its loss is acknowledged while the old primary is down, and must not be reported again on its return.
    await old.sql(CREATE_FOR_FAILOVER, ['dropped'])
    for (const cycles of [1, 2, 3]) {
      const [{ lsn } = {}] = await old.sql("SELECT pg_logical_emit_message(true, 'a', 'b') - '0/0' AS lsn")
      await until(`cycle ${cycles} has run`, CDC_LIMIT_MS, async () => (await stored('status')).optime >= Number(lsn))
    }
    await next.killHost()
    old.signalAgent('SIGSTOP')
    await old.sql(CREATE_FOR_FAILOVER, ['late_failover'])
    await old.sql('CREATE TABLE diverged ()')
    await failOver(old)
    await next.start()
    await cluster.writable(CDC_LIMIT_MS)
    await acknowledge(await statusMatches(cluster, /Logical slot dropped has a gap/))
    await configure(cluster, { acknowledged_slot_gaps: null })
    await next.sql(CREATE_FOR_FAILOVER, ['late_failover'])

    await old.start()
    await cluster.healthy(CDC_LIMIT_MS)
    assert.deepEqual(await slotsOf(old), [])
    const gap = /Logical slot late_failover has a gap at [\dA-F/]+: a primary was promoted without it/
    await statusMatches(cluster, gap)
    const isSettled = async () => (await stored(`members/${old.name}`)).unrecorded_slots === undefined
    await until('the former primary ends its report', CDC_LIMIT_MS, isSettled)
    await old.stop(CDC_LIMIT_MS)
    assert.match((await next.rest('GET', '/metrics'))?.text ?? '', /matriarch_problem\{.*code="slot_gap"\} 1/)
    await acknowledge(await statusMatches(cluster, gap))
  },
)
