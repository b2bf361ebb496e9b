import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { statusMatches } from '../harness/cdc.ts'
import { Cluster } from '../harness/cluster.ts'
import type { Member } from '../harness/member.ts'
import { oldData, RECYCLING, recycleWal, tells } from '../harness/missing-wal.ts'
import { until } from '../harness/wait.ts'
import { story } from '../support/story.ts'

const LIMIT_MS = 90_000
let cluster: Cluster

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'rebuild',
    purpose: 'rebuild',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
    dcs: { postgresql: RECYCLING },
  })
  await cluster.bootstrap(LIMIT_MS)
})
after(() => cluster?.destroy())

/** Stops a replica whose last restartpoint lies several WAL segments before its minimum recovery point, and removes a segment in between. */
async function loseSegment(primary: Member, replica: Member): Promise<string> {
  await primary.sql('CREATE TABLE spread (n int)')
  const names: string[] = []
  for (let n = 0; n < 3; n++) {
    await primary.sql('INSERT INTO spread VALUES (1)')
    names.push(String((await primary.sql('SELECT pg_walfile_name(pg_switch_wal()) AS name'))[0]?.['name']))
  }
  await primary.sql('INSERT INTO spread VALUES (1)')
  await until('the replica has the rows', LIMIT_MS, async () => (await replica.sql('TABLE spread')).length === 4)
  await replica.sql('CHECKPOINT')
  await replica.stop(LIMIT_MS)
  const [, name = ''] = names
  rmSync(join(replica.dataDir, 'pg_wal', name))
  return name
}

story(
  'replicas that need WAL which the primary has recycled report that, and once rebuild_replicas is on they are reinitialized one at a time',
  () => cluster,
  async () => {
    const primary = await cluster.healthy(LIMIT_MS)
    const replicas = cluster.members.filter((one) => one !== primary)
    const [behind, starting] = replicas as [Member, Member]
    const lost = await loseSegment(primary, starting)
    await behind.killHost()
    await recycleWal(primary)
    for (const replica of replicas) await replica.start()

    await tells(behind, /has already been removed\)\. Not rebuilt: rebuild_replicas is off.*matriarchctl reinit$/)
    await tells(starting, new RegExp(`segment ${lost} has already been removed.*matriarchctl reinit$`))
    assert.equal((await starting.report())?.state, 'starting')
    await statusMatches(cluster, new RegExp(`${lost} has already been removed`))
    for (const replica of replicas) assert.doesNotMatch(replica.logSince(), /Rebuilding this replica/)

    assert.equal((await primary.rest('PATCH', '/config', { rebuild_replicas: true }))?.status, 200)
    await cluster.healthy(2 * LIMIT_MS)
    const rows = (await primary.sql('TABLE filler')).length
    for (const replica of replicas) {
      await until('the copy has all rows', LIMIT_MS, async () => (await replica.sql('TABLE filler')).length === rows)
      await until('the old data are removed', LIMIT_MS, () => oldData(replica).length === 0)
      assert.match(replica.logSince(), /The old data are in \S+\.replaced-\S+ until the reinitialized member streams/)
    }
    const loggedAt = (member: Member, text: string): string =>
      member
        .logSince()
        .split('\n')
        .find((line) => line.includes(text))
        ?.slice(0, 23) ?? assert.fail(text)
    const [first, second] = replicas.toSorted((a, b) =>
      loggedAt(a, 'Rebuilding this').localeCompare(loggedAt(b, 'Rebuilding this')),
    ) as [Member, Member]
    const firstCopied =
      first
        .logSince()
        .split('\n')
        .findLast((line) => line.includes('bootstrapped from')) ?? assert.fail('no copy')
    assert.ok(firstCopied.slice(0, 23) < loggedAt(second, 'Rebuilding this'), 'one member at a time')
    await statusMatches(cluster, /lacks WAL/, false)
  },
  400_000,
)
