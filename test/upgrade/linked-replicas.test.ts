import assert from 'node:assert/strict'
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { ctl } from '../harness/ctl.ts'
import type { Member } from '../harness/member.ts'
import type { UpgradeScene } from '../harness/upgrade/scene.ts'
import { until } from '../harness/wait.ts'
import { ends, LIMIT_MS, majorOf, NEWER, nothingIsLost, stories } from './scene.ts'

const told = stories({ members: ['db1', 'db2', 'db3', 'db4'], dcs: { synchronous_mode: 'quorum' } })

const ROWS = "SELECT count(*)::int AS rows, md5(string_agg(orders::text, '' ORDER BY id)) FROM orders"
const inodes = new Map<Member, number>()

async function inodeOfOrders(member: Member): Promise<number> {
  const [row] = await member.sql("SELECT pg_relation_filepath('orders') AS path")
  return statSync(join(member.dataDir, String(row?.['path']))).ino
}

async function streams({ newer }: UpgradeScene, member: Member, way: RegExp): Promise<void> {
  await until(`${member.name} streams the new version`, LIMIT_MS, async () => {
    const isStreaming = (await member.report())?.replication_state === 'streaming'
    return isStreaming && (await majorOf(member)) === NEWER.major
  })
  await until(`upgrade status says ${way}`, LIMIT_MS, async () => way.test((await newer.upgrade('status')).stdout))
}

told('a replica links its own files, and one whose replay is behind takes a whole copy', async (scene) => {
  const { cluster, newer } = scene
  const [leader, linked, behind] = [cluster.member('db1'), cluster.member('db2'), cluster.member('db3')]
  await leader.sql('CREATE TABLE orders AS SELECT id, md5(id::text) AS note FROM generate_series(1, 20000) id')
  await leader.sql('ALTER TABLE orders ADD PRIMARY KEY (id)')
  for (const member of cluster.members)
    inodes.set(member, await until('it has the table', LIMIT_MS, () => inodeOfOrders(member).catch(() => null)))
  await behind.sql('SELECT pg_wal_replay_pause()')
  await ends(newer.inPlace('--keep', 'db4'), 0, /db4 keeps the data/)
  await streams(scene, linked, /db2: it has linked its own files/)
  assert.equal(await inodeOfOrders(linked), inodes.get(linked))
  await streams(scene, behind, /db3: it takes a whole copy .* replay has not ended at/)
  assert.match((await ctl(cluster, ['status'])).stdout, /it takes a whole copy/)
  await nothingIsLost(scene)
})

told('a linked replica takes over with all rows, and at finish the kept replica links from it', async (scene) => {
  const { cluster, newer } = scene
  const [leader, linked, kept] = [cluster.member('db1'), cluster.member('db2'), cluster.member('db4')]
  await leader.sql("UPDATE orders SET note = 'new' WHERE id % 100 = 0")
  const rows = await leader.sql(ROWS)
  await until('db2 has taken over', LIMIT_MS, async () => {
    await ctl(cluster, ['switchover', '--candidate', 'db2', '--force'])
    return (await linked.rest('GET', '/primary'))?.status === 200
  })
  await nothingIsLost(scene)
  assert.deepEqual(await linked.sql(ROWS), rows)
  await ends(newer.upgrade('finish', '--force'), 0, /db4 links its files/)
  await streams(scene, kept, /db4: it has linked its own files/)
  assert.equal(await inodeOfOrders(kept), inodes.get(kept))
  await linked.sql('CREATE EXTENSION amcheck')
  const check = "SELECT bt_index_check('orders_pkey', true)"
  await until('db4 has caught up', LIMIT_MS, () => kept.sql(check).catch(() => null))
  await linked.sql(check)
  assert.deepEqual(await kept.sql(ROWS), rows)
  await until('no member keeps the list and the pack', LIMIT_MS, () =>
    cluster.members.every(({ dataDir }) => !existsSync(join(dataDir, 'pgsql_tmp.upgrade'))),
  )
})
