import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { clientAddress } from '../access/access.ts'
import { PIPELINED_REQUESTS_MAX } from './floods.ts'

export interface ConnectionLimits {
  /** All clients together may have this many connections open. */
  readonly all: number
  readonly ofOneClient: number
  /** A client may pipeline this many requests on one connection before the first is answered. */
  readonly sentAhead: number
}

/** These limits are far above what load balancers, monitoring and members need. */
const LIMITS: ConnectionLimits = { all: 2_048, ofOneClient: 512, sentAhead: PIPELINED_REQUESTS_MAX }

interface Connection {
  readonly socket: Socket
  readonly client: string
  /** A request is being answered. */
  isBusy: boolean
  /** These requests have arrived behind the current one. */
  readonly waiting: QueuedRequest[]
}

interface QueuedRequest {
  readonly response: ServerResponse
  readonly serve: () => void
}

/**
 * Tracks the REST server's open connections. A new connection is always accepted. A client at its own limit loses its connection that has been idle
 * longest, and at the overall limit the client with the most connections does. So a health check gets through, whatever other clients hold open.
 */
export class Connections {
  readonly #limits: ConnectionLimits
  readonly #open = new Map<string, Connection>()
  /** The key is the client's address. The connection that has been idle longest comes first. */
  readonly #ofClients = new Map<string, Set<Connection>>()

  constructor(limits: ConnectionLimits = LIMITS) {
    this.#limits = limits
  }

  /** @returns the address of the client that lost a connection to make room for this socket, or `null` if there was room */
  admit(socket: Socket): string | null {
    const client = clientAddress(socket.remoteAddress)
    const crowded = this.#evictionPool(client)
    const dropped = crowded && longestIdle(crowded)
    if (dropped) {
      this.#forget(dropped)
      dropped.socket.destroy()
    }
    const connection: Connection = { socket, client, isBusy: false, waiting: [] }
    this.#open.set(keyOf(socket), connection)
    const own = this.#ofClients.get(client) ?? new Set()
    this.#ofClients.set(client, own.add(connection))
    socket.once('close', () => this.#forget(connection))
    return dropped?.client ?? null
  }

  /**
   * Serves the requests of one connection in turn, each after the client has read the previous answer. So a client that sends and does not read
   * keeps one answer in memory, not thousands.
   */
  inTurn(socket: Socket, response: ServerResponse, serve: () => void): void {
    const connection = this.#open.get(keyOf(socket))
    if (!connection || connection.waiting.length >= this.#limits.sentAhead) socket.destroy()
    else if (connection.isBusy) connection.waiting.push({ response, serve })
    else this.#serve(connection, socket, { response, serve })
  }

  destroy(): void {
    for (const { socket } of this.#open.values()) socket.destroy()
  }

  #serve(connection: Connection, socket: Socket, { response, serve }: QueuedRequest): void {
    connection.isBusy = true
    response.once('close', () => {
      const next = connection.waiting.shift()
      // After an answer that closes the connection, no further request is processed (RFC 9112, 9.6).
      if (next && socket.writable) this.#serve(connection, socket, next)
      else this.#markIdle(connection)
    })
    serve()
  }

  #markIdle(connection: Connection): void {
    connection.isBusy = false
    const own = this.#ofClients.get(connection.client)
    // A connection that was just used becomes the last to be dropped.
    if (own?.delete(connection)) own.add(connection)
  }

  /** Returns the connections from which one must be closed before this client gets a new one, or `null` if there is room. */
  #evictionPool(client: string): ReadonlySet<Connection> | null {
    const own = this.#ofClients.get(client)
    if (own && own.size >= this.#limits.ofOneClient) return own
    if (this.#open.size < this.#limits.all) return null
    let most: ReadonlySet<Connection> | null = null
    for (const one of this.#ofClients.values()) if (one.size > (most?.size ?? 0)) most = one
    return most
  }

  #forget(connection: Connection): void {
    const { socket, client } = connection
    const key = keyOf(socket)
    if (this.#open.get(key) === connection) this.#open.delete(key)
    const own = this.#ofClients.get(client)
    if (own?.delete(connection) && own.size === 0) this.#ofClients.delete(client)
  }
}

/** The connection that has been idle longest, or the first one if all are busy. */
function longestIdle(connections: ReadonlySet<Connection>): Connection | undefined {
  for (const one of connections) if (!one.isBusy) return one
  return connections.values().next().value
}

/** The key is the same for the accepted socket and for the TLS socket that wraps it. */
function keyOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}
