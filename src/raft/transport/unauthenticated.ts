import type { Socket } from 'node:net'

export interface SocketLimits {
  readonly all: number
  readonly ofOneAddress: number
}

const LIMITS: SocketLimits = { all: 128, ofOneAddress: 32 }

/**
 * Limits the connections that have not authenticated yet. A new one always gets room, because the oldest connection of the address that has
 * the most is closed for it. So a connection flood cannot lock out the members, which authenticate within a moment and then no longer
 * count.
 */
export class UnauthenticatedSockets {
  readonly #limits: SocketLimits
  /** Oldest first. */
  readonly #sockets = new Map<string, Socket>()

  constructor(limits: SocketLimits = LIMITS) {
    this.#limits = limits
  }

  admit(socket: Socket): void {
    const oldest = this.#socketToEvict(socket)
    if (oldest) {
      this.forget(oldest)
      oldest.destroy()
    }
    this.#sockets.set(keyOf(socket), socket)
    socket.once('close', () => this.forget(socket))
  }

  /** Stops counting a connection that has authenticated or closed. */
  forget(socket: Socket): void {
    this.#sockets.delete(keyOf(socket))
  }

  #socketToEvict({ remoteAddress = '' }: Socket): Socket | undefined {
    const byAddress = new Map<string, Socket[]>()
    for (const socket of this.#sockets.values()) {
      const { remoteAddress: from = '' } = socket
      byAddress.set(from, [...(byAddress.get(from) ?? []), socket])
    }
    const own = byAddress.get(remoteAddress) ?? []
    if (own.length >= this.#limits.ofOneAddress) return own[0]
    if (this.#sockets.size < this.#limits.all) return undefined
    return [...byAddress.values()].sort((a, b) => b.length - a.length)[0]?.[0]
  }
}

/** Identifies a connection by its remote address and port, which are the same for the accepted socket and the TLS socket around it. */
function keyOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}
