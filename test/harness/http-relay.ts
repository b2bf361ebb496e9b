import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http'
import { createServer as createSecureServer, request as secureRequest } from 'node:https'
import type { AddressInfo, Socket } from 'node:net'

export interface Upstream {
  readonly port: number
  readonly isSecure?: boolean
}

export interface Front {
  /** Default: 127.0.0.1. */
  readonly host?: string
  readonly tls?: { readonly cert: string; readonly key: string }
  /** Each request is held back for this long. */
  readonly delayMs?: number
}

/** What a client gets instead of the server's answer. */
export interface Lie {
  readonly status: number
  readonly body?: string
  readonly headers?: Readonly<Record<string, string>>
  /** The request is carried out all the same. */
  readonly isCarriedOut?: boolean
  /** The connection ends in the middle of the body. */
  readonly isCutOff?: boolean
}

/** An HTTP proxy that forwards everything, unless the test makes it give a different answer. */
export class HttpRelay {
  readonly #upstream: Upstream
  readonly #server: Server
  /** Is called for each request, and returns the false answer or `null`. */
  lieAbout: (method: string, url: string) => Lie | null = () => null
  /** Is called with each complete request. */
  overhear: ((url: string, body: string) => void) | null = null
  readonly #sockets = new Set<Socket>()
  #requests = 0
  #bytesOfClosed = 0

  private constructor(upstream: Upstream, { tls, delayMs }: Front) {
    this.#upstream = upstream
    const take = (from: IncomingMessage, to: ServerResponse): void => {
      this.#requests += 1
      if (delayMs === undefined) this.#take(from, to)
      else setTimeout(() => this.#take(from, to), delayMs)
    }
    this.#server = tls ? createSecureServer(tls, take) : createServer(take)
    this.#server.on(tls ? 'secureConnection' : 'connection', (socket: Socket) => {
      this.#sockets.add(socket)
      socket.on('close', () => {
        this.#sockets.delete(socket)
        this.#bytesOfClosed += bytesOf(socket)
      })
    })
  }

  static async start(upstream: Upstream, front: Front = {}): Promise<HttpRelay> {
    const relay = new HttpRelay(upstream, front)
    await new Promise<void>((done) => relay.#server.listen(0, front.host ?? '127.0.0.1', done))
    return relay
  }

  /** The requests so far, and their bytes in both directions. */
  get traffic(): { readonly requests: number; readonly bytes: number } {
    const bytes = [...this.#sockets].reduce((sum, socket) => sum + bytesOf(socket), this.#bytesOfClosed)
    return { requests: this.#requests, bytes }
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  close(): void {
    this.#server.close()
    this.#server.closeAllConnections()
  }

  #take(from: IncomingMessage, to: ServerResponse): void {
    const { overhear } = this
    if (overhear) {
      let body = ''
      from.on('data', (part: Buffer) => (body += part.toString())).on('end', () => overhear(from.url ?? '', body))
    }
    const lie = this.lieAbout(from.method ?? '', from.url ?? '')
    if (lie === null)
      return this.#passOn(
        from,
        (answer) => {
          to.writeHead(answer.statusCode ?? 502, answer.headers)
          to.flushHeaders()
          answer.pipe(to)
        },
        to,
      )
    if (lie.isCarriedOut) this.#passOn(from, (answer) => answer.resume().on('end', () => tell(lie, to)), to)
    else from.resume().on('end', () => tell(lie, to))
  }

  #passOn(from: IncomingMessage, answered: (answer: IncomingMessage) => void, to: ServerResponse): void {
    const { method, url, headers } = from
    const { port, isSecure } = this.#upstream
    const options = { host: '127.0.0.1', port, method, path: url, headers, agent: false, rejectUnauthorized: false }
    const onward = (isSecure ? secureRequest : request)(options, (answer) => {
      answer.on('error', () => to.destroy())
      answered(answer)
    })
    onward.on('error', () => to.destroy())
    to.on('close', () => onward.destroy())
    from.pipe(onward)
  }
}

function bytesOf({ bytesRead, bytesWritten }: Socket): number {
  return bytesRead + bytesWritten
}

function tell({ status, body = '', headers, isCutOff }: Lie, to: ServerResponse): void {
  if (!isCutOff) {
    to.writeHead(status, headers).end(body)
    return
  }
  to.writeHead(status, { ...headers, 'content-length': body.length + 100 })
  to.write(body, () => to.destroy())
}
