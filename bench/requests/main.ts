import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../../src/system/exit.ts'
import { Cluster } from '../../test/harness/cluster.ts'
import type { ConsulStore } from '../../test/harness/consul-store.ts'
import type { EtcdStore } from '../../test/harness/etcd-store.ts'
import type { KubernetesStore } from '../../test/harness/kubernetes-store.ts'
import type { ConfigDocument, Member } from '../../test/harness/member.ts'
import { type Kind, Patroni } from '../../test/harness/patroni.ts'
import { asUser, serverUser } from '../../test/harness/server-user.ts'
import { STORE_KINDS, type Store } from '../../test/harness/store.ts'
import { sleep } from '../../test/harness/wait.ts'
import { Writer } from '../../test/harness/writer.ts'
import type { ZooKeeperStore } from '../../test/harness/zookeeper-store.ts'
import { countHttp, countZooKeeper, type RequestCounter } from './counter.ts'

const USAGE = `usage: npm run bench -- store-requests [options]

Counts what each member of a cluster at rest, with clients that write, asks of its store.

  --dcs NAME        the store: ${STORE_KINDS.filter((kind) => kind !== 'raft').join(', ')} (default etcd3)
  --agent KIND      matriarch (default) or patroni
  --cycles N        how many times loop_wait it counts (default 6)
  --loop-wait N     seconds (default 10)
`
const LIMIT_MS = 180_000

async function main(): Promise<number> {
  const { values: options } = parseArgs({
    options: {
      dcs: { type: 'string', default: 'etcd3' },
      agent: { type: 'string', default: 'matriarch' },
      cycles: { type: 'string', default: '6' },
      'loop-wait': { type: 'string', default: '10' },
      help: { type: 'boolean', default: false },
    },
  })
  const store = STORE_KINDS.find((kind) => kind === options.dcs && kind !== 'raft')
  const agent = (['matriarch', 'patroni'] as const).find((kind) => kind === options.agent)
  const [cycles, loopWait] = [Number(options.cycles), Number(options['loop-wait'])]
  if (options.help || !store || !agent || !(cycles > 0) || !(loopWait > 0)) {
    process.stdout.write(USAGE)
    return options.help ? 0 : 2
  }
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'requests',
    members: ['n0', 'n1', 'n2'],
    timing: { ttl: 3 * loopWait, loopWait, retryTimeout: 10 },
    store,
    purpose: 'requests',
    // Each member gets its own KUBECONFIG. It would otherwise inherit that of the lab, and bypass the counter.
    placeOf: (_name, folder) => (store === 'kubernetes' ? { env: { KUBECONFIG: join(folder, 'kubeconfig') } } : {}),
  })
  const counters = new Map<Member, RequestCounter>()
  try {
    for (const member of cluster.members) counters.set(member, await between(member, cluster.store))
    await measure(cluster, counters, agent, { cycles, loopWait })
    return 0
  } finally {
    await cluster.destroy()
    for (const counter of counters.values()) counter.close()
  }
}

async function measure(
  cluster: Cluster,
  counters: ReadonlyMap<Member, RequestCounter>,
  agent: Kind,
  { cycles, loopWait }: { readonly cycles: number; readonly loopWait: number },
): Promise<void> {
  if (agent === 'patroni') {
    const patroni = new Patroni(cluster)
    for (const member of cluster.members) patroni.assign(member, 'patroni')
  }
  await cluster.bootstrap(LIMIT_MS)
  const writer = await Writer.start(cluster)
  // Requests are not counted at first, because on Consul a member becomes idle only after two cycles without a change.
  await sleep(5 * loopWait * 1000)
  for (const { counts } of counters.values()) counts.clear()
  await sleep(cycles * loopWait * 1000)
  const counts = [...counters].map(([member, counter]) => [member, new Map(counter.counts)] as const)
  await writer.stop()
  const leader = await cluster.healthy(LIMIT_MS)
  for (const [member, count] of counts) {
    const each = [...count].map(([name, number]) => `${(number / cycles).toFixed(2)} ${name}`)
    const all = [...count.values()].reduce((sum, number) => sum + number, 0) / cycles
    const role = member === leader ? 'leader' : 'replica'
    process.stdout.write(`${cluster.store.kind} ${agent} ${role}: ${all.toFixed(2)} in each cycle\n`)
    for (const line of each.toSorted().toReversed()) process.stdout.write(`    ${line}\n`)
  }
}

/** Puts a counter between a member and its DCS, by changing the member's configuration. */
async function between(member: Member, store: Store): Promise<RequestCounter> {
  const counter = await counterFor(store)
  const address = `127.0.0.1:${counter.port}`
  const sections: Readonly<Record<string, ConfigDocument>> = {
    // The counter is configured as a proxy, because the agent would otherwise discover etcd's own addresses and bypass it.
    etcd3: { proxy: `http://${address}` },
    etcd: { proxy: `http://${address}` },
    consul: { host: address },
    zookeeper: { hosts: [address] },
  }
  const section = sections[store.kind]
  if (section) member.config[store.kind] = section
  else writeKubeconfig(member, await (store as KubernetesStore).api.kubeconfig(), address)
  return counter
}

function counterFor(store: Store): Promise<RequestCounter> {
  switch (store.kind) {
    case 'kubernetes':
      return countHttp({ isSecure: true, port: (store as KubernetesStore).api.port })
    case 'zookeeper':
      return countZooKeeper((store as ZooKeeperStore).servers[0]?.port ?? 0)
    case 'consul':
      return countHttp({ port: (store as ConsulStore).servers[0]?.port ?? 0 })
    case 'etcd':
    case 'etcd3':
    case 'raft':
      return countHttp({ port: Number(new URL((store as EtcdStore).servers[0]?.url ?? '').port) })
  }
}

/** The member uses plain HTTP, and the counter speaks TLS to the server. */
function writeKubeconfig(member: Member, path: string, address: string): void {
  const document = JSON.parse(readFileSync(path, 'utf8')) as { clusters: { cluster: ConfigDocument }[] }
  for (const entry of document.clusters) entry.cluster = { server: `http://${address}` }
  member.writeConfig()
  asUser(serverUser(), () =>
    writeFileSync(join(member.folder, 'kubeconfig'), JSON.stringify(document), { mode: 0o600 }),
  )
}

main().then(
  (code) => exitAfterOutput(code),
  (error: unknown) => {
    process.stderr.write(`store-requests: ${error instanceof Error ? error.message : String(error)}\n`)
    exitAfterOutput(1)
  },
)
