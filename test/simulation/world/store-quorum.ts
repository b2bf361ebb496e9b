import type { AskedServer } from '../../../src/cluster/store-servers.ts'
import type { RaftGroup } from '../../../src/ports/insight.ts'
import { WITNESS } from './witness.ts'
import type { World } from './world.ts'

const POLL_MS = 100
/** The built-in Raft closes a connection on which no ping is answered for this long. */
const SILENCE_MS = 3000

/**
 * Models a DCS that runs on the members' hosts. The simulated DCS is one node, so it is withheld from each member that does not reach a majority of
 * the voters. With the built-in Raft a voter is an agent, and its log lies on the data disk.
 */
export class StoreQuorum {
  /** The hosts on which only the server of the DCS is stopped. */
  readonly stopped = new Set<string>()
  readonly #world: World
  readonly #voters: readonly string[]
  readonly #withheld = new Map<string, () => void>()
  readonly #heardAt = new Map<string, number>()

  constructor(world: World) {
    this.#world = world
    this.#voters = [...world.hosts.keys(), ...(world.options.witness ? [WITNESS] : [])]
    this.#poll()
  }

  get #isRaft(): boolean {
    return this.#world.options.quorum === 'raft'
  }

  raftGroup(self: string): RaftGroup | null {
    if (!this.#isRaft) return null
    const { now } = this.#world.scheduler
    const isConnected = (address: string): boolean =>
      address === self || now - (this.#heardAt.get(`${self}>${address}`) ?? -SILENCE_MS) < SILENCE_MS
    return {
      self,
      members: this.#voters.map((address) => ({ address, isVoter: true, isConnected: isConnected(address) })),
    }
  }

  /** The servers of an external DCS, as the agent on `self` finds them. */
  servers(self: string): readonly AskedServer[] | null {
    const isUp = (host: string): boolean => this.#runs(host) && this.#world.network.isOpenBothWays(self, host)
    return this.#isRaft ? null : this.#voters.map((host) => ({ host, address: `${host}:2379`, isUp: isUp(host) }))
  }

  #runs(name: string): boolean {
    const host = this.#world.hosts.get(name)
    if (!host) return this.#world.witness.isUp
    if (this.#isRaft) return host.agent?.process.isRunning === true
    return host.isUp && !host.guard.process.isFrozen && !this.stopped.has(name)
  }

  #poll(): void {
    const { hosts, network, scheduler, store } = this.#world
    const running = this.#voters.filter((name) => this.#runs(name))
    const canWrite = (name: string): boolean => !this.#isRaft || hosts.get(name)?.server.disk.isHung !== true
    for (const { name, agent } of hosts.values()) {
      const reached = running.filter((other) => network.isOpenBothWays(name, other))
      for (const other of reached) this.#heardAt.set(`${name}>${other}`, scheduler.now)
      agent?.ha.problems.report('raft_storage', canWrite(name) ? null : { error: 'a write hangs', isOnlySlow: true })
      const end = this.#withheld.get(name)
      const hasMajority = reached.filter(canWrite).length > this.#voters.length / 2
      if (!hasMajority && !end) this.#withheld.set(name, store.trouble(name, { kind: 'no majority' }))
      if (!hasMajority || !end) continue
      end()
      this.#withheld.delete(name)
    }
    scheduler.after(POLL_MS, () => this.#poll())
  }
}
