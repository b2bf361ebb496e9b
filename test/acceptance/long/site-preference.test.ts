import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { CDC_LIMIT_MS as LIMIT_MS } from '../../harness/cdc.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { sitedCluster, siteOf } from '../../harness/sited-cluster.ts'
import { until } from '../../harness/wait.ts'
import { assertNoBug } from '../../support/looks.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 240_000)

before(async () => {
  // west1 has tags that would make it the source of every copy and the winner of every failover, if the agents ignored sites.
  cluster = await sitedCluster(testStore(), { east1: {}, east2: {}, west1: { clonefrom: true, failover_priority: 9 } })
})

after(() => cluster?.destroy())

const inEast = (otherThan: Member): Member =>
  cluster.members.find((member) => member !== otherThan && siteOf(member.name) === 'east') as Member

told(
  '--site with an unknown site is refused with a list of the known sites, and list --site shows only the members of that site',
  async () => {
    for (const command of [['list'], ['switchover', '--force'], ['failover', '--force']]) {
      const { code, stderr } = await ctl(cluster, [...command, '--site', 'north'])
      assert.match(`${code} ${stderr}`, /^1 .*Site north does not exist in cluster \w+: its sites are east, west/)
    }
    assert.equal(await cluster.store.get(cluster.key('failover')), null)
    const listed = JSON.parse((await ctl(cluster, ['list', '--site', 'east', '--format', 'json'])).stdout)
    assert.deepEqual(
      listed.map((row: { Member: string }) => row.Member),
      ['east1', 'east2'],
    )
  },
)

told(
  'a new replica is copied from a member of its own site: one with the tag clonefrom, or else the leader if it is in that site',
  async () => {
    const west2 = await cluster.addMember('west2')
    west2.config['site'] = 'west'
    await west2.start()
    await cluster.healthy(LIMIT_MS)
    assert.match(west2.logSince(), /bootstrap\w* from replica 'west1'/)
    await west2.stop(LIMIT_MS)

    const east2 = cluster.member('east2')
    const since = east2.logSize()
    assert.equal((await ctl(cluster, ['reinit', cluster.scope, 'east2', '--force', '--wait'])).code, 0)
    await cluster.healthy(LIMIT_MS)
    assert.match(east2.logSince(since), /bootstrap\w* from leader 'east1'/)
  },
)

told(
  "with equal WAL a failover stays in the leader's site, even if a remote member has a higher failover_priority",
  async () => {
    const old = await cluster.healthy(LIMIT_MS)
    // A clean stop leaves every standby at the same position.
    await old.stop(LIMIT_MS)
    assert.equal((await cluster.writable(LIMIT_MS, { otherThan: old })).name, inEast(old).name)
    await old.start()
  },
)

told(
  'switchover --site moves the leader to a member of the named site, and the DCS records that site as current_site',
  async () => {
    for (const site of ['west', 'east']) {
      await cluster.healthy(LIMIT_MS)
      assert.match((await ctl(cluster, ['switchover', '--site', site, '--force'])).stdout, /Successfully switched over/)
      assert.equal(siteOf((await cluster.healthy(LIMIT_MS)).name), site)
      const isCurrent = async () => JSON.parse((await cluster.store.get(cluster.key('status'))) ?? '{}').current_site
      await until(`current_site is ${site}`, LIMIT_MS, async () => (await isCurrent()) === site)
    }
  },
)

told('a remote replica with more WAL wins the failover, and its commits survive', async () => {
  const old = await cluster.healthy(LIMIT_MS)
  const [local, remote] = [inEast(old), cluster.member('west1')]
  await local.stop(LIMIT_MS)
  await old.sql('CREATE TABLE only_remote ()')
  await until('west1 has the table', LIMIT_MS, () => remote.sql('TABLE only_remote'))
  await old.killHost()
  await local.start()
  await until(`${local.name} runs`, LIMIT_MS, async () => (await local.report())?.state === 'running')
  await cluster.store.delete(cluster.key('leader'))
  assert.equal((await cluster.healthy(LIMIT_MS)).name, 'west1')
  await until(`${local.name} has the table`, LIMIT_MS, () => local.sql('TABLE only_remote'))
  assertNoBug(cluster)
})
