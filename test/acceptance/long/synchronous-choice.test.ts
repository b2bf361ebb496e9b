import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { configure, CDC_LIMIT_MS as LIMIT_MS, slotsReady } from '../../harness/cdc.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { sitedCluster, synchronousAre } from '../../harness/sited-cluster.ts'
import { until } from '../../harness/wait.ts'
import { assertNoBug } from '../../support/looks.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 240_000)

before(async () => {
  const slots = { cdc: { type: 'logical', database: 'postgres', plugin: 'test_decoding' } }
  cluster = await sitedCluster(testStore(), { east1: {}, east2: {}, west1: {} }, { synchronous_mode: true, slots })
  await slotsReady(cluster, ['cdc'])
})

after(() => cluster?.destroy())

told(
  'each value of synchronous_cross_site selects the synchronous standbys from the expected site, in synchronous and in quorum mode',
  async () => {
    for (const [mode, crossSite, standbys] of [
      [true, 'local_only', ['east2']],
      [true, 'prefer_remote', ['west1']],
      [true, 'prefer_local', ['east2']],
      [true, 'balanced', ['west1']],
      ['quorum', 'any', ['east2', 'west1']],
      ['quorum', 'prefer_local', ['east2']],
      ['quorum', 'remote_only', ['west1']],
      [true, 'local_only', ['east2']],
    ] as const) {
      await configure(cluster, { synchronous_mode: mode, synchronous_cross_site: crossSite })
      await synchronousAre(cluster, standbys)
    }
  },
)

told('in synchronous mode, switchover --site is refused if the named site has no synchronous standby', async () => {
  const { stdout, stderr } = await ctl(cluster, ['switchover', '--site', 'west', '--force'])
  assert.match(stdout + stderr, /switchover is not possible: can not find sync_standby/)
  assert.equal((await cluster.healthy(LIMIT_MS)).name, 'east1')
})

told(
  'while the remote site is down, prefer_remote makes a local standby synchronous, and remote_only in strict mode makes commits wait',
  async () => {
    const [primary, west] = [cluster.member('east1'), cluster.member('west1')]
    await configure(cluster, { synchronous_cross_site: 'prefer_remote', synchronous_mode_strict: true })
    await synchronousAre(cluster, ['west1'])
    await west.stop(LIMIT_MS)
    await synchronousAre(cluster, ['east2'])
    await configure(cluster, { synchronous_cross_site: 'remote_only' })
    const count = async (from: string) => (await primary.sql(`SELECT FROM ${from}`)).length
    const isAsync = async () => (await count("pg_stat_replication WHERE sync_state <> 'async'")) === 0
    await until('east2 is asynchronous', LIMIT_MS, isAsync)
    // The client may time out before west1 is back. The commit then keeps waiting in the server.
    const commit = primary.sql('CREATE TABLE needs_west ()').catch(() => null)
    await until(
      'the commit waits',
      LIMIT_MS,
      async () => (await count("pg_stat_activity WHERE wait_event = 'SyncRep'")) > 0,
    )
    await west.start()
    await synchronousAre(cluster, ['west1'])
    await commit
    await until('west1 has the table', LIMIT_MS, () => west.sql('TABLE needs_west'))
  },
)

told(
  "when the synchronous standby loses its copy of a logical slot, a standby that has a copy replaces it, and delivers the slot's changes after a failover",
  async () => {
    const [primary, east, west] = [await slotsReady(cluster, ['cdc']), cluster.member('east2'), cluster.member('west1')]
    await configure(cluster, { synchronous_cross_site: 'any', synchronous_mode_strict: false })
    await synchronousAre(cluster, ['west1'])
    // Without this privilege the agent cannot copy the slot to west1 again after the test has dropped it there.
    await primary.sql('REVOKE EXECUTE ON FUNCTION pg_read_binary_file(text) FROM rewind_user')
    await until('the copy is dropped', LIMIT_MS, () => west.sql("SELECT pg_drop_replication_slot('cdc')"))
    await synchronousAre(cluster, ['east2'])
    await primary.sql('CREATE TABLE t (id int); INSERT INTO t VALUES (7)')
    await primary.killHost()
    await cluster.store.delete(cluster.key('leader'))
    assert.equal((await cluster.writable(LIMIT_MS)).name, 'east2')
    const changes = await until('the slot is read', LIMIT_MS, () =>
      east.sql("SELECT data FROM pg_logical_slot_peek_changes('cdc', NULL, NULL)"),
    )
    assert.ok(changes.some(({ data }) => data === 'table public.t: INSERT: id[integer]:7'))
    assertNoBug(cluster)
  },
)
