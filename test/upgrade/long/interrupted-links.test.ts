import assert from 'node:assert/strict'
import { appendFileSync, existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { ends, LIMIT_MS, majorOf, NEWER, nothingIsLost, stories } from '../scene.ts'

const told = stories({ members: ['db1', 'db2', 'db3', 'db4', 'db5'] })

const ROWS = "SELECT count(*)::int AS rows, md5(string_agg(orders::text, '' ORDER BY id)) FROM orders"

async function inodeOfOrders(member: Member): Promise<number> {
  const [row] = await member.sql("SELECT pg_relation_filepath('orders') AS path")
  return statSync(join(member.dataDir, String(row?.['path']))).ino
}

/** Kills the host once each condition has been met in turn. They last only milliseconds, which `until` would miss. */
async function killAfter(member: Member, ...conditions: readonly (() => boolean)[]): Promise<void> {
  const deadline = Date.now() + 2 * LIMIT_MS
  for (const isMet of conditions)
    while (!isMet()) {
      assert.ok(Date.now() < deadline, `${member.name} has not come to that step`)
      await sleep(1)
    }
  await member.killHost()
}

async function hasRowsOf(leader: Member, member: Member): Promise<void> {
  const rows = JSON.stringify(await leader.sql(ROWS))
  await until(`${member.name} streams the new version and has all rows`, LIMIT_MS, async () => {
    if ((await member.report())?.replication_state !== 'streaming') return false
    return (await majorOf(member)) === NEWER.major && JSON.stringify(await member.sql(ROWS)) === rows
  })
}

told('a replica that is killed during or just after the exchange of its directories needs no copy', async (scene) => {
  const { cluster, newer } = scene
  const [leader, during, after] = [cluster.member('db1'), cluster.member('db2'), cluster.member('db3')]
  await leader.sql('CREATE TABLE orders AS SELECT id, md5(id::text) AS note FROM generate_series(1, 20000) id')
  const inodes = await until('both have the table', LIMIT_MS, () =>
    Promise.all([during, after].map(inodeOfOrders)).catch(() => null),
  )
  // The running server does not mind this line. It stands for a setting that the new version no longer has.
  appendFileSync(join(cluster.member('db5').dataDir, 'postgresql.auto.conf'), 'removed_setting = 1\n')
  const hasFolder = (): boolean => existsSync(`${after.dataDir}.upgrade`)
  await Promise.all([
    ends(newer.inPlace('--keep', 'db4'), 0, /db4 keeps the data/),
    killAfter(during, () => existsSync(`${during.dataDir}.upgrade/old`)),
    killAfter(after, hasFolder, () => !hasFolder()),
  ])
  await leader.sql("UPDATE orders SET note = 'new' WHERE id % 100 = 0")
  await Promise.all([during.start(), after.start()])
  for (const member of [during, after]) await hasRowsOf(leader, member)
  assert.deepEqual(await Promise.all([during, after].map(inodeOfOrders)), inodes)
  await nothingIsLost(scene)
})

told('a replica takes a whole copy if the new version does not start on its own files', async ({ cluster, newer }) => {
  await hasRowsOf(cluster.member('db1'), cluster.member('db5'))
  assert.match((await newer.upgrade('status')).stdout, /db5: it takes a whole copy .* did not start/)
})

told('the kept replica takes a whole copy if the WAL since the upgrade is gone', async ({ cluster, newer }) => {
  const [leader, kept] = [cluster.member('db1'), cluster.member('db4')]
  const oldest = "SELECT min(name) AS name FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'"
  const [first] = await leader.sql('SELECT pg_walfile_name(pg_current_wal_lsn()) AS name')
  await until('the leader has removed that WAL', LIMIT_MS, async () => {
    for (const text of ['SELECT pg_switch_wal()', 'CHECKPOINT']) await leader.sql(text)
    return String((await leader.sql(oldest))[0]?.['name']) > String(first?.['name'])
  })
  await ends(newer.upgrade('finish', '--force'), 0, /db4 links its files/)
  await hasRowsOf(leader, kept)
  assert.match((await newer.upgrade('status')).stdout, /db4: it takes a whole copy .* no longer have the WAL/)
})
