import { existsSync } from 'node:fs'
import { DelayLine } from './delay-line.ts'
import type { Host } from './host.ts'
import { signalHost } from './host-processes.ts'
import { command } from './shell.ts'
import { sleep } from './wait.ts'

/** The last octets of the hosts' addresses. */
const ADDRESSES = Array.from({ length: 200 }, (_, i) => 11 + i)

/** Drops packets from one host to another, in one direction only. `share` is the probability, and 1 drops all. */
export interface Drop {
  /** If this is `null`, packets from anywhere outside the host are dropped, including those of clients. */
  readonly from: string | null
  readonly to: string
  readonly share: number
  /** Only packets to this TCP port. */
  readonly port?: number
}

/** `delay` holds back the packets that a host receives from other hosts, and `throttle` limits all that it sends. */
export type Slowness =
  | { readonly kind: 'delay'; readonly ms: number }
  | { readonly kind: 'throttle'; readonly kbit: number }

/**
 * Hosts as network namespaces on one bridge. Clients are outside and reach every host at all times, so they see what a
 * host does even when the other hosts cannot.
 */
export class Network {
  readonly #id: string
  readonly #subnet: string
  readonly #hosts = new Map<string, Host>()
  readonly #drops = new Map<object, readonly Drop[]>()
  readonly #delays = new Map<string, Promise<DelayLine>>()
  #roundTripMs = 0
  #filtering: Promise<void> = Promise.resolve()

  private constructor(id: string, subnet: string) {
    this.#id = id
    this.#subnet = subnet
  }

  /**
   * A bridge with a network that nothing else on this machine uses.
   * @param label a capital letter, if one process has several networks
   * @throws if this machine does not permit it
   */
  static async open(label = ''): Promise<Network> {
    await removeLeftOvers()
    const routes = await command(['ip', '-o', 'route'])
    // Networks that are opened at the same moment see the same routes, so each label has a range of its own.
    const range = `10.${label === '' ? 213 : 214 + label.charCodeAt(0) - 'A'.charCodeAt(0)}`
    const subnet = Array.from({ length: 250 }, (_, i) => `${range}.${(process.pid + i) % 250}`).find(
      (candidate) => !routes.includes(`${candidate}.`),
    )
    if (!subnet) throw new Error(`no free network below ${range}.0.0/16`)
    const network = new Network(`mc${process.pid}${label}`, subnet)
    await command(['ip', 'link', 'add', network.#bridge, 'address', hardwareAddress(network.address), 'type', 'bridge'])
    await command(['ip', 'address', 'add', `${subnet}.1/24`, 'dev', network.#bridge])
    await command(['ip', 'link', 'set', network.#bridge, 'up'])
    return network
  }

  /** The address of this machine, as the hosts see it. */
  get address(): string {
    return `${this.#subnet}.1`
  }

  /** An address range of this network that no host uses. */
  get spare(): { readonly range: string; readonly first: string } {
    return { range: `${this.#subnet}.224/27`, first: `${this.#subnet}.225` }
  }

  /** Gives this machine one more address. */
  async addAddress(address: string): Promise<void> {
    await command(['ip', 'address', 'add', `${address}/32`, 'dev', this.#bridge])
  }

  get #bridge(): string {
    return `${this.#id}b`
  }

  async addHost(name: string): Promise<Host> {
    const namespace = `${this.#id}${name}`
    const taken = new Set([...this.#hosts.values()].map(({ address }) => address))
    const address = ADDRESSES.map((last) => `${this.#subnet}.${last}`).find((one) => !taken.has(one))
    if (address === undefined) throw new Error(`no address is left for ${name}`)
    const host: Host = { address, namespace }
    await command(['ip', 'netns', 'add', namespace])
    this.#hosts.set(name, host)
    await command(['ip', 'link', 'add', namespace, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace])
    await command(['ip', 'link', 'set', namespace, 'master', this.#bridge, 'up'])
    await command(['ip', '-n', namespace, 'address', 'add', `${host.address}/24`, 'dev', 'eth0'])
    await command(['ip', '-n', namespace, 'link', 'set', 'eth0', 'address', hardwareAddress(address), 'up'])
    await command(['ip', '-n', namespace, 'link', 'set', 'lo', 'up'])
    return host
  }

  /** @param name a host whose processes have ended */
  async removeHost(name: string): Promise<void> {
    const { namespace } = this.#host(name)
    await this.#closeDelay(name)
    await command(['ip', 'netns', 'del', `${namespace}`])
    this.#hosts.delete(name)
  }

  namespaceOf(name: string): string {
    return `${this.#host(name).namespace}`
  }

  /** @returns a function that ends the fault */
  async drop(drops: readonly Drop[]): Promise<() => Promise<void>> {
    const key = {}
    this.#drops.set(key, drops)
    await this.#filter()
    return async () => {
      this.#drops.delete(key)
      await this.#filter()
    }
  }

  /** Silently drops all packets to and from the host. @returns a function that ends the fault */
  async unplug(name: string): Promise<() => Promise<void>> {
    const link = this.namespaceOf(name)
    await command(['ip', 'link', 'set', link, 'nomaster'])
    return async () => void (await command(['ip', 'link', 'set', link, 'master', this.#bridge]))
  }

  /** Every packet arrives again. */
  async restore(): Promise<void> {
    this.#drops.clear()
    await this.#filter()
  }

  /** Puts this round trip between every two of the present hosts. Clients outside still reach each host without delay. */
  async setRoundTrip(ms: number): Promise<void> {
    this.#roundTripMs = ms
    for (const name of this.#hosts.keys()) await this.#delay(name, 0)
  }

  /** @returns a function that ends the fault */
  async slow(name: string, slowness: Slowness): Promise<() => Promise<void>> {
    if (slowness.kind === 'delay') {
      await this.#delay(name, slowness.ms)
      return () => this.#delay(name, 0)
    }
    const { namespace } = this.#host(name)
    const discipline = ['tbf', 'rate', `${slowness.kbit}kbit`, 'burst', '4k', 'latency', '400ms']
    await command(['tc', '-n', `${namespace}`, 'qdisc', 'replace', 'dev', 'eth0', 'root', ...discipline])
    return async () => void (await command(['tc', '-n', `${namespace}`, 'qdisc', 'del', 'dev', 'eth0', 'root']))
  }

  /** Removes the network. The processes in it must have ended. */
  async close(): Promise<void> {
    for (const [name, { namespace }] of this.#hosts) {
      await this.#closeDelay(name)
      // A namespace outlives its name while sockets linger in it, and the next network needs the name of its link.
      await command(['ip', 'link', 'del', `${namespace}`]).catch(() => {})
      await command(['ip', 'netns', 'del', `${namespace}`])
    }
    await command(['ip', 'link', 'del', this.#bridge])
  }

  async #delay(name: string, extraMs: number): Promise<void> {
    const line = this.#delays.get(name) ?? DelayLine.open(this.namespaceOf(name), this.address)
    this.#delays.set(name, line)
    await (await line).set(this.#roundTripMs / 2 + extraMs, extraMs / 4)
  }

  async #closeDelay(name: string): Promise<void> {
    const line = await this.#delays.get(name)?.catch(() => null)
    this.#delays.delete(name)
    await line?.close()
  }

  #host(name: string): Host {
    const host = this.#hosts.get(name)
    if (!host) throw new Error(`no host ${name}`)
    return host
  }

  /** Applies the filters one update at a time, because two faults may begin together. */
  #filter(): Promise<void> {
    const next = this.#filtering.then(async () => {
      const drops = [...this.#drops.values()].flat()
      for (const [name, { namespace }] of this.#hosts) {
        const script = filterScript(
          drops.filter(({ to }) => to === name),
          (from) => this.#host(from).address,
        )
        const apply = (): Promise<string> =>
          command(['nsenter', `--net=/run/netns/${namespace}`, 'nft', '-f', '-'], script)
        // A host that loses power just now takes nft along, because that runs in its namespace.
        await apply().catch(() => sleep(500).then(apply))
      }
    })
    this.#filtering = next.catch(() => {})
    return next
  }
}

/** Removes the hosts of a run that was killed, and kills what still runs on them. Their names contain the PID of that run. */
async function removeLeftOvers(): Promise<void> {
  const names = (await command(['ip', 'netns', 'list'])).split('\n').map((line) => line.split(' ')[0] ?? '')
  for (const name of names) {
    const [id, pid] = /^mc(\d+)[A-Z]?/.exec(name) ?? []
    if (pid === undefined || existsSync(`/proc/${pid}`)) continue
    try {
      signalHost(name, 'SIGKILL')
      await command(['ip', 'netns', 'del', name])
    } catch (error) {
      // Another test that starts at the same time removes the same namespaces.
      if (existsSync(`/run/netns/${name}`)) throw error
    }
    await command(['ip', 'link', 'del', `${id}b`]).catch(() => {})
  }
}

/** Returns the nftables script for the incoming packets of a host. It replaces the whole table atomically. */
export function filterScript(drops: readonly Drop[], addressOf: (host: string) => string): string {
  const rules = drops.map(({ from, share, port }) => {
    const chance = share >= 1 ? '' : ` numgen random mod 1000 < ${Math.round(share * 1000)}`
    const source = from === null ? 'iifname != lo' : `ip saddr ${addressOf(from)}`
    return `    ${source}${port === undefined ? '' : ` tcp dport ${port}`}${chance} drop`
  })
  return [
    'table inet chaos',
    'delete table inet chaos',
    'table inet chaos {',
    '  chain arriving {',
    '    type filter hook input priority 0;',
    ...rules,
    '  }',
    '}',
    '',
  ].join('\n')
}

/**
 * Derives a fixed MAC address from an IP address. By default a bridge takes the lowest address of its ports and changes
 * it when a host comes or goes. The other hosts then cannot reach this machine until their ARP entries expire.
 */
function hardwareAddress(address: string): string {
  return ['02', '00', ...address.split('.').map((part) => Number(part).toString(16).padStart(2, '0'))].join(':')
}
