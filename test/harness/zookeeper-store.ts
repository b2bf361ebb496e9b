import type { ConfigDocument } from './member.ts'
import type { Store } from './store.ts'
import type { ZooKeeperServer } from './zookeeper.ts'

/** The servers of one ZooKeeper ensemble, as the DCS of a test cluster. Each member uses one of them at a time. */
export class ZooKeeperStore implements Store {
  readonly kind = 'zookeeper'
  readonly membersNeeded = 1
  readonly servers: readonly ZooKeeperServer[]
  readonly #first: ZooKeeperServer

  constructor(servers: readonly ZooKeeperServer[]) {
    const [first] = servers
    if (!first) throw new Error('a store without a server')
    this.#first = first
    this.servers = servers
  }

  get isRunning(): boolean {
    return this.servers.every((server) => server.isRunning)
  }

  async start(): Promise<void> {
    await Promise.all(this.servers.filter((server) => !server.isRunning).map((server) => server.launch()))
    await Promise.all(this.servers.map((server) => server.serves()))
  }

  async stop(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.stop()))
  }

  freeze(): void {
    for (const server of this.servers) server.freeze()
  }

  thaw(): void {
    for (const server of this.servers) server.thaw()
  }

  get(key: string): Promise<string | null> {
    return this.#first.get(key)
  }

  delete(key: string): Promise<void> {
    return this.#first.delete(key)
  }

  /** Ends the session that owns this node, long before it would expire. */
  endSession(path: string): Promise<void> {
    return this.#first.endSession(path)
  }

  async sectionFor(): Promise<ConfigDocument> {
    return { zookeeper: { hosts: this.servers.map(({ port }) => `127.0.0.1:${port}`) } }
  }

  /** There is nothing to do, because a member's keys expire with its session. */
  async forget(): Promise<void> {}

  /** There is nothing to do, because only with the embedded Raft is a member also the leader of the DCS. */
  async leadFrom(): Promise<void> {}

  /** ZooKeeper does not count requests by type. */
  async requestsServed(): Promise<null> {
    return null
  }

  close(): Promise<void> {
    return this.stop()
  }
}
