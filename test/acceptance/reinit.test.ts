import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { after, before } from 'node:test'
import { statusMatches } from '../harness/cdc.ts'
import { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import type { Member } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import { story } from '../support/story.ts'

const LIMIT_MS = 90_000
let cluster: Cluster

before(async () => {
  const timing = { ttl: 30, loopWait: 1, retryTimeout: 10 }
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'reinit',
    purpose: 'reinit',
    members: ['n1', 'n2'],
    timing,
  })
  await cluster.bootstrap(LIMIT_MS)
})
after(() => cluster?.destroy())

story(
  'when damaged pages on the primary make the base backup fail, reinit of a replica keeps the intact data until a new copy streams, in a renamed data directory',
  () => cluster,
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const replica = cluster.members.find((one) => one !== leader) as Member
    await leader.sql('CREATE TABLE orders (text text) WITH (autovacuum_enabled = off)')
    await leader.sql("INSERT INTO orders SELECT 'only intact copy' FROM generate_series(1, 300)")
    await leader.sql('CHECKPOINT')
    await until('the replica has the rows', LIMIT_MS, async () => (await replica.sql('TABLE orders')).length === 300)
    const path = String((await leader.sql("SELECT pg_relation_filepath('orders') AS path"))[0]?.['path'])
    await until('it is on its disk', LIMIT_MS, async () => {
      await replica.sql('CHECKPOINT')
      return readFileSync(join(replica.dataDir, path)).includes('only intact copy')
    })
    // Two pages are damaged, because the base backup of PostgreSQL 18 does not count the checksum failure of a file with only one damaged page.
    const damaged = readFileSync(join(leader.dataDir, path)).fill(1, 8000, 8192).fill(1, 16_000)
    writeFileSync(join(leader.dataDir, path), damaged)

    assert.equal((await ctl(cluster, ['reinit', 'reinit', replica.name, '--force'])).code, 0)
    await statusMatches(cluster, /no copy of the cluster's data could be made/)
    const folder = dirname(replica.dataDir)
    const aside = () => readdirSync(folder).filter((name) => name.startsWith(`${basename(replica.dataDir)}.replaced-`))
    assert.equal(aside().length, 1)
    assert.ok(readFileSync(join(folder, aside()[0] ?? '', path)).includes('only intact copy'))

    const [server] = await leader.sql("SELECT current_setting('server_version_num')::int >= 150000 AS counts")
    if (server?.['counts']) {
      await statusMatches(cluster, /has read pages with a wrong checksum/)
      const { stderr } = await ctl(cluster, ['reinit', 'reinit', replica.name, '--force'])
      assert.match(stderr, /has checksum failures: n\d may have the only intact copy/)
    }

    await replica.killHost()
    await leader.sql('DROP TABLE orders')
    await replica.start()
    await cluster.healthy(LIMIT_MS)
    await until('the old data are removed', LIMIT_MS, () => aside().length === 0)
  },
  300_000,
)
