import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

export interface Place {
  readonly host: string
  /** The value 0 picks any free port. */
  readonly port: number
}

/** A TCP proxy that forwards everything, unless the test makes it change the server's answers. */
export class TcpRelay {
  /** Called for each connection; what it returns is called with what the client sends. */
  onClient: () => (chunk: Buffer) => void = () => () => {}
  /** What arrives at the client in place of an answer, and whether the connection ends after it. */
  answerWith: (chunk: Buffer) => { readonly chunk: Buffer; readonly isLast: boolean } = (chunk) => {
    return { chunk, isLast: false }
  }
  readonly #at: Place
  readonly #server: Place
  readonly #sockets = new Set<Socket>()
  #listener: Server | null = null

  constructor(at: Place, server: Place) {
    this.#at = at
    this.#server = server
  }

  get port(): number {
    const address = this.#listener?.address() as AddressInfo | undefined
    return address?.port ?? 0
  }

  async open(): Promise<void> {
    const listener = createServer((client) => this.#serve(client))
    this.#listener = listener
    await new Promise<void>((done, fail) => listener.once('error', fail).listen(this.#at, done))
  }

  /** Stops listening and closes all connections. */
  close(): void {
    this.#listener?.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #serve(client: Socket): void {
    const server = connect(this.#server)
    const end = (): void => {
      for (const socket of [client, server]) {
        socket.destroy()
        this.#sockets.delete(socket)
      }
    }
    for (const socket of [client, server]) {
      this.#sockets.add(socket)
      socket.on('error', end).on('close', end)
    }
    client.on('data', this.onClient())
    client.pipe(server)
    server.on('data', (answer: Buffer) => {
      const { chunk, isLast } = this.answerWith(answer)
      if (isLast) client.end(chunk)
      else if (!client.write(chunk)) server.pause()
    })
    client.on('drain', () => server.resume())
  }
}
