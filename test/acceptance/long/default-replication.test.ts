// Clusters whose files name no `synchronous_mode`, on hosts that can be cut off from each other but not from their clients.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Host } from '../../harness/host.ts'
import { type ConfigDocument, DEFAULT_REPLICATION, type Member } from '../../harness/member.ts'
import { Network } from '../../harness/network.ts'
import { sleep, until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { assertNothingLost } from '../../support/looks.ts'
import { withLogs } from '../../support/story.ts'
import { allVote, backElsewhere, whileWriting, writesGoOn } from '../../support/writing.ts'

const LIMIT_MS = 90_000
const TTL = 20
const skip = process.getuid?.() !== 0 && 'needs root'

interface Site {
  readonly network: Network
  readonly cluster: Cluster
}

function scene(
  title: string,
  count: number,
  dcs: ConfigDocument,
  play: (site: Site, t: TestContext) => Promise<void>,
): void {
  test(title, { skip }, async (t) => {
    const members = ['n1', 'n2', 'n3', 'n4'].slice(0, count)
    const network = await Network.open()
    const hosts = new Map<string, Host>()
    for (const name of ['etcd', ...members]) hosts.set(name, await network.addHost(name))
    const hostOf = (name: string): Host => hosts.get(name) ?? assert.fail(name)
    const cluster = await Cluster.create({
      checkout: process.cwd(),
      scope: 'default',
      members,
      store: 'etcd3',
      timing: { ttl: TTL, loopWait: 2, retryTimeout: 5 },
      purpose: 'default',
      dcs: { ...DEFAULT_REPLICATION, ...dcs },
      storeHosts: [hostOf('etcd')],
      placeOf: (name) => ({ host: hostOf(name) }),
    })
    t.after(async () => {
      await cluster.destroy()
      await network.close()
    })
    try {
      await play({ network, cluster }, t)
    } catch (error) {
      throw withLogs(error, cluster)
    }
  })
}

async function stored(cluster: Cluster, key: string): Promise<Record<string, unknown>> {
  return JSON.parse((await cluster.store.get(cluster.key(key))) ?? '{}') as Record<string, unknown>
}

async function replication(cluster: Cluster): Promise<readonly unknown[]> {
  const config = await stored(cluster, 'config')
  return ['mode', 'default', 'mode_strict', 'node_count'].map((name) => config[`synchronous_${name}`])
}

const votersAre = (cluster: Cluster, names: string): Promise<boolean> =>
  until(`the voters are ${names}`, LIMIT_MS, async () => (await stored(cluster, 'sync'))['sync_standby'] === names)

async function assertCutLosesNothing({ network, cluster }: Site, t: TestContext): Promise<void> {
  const { name } = await cluster.healthy(LIMIT_MS)
  const others = ['etcd', ...cluster.members.map((one) => one.name)].filter((other) => other !== name)
  const drops = others.flatMap((other) => [
    { from: name, to: other, share: 1 },
    { from: other, to: name, share: 1 },
  ])
  const { writer } = await whileWriting(cluster, () => network.drop(drops), backElsewhere(name, LIMIT_MS))
  await cluster.member(name).killHost()
  await network.restore()
  assertNothingLost(await writer.account())
  t.diagnostic(`${writer.acknowledged.length} acknowledged rows, none lost`)
}

/** Starts a cluster as an earlier release made it: its dynamic configuration has no mode, and no record of one. */
async function startUnconverted(cluster: Cluster): Promise<Member> {
  const { dcs } = cluster.member('n1').config['bootstrap'] as { dcs: ConfigDocument }
  await cluster.stores[0]?.put(cluster.key('config'), JSON.stringify(dcs))
  // A member with its own standby names never consents, so the conversion waits until `allowConversion`.
  setOwnNames(cluster.member('n1'), 'FIRST 1 (*)')
  await cluster.bootstrap(LIMIT_MS)
  return cluster.healthy(LIMIT_MS)
}

function setOwnNames({ config }: Member, names: string | undefined): void {
  Object.assign(config['postgresql'] as object, { parameters_standby_leader: { synchronous_standby_names: names } })
}

async function allowConversion(cluster: Cluster): Promise<void> {
  const first = cluster.member('n1')
  setOwnNames(first, undefined)
  first.writeConfig()
  first.signalAgent('SIGHUP')
  await until('the cluster is converted', LIMIT_MS, async () => (await replication(cluster))[0] === 'quorum')
}

for (const count of [2, 3])
  scene(`with ${count} members, a primary that is cut off loses no acknowledged commit`, count, {}, async (site, t) => {
    await site.cluster.bootstrap(LIMIT_MS)
    assert.deepEqual(await replication(site.cluster), ['quorum', 'new', undefined, undefined])
    await allVote(site.cluster, LIMIT_MS)
    await assertCutLosesNothing(site, t)
  })

scene(
  'declared members that are delayed or tagged nofailover neither vote nor make the default strict',
  4,
  {},
  async ({ cluster }) => {
    const [n1, n2, n3, n4] = cluster.members
    assert.ok(n1 && n2 && n3 && n4)
    Object.assign(n1.config['bootstrap'] as object, { members: ['n1', 'n2', 'n3', 'n4'] })
    for (const other of [n2, n3, n4]) delete other.config['bootstrap']
    n3.config['tags'] = { nofailover: true }
    Object.assign(n4.config['postgresql'] as object, { recovery_conf: { recovery_min_apply_delay: '2s' } })
    for (const member of cluster.members) await member.start()
    await cluster.healthy(LIMIT_MS)
    assert.deepEqual(await replication(cluster), ['quorum', 'new', false, 1])
    await votersAre(cluster, 'n2')
    await n2.stop(LIMIT_MS)
    await until('the primary commits alone', LIMIT_MS, async () => {
      const [row] = await n1.sql('SHOW synchronous_standby_names')
      return row?.['synchronous_standby_names'] === ''
    })
    const named = await ctl(cluster, ['edit-config', '--force', '--set', 'synchronous_mode=quorum'])
    assert.equal(named.code, 0, named.stderr)
    await votersAre(cluster, 'n4')
  },
)

scene('a conversion under writes leaves a far standby out, and happens once', 3, {}, async (site, t) => {
  const { cluster, network } = site
  // A standby that was near once stays so.
  await network.slow('n3', { kind: 'delay', ms: 30 })
  const primary = await startUnconverted(cluster)
  await until(
    'n3 knows its distance',
    2 * LIMIT_MS,
    async () => JSON.stringify((await stored(cluster, 'members/n3'))['tags']) === '{"nosync":true}',
  )
  assert.equal((await replication(cluster))[0], undefined)
  const { writer, gap } = await whileWriting(
    cluster,
    () => allowConversion(cluster),
    () => votersAre(cluster, 'n2'),
  )
  t.diagnostic(`the longest time without a commit was ${Math.round(gap.ms)} ms`)
  assert.deepEqual(writer.interruptions, [])
  assert.deepEqual(await replication(cluster), ['quorum', 'converted', undefined, undefined])
  assert.match(primary.logSince(), /now has the default, quorum/)

  const { dcs } = primary.config['bootstrap'] as { dcs: ConfigDocument }
  assert.equal((await primary.rest('PUT', '/config', dcs))?.status, 200)
  assert.deepEqual(await replication(cluster), ['quorum', 'converted', undefined, undefined])
  assert.equal((await primary.rest('PATCH', '/config', { synchronous_mode: null }))?.status, 200)
  await sleep((TTL + 8) * 1000)
  assert.deepEqual(await replication(cluster), [undefined, 'chosen', undefined, undefined])
})

scene(
  'a conversion with the only standby down and a leftover strict flag stops no commit',
  2,
  { synchronous_mode_strict: true, synchronous_node_count: 2 },
  async (site, t) => {
    const { cluster } = site
    await startUnconverted(cluster)
    // Until it has measured its distance, n2 is tagged `nosync`, and a cluster with only such a standby is not converted.
    await until('n2 consents, and knows that it is near', 2 * LIMIT_MS, async () => {
      const key = await stored(cluster, 'members/n2')
      return key['state'] === 'running' && key['sync_conversion'] === 'ready' && key['tags'] === undefined
    })
    const writer = await Writer.start(cluster, { everyMs: 50 })
    await cluster.member('n2').killHost()
    await allowConversion(cluster)
    await until('the mode is in force', LIMIT_MS, async () => (await stored(cluster, 'sync'))['leader'] === 'n1')
    await writesGoOn(writer, LIMIT_MS)
    await writer.stop()
    assert.deepEqual(writer.interruptions, [])
    assert.deepEqual(await replication(cluster), ['quorum', 'converted', undefined, undefined])
    await cluster.member('n2').start()
    await votersAre(cluster, 'n2')
    await assertCutLosesNothing(site, t)
  },
)
