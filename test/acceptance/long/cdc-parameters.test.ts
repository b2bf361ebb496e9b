import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { CDC_LIMIT_MS, configure, decodingCluster, slotsReady, statusMatches } from '../../harness/cdc.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { testStore } from '../../support/store.ts'
import { withLogs } from '../../support/story.ts'

let cluster: Cluster

before(async () => {
  cluster = await decodingCluster(testStore(), ['n1', 'n2'], {}, { wal_receiver_status_interval: '1s' })
  await cluster.bootstrap(CDC_LIMIT_MS)
})

after(() => cluster?.destroy())

function told(parameter: string, title: string, tell: (primary: Member) => Promise<void>): void {
  test(`${parameter}: ${title}`, { timeout: 240_000 }, async (t) => {
    const primary = await cluster.healthy(CDC_LIMIT_MS)
    if ((await primary.sql('SELECT FROM pg_settings WHERE name = $1', [parameter])).length === 0)
      return t.skip(`this PostgreSQL has no ${parameter}`)
    await tell(primary).catch((error: unknown) => {
      throw withLogs(error, cluster)
    })
  })
}

const setParameters = (parameters: Readonly<Record<string, string | null>>): Promise<void> =>
  configure(cluster, { postgresql: { parameters } })

async function shows(member: Member, parameter: string, value: string): Promise<void> {
  await until(`${parameter} is '${value}' on ${member.name}`, CDC_LIMIT_MS, async () => {
    const [row] = await member.sql('SELECT current_setting($1) AS value', [parameter])
    assert.equal(row?.['value'], value)
    return true
  })
}

told(
  'synchronized_standby_slots',
  'each primary leaves its own slot out of this setting, so that logical decoding does not wait for it after a switchover',
  async (first) => {
    const second = cluster.members.find((member) => member !== first) as Member
    await setParameters({ synchronized_standby_slots: 'n1,n2', sync_replication_slots: 'on' })
    await shows(first, 'synchronized_standby_slots', second.name)
    await first.sql("SELECT pg_create_logical_replication_slot('own', 'test_decoding', false, false, true)")
    await until('the standby has a copy', CDC_LIMIT_MS, async () => {
      // PostgreSQL keeps a synchronized copy of the slot only once the consumer has advanced.
      await first.sql('SELECT txid_current(), pg_log_standby_snapshot()')
      await first.sql("SELECT pg_replication_slot_advance('own', pg_current_wal_lsn())")
      return (await second.sql('SELECT FROM pg_replication_slots WHERE synced AND NOT temporary')).length === 1
    })
    await slotsReady(cluster, ['own'])
    assert.match((await ctl(cluster, ['switchover', '--force'])).stdout, /Successfully switched over/)
    await cluster.healthy(CDC_LIMIT_MS)
    await shows(second, 'synchronized_standby_slots', first.name)
    await second.sql('CREATE TABLE t (id int); INSERT INTO t VALUES (1)')
    const changes = await second.sql("SELECT data FROM pg_logical_slot_get_changes('own', NULL, NULL)")
    assert.ok(changes.some(({ data }) => data === 'table public.t: INSERT: id[integer]:1'))

    await setParameters({ synchronized_standby_slots: null })
    await shows(second, 'synchronized_standby_slots', '')
    await configure(cluster, { synchronous_mode: true, manage_synchronized_standby_slots: true })
    await shows(second, 'synchronized_standby_slots', first.name)
    await second.sql("SELECT pg_drop_replication_slot('own')")
  },
)

told(
  'output_plugin_libraries',
  'status reports a logical slot whose plugin this setting does not list, and the slot is created once the setting is reset',
  async (primary) => {
    await setParameters({ output_plugin_libraries: 'pgoutput' })
    await shows(primary, 'output_plugin_libraries', 'pgoutput')
    await configure(cluster, { slots: { cdc: { type: 'logical', database: 'postgres', plugin: 'test_decoding' } } })
    await statusMatches(cluster, /slot 'cdc'.*test_decoding.*output plugin/)
    await setParameters({ output_plugin_libraries: null })
    await slotsReady(cluster, ['cdc'])
  },
)

told(
  'idle_replication_slot_timeout',
  'a logical slot that this timeout has invalidated is reported as a slot gap, and the agent does not create it anew',
  async (primary) => {
    await configure(cluster, { slots: { cdc: { type: 'logical', database: 'postgres', plugin: 'test_decoding' } } })
    await slotsReady(cluster, ['cdc'])
    await setParameters({ idle_replication_slot_timeout: '1s' })
    await until('the slot is invalidated', CDC_LIMIT_MS, async () => {
      await primary.sql('CHECKPOINT')
      const idle = "SELECT FROM pg_replication_slots WHERE slot_name = 'cdc' AND invalidation_reason = 'idle_timeout'"
      return (await primary.sql(idle)).length === 1
    })
    await statusMatches(cluster, /Logical slot cdc has a gap.*PostgreSQL invalidated it/)
    await assert.rejects(primary.sql("SELECT pg_logical_slot_get_changes('cdc', NULL, NULL)"), /replication slot "cdc"/)
  },
)
