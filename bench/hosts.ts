import { once } from 'node:events'
import { connect, createServer, type Server } from 'node:net'
import { pipeline } from 'node:stream'
import type { Cluster, ClusterOptions } from '../test/harness/cluster.ts'
import type { Etcd } from '../test/harness/etcd.ts'
import type { Host } from '../test/harness/host.ts'
import { ask } from '../test/harness/http.ts'
import type { Member } from '../test/harness/member.ts'
import type { Network } from '../test/harness/network.ts'
import { until } from '../test/harness/wait.ts'
import type { Conditions } from './conditions.ts'

export type Loss = 'killed' | 'silent'

type Placement = Pick<ClusterOptions, 'storeHosts' | 'placeOf' | 'raftAddresses' | 'apiAddress'>

/** The hosts of one cluster's members, and how they are lost. */
export class Hosts {
  readonly #network: Network | null
  readonly #prefix: string
  readonly #conditions: Conditions
  readonly #relays: Server[] = []

  /** @param network `null` if all hosts run on loopback @param prefix tells the clusters of one network apart */
  constructor(network: Network | null, prefix: string, conditions: Conditions) {
    this.#network = network
    this.#prefix = prefix
    this.#conditions = conditions
  }

  async place(members: readonly string[]): Promise<Placement> {
    const network = this.#network
    if (!network) return {}
    const hosts = new Map<string, Host>()
    for (const name of members) hosts.set(name, await network.addHost(this.#prefix + name))
    const all = [...hosts.values()]
    return {
      placeOf: (name) => ({ host: hosts.get(name) as Host }),
      storeHosts: this.#conditions.dcsLeader ? all : [{ address: network.address, namespace: null }],
      raftAddresses: all.map(({ address }) => address),
      apiAddress: network.address,
    }
  }

  /** The harness runs Consul and ZooKeeper on loopback, which a namespace cannot reach. */
  async relayDcs({ members, store: { kind } }: Cluster): Promise<void> {
    const address = this.#network?.address
    if (address === undefined || (kind !== 'consul' && kind !== 'zookeeper')) return
    const section = JSON.stringify(members[0]?.config[kind])
    for (const { config } of members) config[kind] = JSON.parse(section.replaceAll('127.0.0.1', address))
    for (const [, port] of section.matchAll(/127\.0\.0\.1:(\d+)/g)) {
      const relay = createServer({ noDelay: true }, (client) =>
        pipeline(client, connect({ host: '127.0.0.1', port: Number(port), noDelay: true }), client, () => {}),
      )
      this.#relays.push(relay)
      await once(relay.listen(Number(port), address), 'listening')
    }
  }

  /** If the DCS runs on these hosts, makes the first of `lost` its leader exactly when `dcsLeader` is set. */
  async chooseDcsLeader(cluster: Cluster, lost: readonly [Member, ...Member[]]): Promise<void> {
    const [victim] = lost
    const { dcsLeader } = this.#conditions
    const leader = dcsLeader ? victim : cluster.members.find((member) => !lost.includes(member))
    if (leader) await cluster.store.leadFrom(leader.config)
    const etcd = this.#etcdOn(cluster, victim)
    if (etcd) await moveEtcdLeader(cluster.stores, etcd)
  }

  /** @returns a function that brings the host back, as after a reboot, without starting its agent */
  async lose(cluster: Cluster, member: Member, loss: Loss): Promise<() => Promise<void>> {
    const kill = (): Promise<unknown> => Promise.all([this.#etcdOn(cluster, member)?.stop(), member.killHost()])
    let plugIn: (() => Promise<void>) | null = null
    if (loss === 'killed') await kill()
    else if (this.#network) plugIn = await this.#network.unplug(this.#prefix + member.name)
    else member.freezeHost()
    return async () => {
      await kill()
      await plugIn?.()
      if (!cluster.store.isRunning) await cluster.store.start()
    }
  }

  /** Limits the rate at which the host sends. @returns a function that lifts the limit */
  throttle(member: Member, kbit: number): Promise<() => Promise<void>> {
    if (!this.#network) throw new Error('a slow link needs network namespaces: leave out --loopback')
    return this.#network.slow(this.#prefix + member.name, { kind: 'throttle', kbit })
  }

  close(): void {
    for (const relay of this.#relays) relay.close()
  }

  #etcdOn(cluster: Cluster, member: Member): Etcd | undefined {
    if (!this.#conditions.dcsLeader || cluster.store.kind === 'raft') return undefined
    return cluster.stores.find(({ host }) => host.address === member.server.host)
  }
}

async function moveEtcdLeader(servers: readonly Etcd[], to: Etcd): Promise<void> {
  await until(`${to.name} leads etcd`, 20_000, async () => {
    const status = (await ask('POST', `${to.url}/v3/maintenance/status`, { body: {} }))?.json as {
      readonly header: { readonly member_id: string }
      readonly leader?: string
    }
    if (status.leader === status.header.member_id) return true
    const body = { targetID: status.header.member_id }
    // Only the current etcd leader accepts this request.
    for (const { url } of servers) await ask('POST', `${url}/v3/maintenance/transfer-leadership`, { body })
    return false
  })
}
