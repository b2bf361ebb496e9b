// Two mistakes of a DBA: what status says about each, and that it stops saying so after the repair.
import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { until } from '../../harness/wait.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 90_000
let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 4 * LIMIT_MS)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'pair',
    members: ['n1', 'n2'],
    timing: { ttl: 20, loopWait: 2, retryTimeout: 5 },
    purpose: 'misconfigured',
    dcs: { synchronous_mode: true },
  })
  await cluster.bootstrap(LIMIT_MS)
})

after(() => cluster?.destroy())

async function statusSays(exitCode: number, said: RegExp): Promise<void> {
  await until(`status says ${said}`, LIMIT_MS, async () => {
    const { code, stdout } = await ctl(cluster, ['status'])
    return code === exitCode && said.test(stdout.replaceAll(/\s+/g, ' '))
  })
}

told('a cluster that is told to follow itself is not writable until it is promoted again', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  const host = cluster.members.map(({ server }) => server.host).join()
  const port = cluster.members.map(({ pgPort }) => pgPort).join()
  const settings = ['-s', `standby_cluster.host=${host}`, '-s', `standby_cluster.port="${port}"`]
  assert.match((await ctl(cluster, ['edit-config', '--force', ...settings])).stderr, /would follow itself/)
  assert.equal((await leader.rest('PATCH', '/config', { standby_cluster: { host, port } }))?.status, 200)
  await statusSays(2, /NOT WRITABLE.* follows itself.*matriarchctl promote-cluster pair/)
  assert.equal((await ctl(cluster, ['promote-cluster', 'pair', '--force'])).code, 0)
  await cluster.healthy(LIMIT_MS)
})

told('after both members are renamed, status advises the failover that restores writes', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  const members = cluster.members.toSorted((a, b) => Number(a === leader) - Number(b === leader))
  for (const member of members) await member.stop(LIMIT_MS)
  for (const member of members) {
    member.config['name'] = member === leader ? 'db1' : 'db2'
    member.writeConfig()
    await member.start()
  }
  await statusSays(2, /now answers as db1\. TO DO ! db1 seems to be .*matriarchctl failover pair --candidate db1/)
  assert.equal((await ctl(cluster, ['failover', 'pair', '--candidate', 'db1', '--force'])).code, 0)
  await statusSays(0, /WRITABLE\. db1 leads/)
})
