import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import type { Cluster } from './cluster.ts'
import type { ConfigDocument, Member } from './member.ts'

/** `cut`: connections are closed and refused. `stalled`: they stay open and carry nothing. A number: WAL is so many milliseconds late. */
export type LinkFault = 'cut' | 'stalled' | number

const TICK_MS = 5
const STANDBY_NAME = /\0application_name\0([^\0]*)\0/

/** Relays in front of the members' servers that disturb the WAL stream to chosen standbys. Clients, REST and the DCS are not affected. */
export class ReplicationLinks {
  /** The faults, by the name of the standby. */
  readonly faults = new Map<string, LinkFault>()

  /** Call this before the members start. The relays end with the cluster. */
  async install(cluster: Cluster): Promise<void> {
    for (const member of cluster.members) {
      const relay = createServer({ noDelay: true }, (client) => this.#serve(client, member))
      await new Promise<void>((done) => relay.listen({ host: '127.0.0.1', port: 0, signal: cluster.ended }, done))
      const section = member.config['postgresql'] as ConfigDocument
      section['connect_address'] = `127.0.0.1:${(relay.address() as AddressInfo).port}`
    }
  }

  #serve(client: Socket, { pgPort }: Member): void {
    const server = connect({ host: '127.0.0.1', port: pgPort, noDelay: true })
    const held: { readonly at: number; readonly chunk: Buffer }[] = []
    let standby = ''
    const end = (): void => {
      clearInterval(timer)
      client.destroySoon()
      server.destroy()
    }
    const deliver = (): void => {
      const fault = this.faults.get(standby) ?? 0
      if (fault === 'cut') return end()
      if (fault === 'stalled') return
      for (let next = held[0]; next && next.at + fault <= performance.now(); next = held[0]) {
        client.write(next.chunk)
        held.shift()
      }
    }
    const timer = setInterval(deliver, TICK_MS)
    for (const socket of [client, server]) socket.on('error', end).on('close', end)
    client.on('data', (chunk: Buffer) => {
      const text = chunk.toString('latin1')
      if (text.includes('\0replication\0')) standby = STANDBY_NAME.exec(text)?.[1] ?? ''
      server.write(chunk)
    })
    server.on('data', (chunk: Buffer) => {
      held.push({ at: performance.now(), chunk })
      deliver()
    })
  }
}
