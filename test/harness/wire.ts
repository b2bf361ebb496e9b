import { createConnection, createServer, type Server, type Socket } from 'node:net'

/** A relay from one port of 127.0.0.1 to another, which can be cut or made silent. */
export class Wire {
  readonly port: number
  readonly #target: number
  readonly #sockets = new Set<Socket>()
  #server: Server | null = null
  #isSilent = false
  /** No byte passes on a connection whose first bytes contain this text. */
  barred: string | null = null

  /** Nothing gets through before `open`. */
  constructor(port: number, target: number) {
    this.port = port
    this.#target = target
  }

  get isOpen(): boolean {
    return this.#server !== null
  }

  async open(): Promise<void> {
    if (this.#server) return
    const server = createServer((socket) => this.#join(socket))
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject)
      server.listen(this.port, '127.0.0.1', () => resolve())
    })
    this.#server = server
  }

  /** Connections end at once, new ones are refused. */
  async cut(): Promise<void> {
    const server = this.#server
    this.#server = null
    for (const socket of this.#sockets) socket.destroy()
    if (server) await new Promise<void>((resolve) => server.close(() => resolve()))
  }

  /** Connections stay, new ones are accepted, and no byte arrives. */
  set silent(isSilent: boolean) {
    this.#isSilent = isSilent
    for (const socket of this.#sockets) if (isSilent) socket.pause()
    if (!isSilent) for (const socket of this.#sockets) socket.resume()
  }

  #join(near: Socket): void {
    const far = createConnection({ port: this.#target, host: '127.0.0.1' })
    let greeting = ''
    near.once('data', (bytes) => {
      greeting = bytes.toString('latin1')
    })
    const isBarred = (): boolean => this.barred !== null && greeting.includes(this.barred)
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      this.#sockets.add(from)
      from.setNoDelay(true)
      // Messages are few and small, so backpressure is not needed.
      from.on('data', (bytes) => isBarred() || to.write(bytes))
      from.on('error', () => to.destroy())
      from.on('close', () => {
        this.#sockets.delete(from)
        to.destroy()
      })
      if (this.#isSilent) from.pause()
    }
  }
}
