import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { after, before, test } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { type ClientKind, CountingClients } from '../../harness/counting-clients.ts'
import { armedPrimary, replaceAgent } from '../../harness/fast-failover.ts'
import type { Host } from '../../harness/host.ts'
import type { Member } from '../../harness/member.ts'
import { Network } from '../../harness/network.ts'
import { Pooler } from '../../harness/pooler.ts'
import { command } from '../../harness/shell.ts'
import { query } from '../../harness/sql.ts'
import { until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { withLogs } from '../../support/story.ts'

const LIMIT_MS = 60_000
const MEMBERS = ['n1', 'n2', 'n3']
const skip =
  (process.getuid?.() !== 0 || spawnSync('pgbouncer', ['--version']).status !== 0) && 'needs root and pgbouncer'

let network: Network
let cluster: Cluster

before(async () => {
  if (skip) return
  network = await Network.open()
  const hosts = new Map<string, Host>()
  for (const name of ['etcd1', ...MEMBERS]) hosts.set(name, await network.addHost(name))
  const hostOf = (name: string): Host => hosts.get(name) ?? assert.fail(name)
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'clients',
    members: MEMBERS,
    store: 'etcd3',
    // The ttl is so long that a test would time out if its failover waited for the DCS lease to expire.
    timing: { ttl: 120, loopWait: 2, retryTimeout: 20 },
    purpose: 'clients',
    dcs: { synchronous_mode: true, fast_failover: true, fast_failover_agent_grace: 10 },
    storeHosts: [hostOf('etcd1')],
    placeOf: (name) => ({ host: hostOf(name) }),
  })
  for (const { config, pgPort } of cluster.members) {
    config['virtual_ip'] = { address: `${virtualIp()}/24`, interface: 'eth0' }
    Object.assign(config['postgresql'] as object, { listen: `0.0.0.0:${pgPort}` })
  }
  await cluster.bootstrap(LIMIT_MS).catch((error: unknown) => assert.fail(withLogs(error, cluster)))
})

after(async () => {
  await cluster?.destroy()
  await network?.close()
})

const virtualIp = (): string => network.spare.first

/** The line of `ip address` for the virtual IP; empty where the member does not have it. */
function addressAt({ name }: Member): Promise<string> {
  return command(['ip', '-n', network.namespaceOf(name), '-o', 'address', 'show', 'to', virtualIp()])
}

async function readyPrimary(): Promise<Member> {
  const primary = await armedPrimary(cluster, LIMIT_MS)
  await until('a standby is synchronous', LIMIT_MS, async () =>
    (await cluster.rows()).some(({ role }) => role === 'sync_standby'),
  )
  return primary
}

/** @returns the time of the first write that a member other than `old` has acknowledged */
async function firstWriteElsewhere(writer: Writer, old: Member): Promise<number> {
  const first = await until('another member takes writes', LIMIT_MS, () =>
    writer.acknowledged.find(({ node }) => node !== old.name),
  )
  return first.at
}

test("when the primary's agent freezes, its host drops the virtual IP, and clients reach the new primary at that address", {
  skip,
}, async (t) => {
  const old = await readyPrimary()
  const reached = async (): Promise<unknown> => {
    const rows = await query({ ...old.server, host: virtualIp() }, 'SELECT 1', [], 1000).catch(() => [])
    return rows.length > 0
  }
  await until('the address leads to the primary', LIMIT_MS, reached)
  const since = performance.now()
  old.signalAgent('SIGSTOP')
  try {
    await until('the old host has dropped it', LIMIT_MS, async () => (await addressAt(old)) === '')
    t.diagnostic(`dropped after ${Math.round(performance.now() - since)} ms`)
    const next = await cluster.writable(LIMIT_MS, { otherThan: old })
    await until('the new primary has it', LIMIT_MS, async () => (await addressAt(next)) !== '')
    await query({ ...next.server, host: virtualIp() }, 'CREATE TABLE through_the_address ()')
  } finally {
    old.signalAgent('SIGCONT')
  }
  await armedPrimary(cluster, LIMIT_MS)
  assert.equal(await addressAt(old), '')
})

test('the virtual IP, which normally expires within seconds unless renewed, does not expire while fast failover is disarmed for a package upgrade', {
  skip,
}, async () => {
  const primary = await readyPrimary()
  await until('it has a lifetime', LIMIT_MS, async () => /valid_lft \dsec/.test(await addressAt(primary)))
  primary.signalAgent('SIGURG')
  await until('it has none', LIMIT_MS, async () => (await addressAt(primary)).includes('valid_lft forever'))
  await replaceAgent(primary)
  assert.equal(await readyPrimary(), primary)
})

test("when the primary's host drops all packets, clients of the router move to the new primary before their own timeout, even if all pooled connections hang", {
  skip,
}, async (t) => {
  const old = await readyPrimary()
  const pooler = await Pooler.start(cluster)
  // There are more clients than `default_pool_size`, so every server connection will hang, and the other clients will wait for a free one.
  const kinds = Array.from({ length: 30 }, (_, i): ClientKind => (i % 3 === 0 ? 'new' : 'keep'))
  const clients = await CountingClients.start(pooler.address, kinds, { perSecond: 150 })
  const writer = await Writer.start(cluster)
  try {
    await Promise.all(kinds.map(() => query(pooler.address, 'SELECT pg_sleep(0.5)', [], LIMIT_MS)))
    await clients.goOn(LIMIT_MS)
    await network.drop([{ from: null, to: old.name, share: 1 }])
    old.freezeHost()
    const at = await firstWriteElsewhere(writer, old)
    await clients.goOn(LIMIT_MS)
    const { committed, hung } = clients.afterwards(at)
    t.diagnostic(
      `after a direct client: first commit ${Math.round(committed)} ms, last hung client ${Math.round(hung)} ms`,
    )
    assert.deepEqual(
      clients.errors.filter((error) => error.includes('given up')),
      [],
      'no client ran into its own time limit',
    )
    assert.deepEqual(await clients.lost(), [])
  } finally {
    await old.killHost()
    await Promise.all([clients.stop(), writer.stop()])
    await pooler.stop()
  }
})
