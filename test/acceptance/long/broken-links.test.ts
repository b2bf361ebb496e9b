// Firewall rules between hosts. A member, or a server of etcd, is blamed only on evidence about itself.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { repeat } from '../../chaos/gray-faults.ts'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Host } from '../../harness/host.ts'
import type { ConfigDocument, Member } from '../../harness/member.ts'
import { type Drop, Network } from '../../harness/network.ts'
import { sleep, until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'

const LIMIT_MS = 90_000
const TTL = 20
const SYNCHRONOUS = { synchronous_mode: true }
const skip = process.getuid?.() !== 0 && 'needs root'

interface Site {
  readonly network: Network
  readonly cluster: Cluster
  readonly primary: Member
  readonly standby: Member
  readonly standbys: readonly Member[]
}

async function build(t: TestContext, count: number, dcs: ConfigDocument, stores = ['etcd1']): Promise<Site> {
  const members = ['n1', 'n2', 'n3'].slice(0, count)
  const network = await Network.open()
  const hosts = new Map<string, Host>()
  for (const name of new Set([...stores, ...members])) hosts.set(name, await network.addHost(name))
  const hostOf = (name: string): Host => hosts.get(name) ?? assert.fail(name)
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'links',
    members,
    store: 'etcd3',
    timing: { ttl: TTL, loopWait: 2, retryTimeout: 5 },
    purpose: 'links',
    dcs,
    storeHosts: stores.map(hostOf),
    placeOf: (name) => ({ host: hostOf(name) }),
  })
  t.after(async () => {
    await cluster.destroy()
    await network.close()
  })
  for (const { config } of cluster.members) Object.assign(config['postgresql'] as object, { use_unix_socket: true })
  await cluster.bootstrap(LIMIT_MS)
  const primary = await cluster.healthy(LIMIT_MS)
  await until('a standby is synchronous', LIMIT_MS, async () =>
    (await cluster.rows()).some(({ role }) => role === 'sync_standby'),
  )
  const standbys = cluster.members.filter((member) => member !== primary)
  return { network, cluster, primary, standbys, standby: standbys[0] ?? assert.fail() }
}

const inbound = ({ name, pgPort }: Member): Drop => ({ from: null, to: name, share: 1, port: pgPort })
const outbound = (from: Member, to: Member): Drop => ({ ...inbound(to), from: from.name })
const bothWays = ({ cluster }: Site, member: Member): readonly Drop[] => [
  inbound(member),
  ...cluster.members.filter((other) => other !== member).map((other) => outbound(member, other)),
]

function statusSays(t: TestContext, { cluster }: Site, text: RegExp): Promise<{ code: number | null; stdout: string }> {
  return until(`status says ${text}`, LIMIT_MS, async () => {
    const result = await ctl(cluster, ['status'])
    await sleep(1000)
    assert.match(result.stdout.replace(/\s+/g, ' '), text)
    t.diagnostic(result.stdout)
    return result
  })
}

async function assertStays(t: TestContext, site: Site, drops: readonly Drop[]): Promise<void> {
  const { cluster, network, primary, standbys } = site
  const [writer, postmaster] = [await Writer.start(cluster, { everyMs: 50 }), primary.postmasterPid()]
  await network.drop(drops)
  const began = performance.now()
  await statusSays(
    t,
    site,
    new RegExp(`the link between ${primary.name} and ${standbys.map(({ name }) => name).join(' and ')} fails`),
  )
  const write = await until('commits resume', LIMIT_MS, () => writer.firstWrite(null, began + 1000))
  t.diagnostic(`commits resumed after ${Math.round(write.at - began)} ms`)
  await sleep(10_000)
  assert.deepEqual([write.node, primary.postmasterPid()], [primary.name, postmaster])
  await network.restore()
  await writer.stop()
  assert.equal(await cluster.healthy(LIMIT_MS), primary)
}

async function assertReplaced(
  t: TestContext,
  { cluster, network, primary }: Site,
  drops: readonly Drop[],
): Promise<void> {
  const writer = await Writer.start(cluster, { everyMs: 50 })
  await network.drop(drops)
  const began = performance.now()
  try {
    const write = await until('another member takes writes', LIMIT_MS, () =>
      writer.acknowledged.find(({ node }) => node !== primary.name),
    )
    t.diagnostic(`replaced after ${Math.round(write.at - began)} ms`)
  } finally {
    await writer.stop()
  }
}

test('the primary stays if its only standby closes the port in both directions', { skip }, async (t) => {
  const site = await build(t, 2, SYNCHRONOUS)
  await assertStays(t, site, bothWays(site, site.standby))
})

test('the primary stays if its clients reach it, and only its standby does not', { skip }, async (t) => {
  const site = await build(t, 2, SYNCHRONOUS)
  await assertStays(t, site, [outbound(site.standby, site.primary)])
})

test('in strict mode a primary that only its standby does not reach is replaced, and then follows that standby', {
  skip,
}, async (t) => {
  const site = await build(t, 2, { ...SYNCHRONOUS, synchronous_mode_strict: true })
  await assertReplaced(t, site, [outbound(site.standby, site.primary)])
})

test('a primary of three members is replaced if it closes the port in both directions', { skip }, async (t) => {
  const site = await build(t, 3, SYNCHRONOUS)
  await assertReplaced(t, site, bothWays(site, site.primary))
})

test('a primary whose port is closed is replaced although clients on its own address keep sending commits', {
  skip,
}, async (t) => {
  const site = await build(t, 2, SYNCHRONOUS)
  const { cluster, network, primary } = site
  const { host, port, user, password } = primary.server
  // A transaction waits for a standby only if it has written WAL.
  const commit = "SELECT pg_logical_emit_message(true, '', '')"
  const psql = [join(cluster.programs.postgresBin, 'psql'), `host=${host} port=${port} user=${user}`]
  const args = [`--net=/run/netns/${network.namespaceOf(primary.name)}`, ...psql, '-Xc', commit]
  const end = repeat(1000, () => void execFile('nsenter', args, { env: { ...process.env, PGPASSWORD: password } }))
  try {
    await assertReplaced(t, site, [inbound(primary)])
  } finally {
    await end()
  }
})

test('a server of etcd that admits only its peers is up, until they lose it', { skip }, async (t) => {
  const site = await build(t, 2, SYNCHRONOUS, ['n1', 'n2', 'etcd3'])
  const third = site.cluster.stores[2] ?? assert.fail()
  await site.network.drop(['n1', 'n2'].map((from) => ({ from, to: 'etcd3', share: 1, port: third.port })))
  await sleep(5000)
  const healthy = new RegExp(`were lost now: ${site.standby.name} takes over`)
  assert.equal((await statusSays(t, site, healthy)).code, 0)
  const plugIn = await site.network.unplug('etcd3')
  const down = await statusSays(t, site, /is down or cut off.* no failover, because the DCS would lose its quorum/)
  assert.equal(down.code, 1)
  await plugIn()
  await statusSays(t, site, healthy)
  await site.network.unplug(site.primary.name)
  await site.cluster.writable(LIMIT_MS, { otherThan: site.primary })
})
