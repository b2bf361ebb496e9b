import assert from 'node:assert/strict'
import { CDC_LIMIT_MS, configure, hasFailoverSlots } from '../../harness/cdc.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { until } from '../../harness/wait.ts'
import { assertSucceeded, onTwoSites } from '../../support/swaps.ts'

const told = onTwoSites({ postgresql: { use_pg_rewind: true, parameters: { wal_level: 'logical' } } })

const statusOf = async (cluster: Cluster): Promise<string> =>
  (await ctl(cluster, ['status'])).stdout.replace(/\s+/g, ' ')

told(
  'after a swap of two sites is interrupted and rolled back, a logical slot of the primary cluster still delivers its changes',
  async (sites) => {
    const { east, west } = sites
    await configure(east, { slots: { cdc: { type: 'logical', database: 'postgres', plugin: 'test_decoding' } } })
    for (const { name } of east.members)
      await until(`${name} has the slot`, CDC_LIMIT_MS, async () =>
        /"cdc": ?"ready"/.test((await east.store.get(east.key(`members/${name}`))) ?? ''),
      )
    await (await sites.healthy(CDC_LIMIT_MS)).sql('CREATE TABLE t AS SELECT 7 AS id')
    await ctl(east, sites.swapArguments(west), { killAt: /Demote east/ })
    await until('east has a standby leader', CDC_LIMIT_MS, async () =>
      /Standby Leader/.test((await ctl(east, ['list'])).stdout),
    )
    assertSucceeded(await sites.swap(west, '--rollback'))
    const primary = await sites.healthy(CDC_LIMIT_MS)
    assert.match(
      JSON.stringify(await primary.sql("SELECT data FROM pg_logical_slot_get_changes('cdc', NULL, NULL)")),
      /INSERT: id\[integer\]:7/,
    )
    assert.doesNotMatch(await statusOf(east), /has a gap/)
  },
)

told(
  'a finished swap of two sites drops the logical slots of the demoted cluster, and status reports the slot gap until it is acknowledged',
  async (sites) => {
    const { east, west } = sites
    const primary = await sites.healthy(CDC_LIMIT_MS)
    if (await hasFailoverSlots(primary))
      await primary.sql("SELECT pg_create_logical_replication_slot('own', 'test_decoding', false, false, true)")
    assertSucceeded(await sites.swap(west))
    for (const member of east.members)
      await until(`${member.name} retains no WAL for a logical slot`, CDC_LIMIT_MS, async () => {
        return (await member.sql("SELECT FROM pg_replication_slots WHERE slot_type = 'logical'")).length === 0
      })
    const gap = /slot cdc has a gap.*became a standby cluster.*matriarchctl (edit-config) (-s) (\S+)/
    const [, ...command] = await until('status names the gap', CDC_LIMIT_MS, async () => gap.exec(await statusOf(east)))
    assertSucceeded(await ctl(east, [...command, '--force']))
    await until('the gap is closed', CDC_LIMIT_MS, async () => !gap.test(await statusOf(east)))
  },
)
