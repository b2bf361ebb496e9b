import { connect as connectPlain, isIP, type Socket } from 'node:net'
import { connect as connectSecure } from 'node:tls'
import type { Instant } from '../../../cluster/time.ts'
import { failureReason } from '../../../http/failure.ts'
import type { TlsSettings } from '../../../http/tls.ts'
import type { Budget, Clock } from '../../../ports/clock.ts'
import { Frames } from './frames.ts'
import { JuteReader, JuteWriter, MalformedAnswerError } from './jute.ts'
import { type Hello, hello, REQUEST, readWelcome, type Welcome, ZK_ERROR } from './protocol.ts'

/** One address of one server. */
export interface Server {
  readonly name: string
  readonly address: string
  readonly port: number
}

export type Reply =
  | {
      readonly kind: 'reply'
      /** The error code; 0 if there is none. */
      readonly fault: number
      /** ZooKeeper's transaction ID of the last change that the server knew of. */
      readonly zxid: bigint
      readonly body: JuteReader
      readonly sentAt: Instant
    }
  /** `sent`: the request may have had an effect. */
  | { readonly kind: 'lost'; readonly reason: string; readonly sent: boolean }

export type Opened =
  | { readonly kind: 'open'; readonly connection: Connection; readonly welcome: Welcome; readonly sentAt: Instant }
  | { readonly kind: 'failed'; readonly reason: string }

interface PendingRequest {
  readonly xid: number
  readonly sentAt: Instant
  readonly answer: (reply: Reply) => void
}

interface Deps {
  readonly clock: Clock
  /** This is called for each answer, with the server's newest zxid and the time at which the request was sent. */
  readonly onAnswer?: (from: Connection, zxid: bigint, sentAt: Instant) => void
}

/**
 * An xid is the number by which an answer names its request. These xids are reserved, and belong to no ordinary
 * request.
 */
const XID = { event: -1, ping: -2, auth: -4 } as const

/** One connection to one server. Answers come in the order of the requests, and the first malformed one closes the connection. */
export class Connection {
  readonly server: string
  /** Why there is no connection any more. */
  ended: string | null = null
  readonly #socket: Socket
  readonly #clock: Clock
  readonly #onAnswer: Deps['onAnswer']
  readonly #watchers = new Set<(path: string) => void>()
  readonly #frames = new Frames()
  readonly #end = new AbortController()
  #pendingRequests: PendingRequest[] = []
  /** When each unanswered ping was sent, oldest first. */
  #pings: Instant[] = []
  #auth: PendingRequest | null = null
  #lastXid = 0
  /** This is set until the first frame arrives, which is the answer to the handshake (the welcome). */
  #onWelcome: ((welcome: Welcome) => void) | null = null

  private constructor(socket: Socket, server: string, { clock, onAnswer }: Deps) {
    this.#socket = socket
    this.#clock = clock
    this.#onAnswer = onAnswer
    this.server = server
    socket.on('data', (piece: Buffer) => this.#read(piece))
    socket.on('error', (error) => this.close(failureReason(error)))
    socket.on('close', () => this.close('the server has closed the connection'))
  }

  /** Connects, and makes the handshake that creates or resumes a session. */
  static async open(
    { address, port, name }: Server,
    tls: TlsSettings | null,
    greeting: Hello,
    deps: Deps & { readonly budget: Budget },
  ): Promise<Opened> {
    const { clock, budget } = deps
    const server = `${name.includes(':') ? `[${name}]` : name}:${port}`
    const serverName = isIP(name) === 0 ? { servername: name } : {}
    const place = { host: address, port }
    const socket = tls ? connectSecure({ ...tls, ...serverName, ...place }) : connectPlain(place)
    socket.setNoDelay(true)
    const connection = new Connection(socket, server, deps)
    let sentAt = clock.now()
    socket.once(tls ? 'secureConnect' : 'connect', () => {
      sentAt = clock.now()
      socket.write(hello(greeting))
    })
    const welcome = await new Promise<Welcome | null>((resolve) => {
      connection.#onWelcome = resolve
      connection.gone.addEventListener('abort', () => resolve(null), { once: true })
      const giveUp = (): void => connection.close('no answer in time')
      if (budget.signal.aborted) giveUp()
      else budget.signal.addEventListener('abort', giveUp, { once: true, signal: connection.gone })
    })
    if (welcome) return { kind: 'open', connection, welcome, sentAt }
    return { kind: 'failed', reason: `ZooKeeper ${server}: ${connection.ended}` }
  }

  /** Aborts when the connection ends. */
  get gone(): AbortSignal {
    return this.#end.signal
  }

  /** Since when the server owes an answer; `null`: it owes none. */
  get unansweredSince(): Instant | null {
    const owed = [this.#pendingRequests[0]?.sentAt, this.#pings[0], this.#auth?.sentAt].filter((at) => at !== undefined)
    return owed.length > 0 ? (Math.min(...owed) as Instant) : null
  }

  /** Reports the whole path of each watch event. @returns what ends the subscription */
  onEvent(watcher: (path: string) => void): () => void {
    this.#watchers.add(watcher)
    return () => this.#watchers.delete(watcher)
  }

  /** Sends one request. If the budget ends first, the answer counts as `lost`, and the connection stays open. */
  call(type: number, body: Buffer, budget: Budget): Promise<Reply> {
    if (budget.signal.aborted) return Promise.resolve({ kind: 'lost', reason: 'no time is left', sent: false })
    this.#lastXid = (this.#lastXid % 0x7ffffff0) + 1
    return this.#send(this.#lastXid, type, body, budget, (waiting) => this.#pendingRequests.push(waiting))
  }

  /** @returns the answer, without a body */
  authenticate(scheme: string, credential: string, budget: Budget): Promise<Reply> {
    const body = new JuteWriter().int(0).text(scheme).text(credential).bytes()
    return this.#send(XID.auth, REQUEST.auth, body, budget, (waiting) => {
      this.#auth = waiting
    })
  }

  ping(): void {
    if (this.ended !== null) return
    this.#pings.push(this.#clock.now())
    this.#socket.write(new JuteWriter().int(XID.ping).int(REQUEST.ping).frame())
  }

  /** Closes the connection, and fails every request that still waits for its answer. */
  close(reason: string): void {
    if (this.ended !== null) return
    this.ended = reason
    this.#socket.destroy()
    const waiting = this.#auth ? [...this.#pendingRequests, this.#auth] : this.#pendingRequests
    this.#pendingRequests = []
    for (const { answer } of waiting) {
      answer({ kind: 'lost', reason: `ZooKeeper ${this.server}: ${reason}`, sent: true })
    }
    this.#end.abort()
  }

  /** Ends the session too, so its ephemeral znodes vanish at once. */
  async leave(budget: Budget): Promise<void> {
    await this.call(REQUEST.closeSession, Buffer.alloc(0), budget)
    this.close('closed by us')
  }

  #send(
    xid: number,
    type: number,
    body: Buffer,
    { signal }: Budget,
    remember: (waiting: PendingRequest) => void,
  ): Promise<Reply> {
    if (this.ended !== null) return Promise.resolve({ kind: 'lost', reason: this.ended, sent: false })
    return new Promise((resolve) => {
      const giveUp = (): void => {
        resolve({ kind: 'lost', reason: `ZooKeeper ${this.server}: no answer in time`, sent: true })
      }
      signal.addEventListener('abort', giveUp, { once: true })
      const answer = (reply: Reply): void => {
        signal.removeEventListener('abort', giveUp)
        resolve(reply)
      }
      remember({ xid, sentAt: this.#clock.now(), answer })
      this.#socket.write(new JuteWriter().int(xid).int(type).raw(body).frame())
    })
  }

  #read(piece: Buffer): void {
    try {
      for (const frame of this.#frames.push(piece)) {
        if (this.ended !== null) return
        if (this.#onWelcome) {
          this.#onWelcome(readWelcome(frame))
          this.#onWelcome = null
        } else this.#handleFrame(new JuteReader(frame))
      }
    } catch (error) {
      if (!(error instanceof MalformedAnswerError)) throw error
      this.close(`the server has sent ${error.message}`)
    }
  }

  #handleFrame(body: JuteReader): void {
    const [xid, zxid, fault] = [body.int(), body.long(), body.int()]
    if (xid === XID.event) {
      // The kind of the change and the state of the session are not needed.
      body.int()
      body.int()
      const path = body.text()
      for (const watcher of this.#watchers) watcher(path)
      return
    }
    const sentAt = xid === XID.ping ? this.#pings.shift() : this.#resolveRequest(xid, { fault, zxid, body })
    if (sentAt === undefined) throw new MalformedAnswerError(`an answer to nothing that was asked: ${xid}`)
    // Any answer shows that the session was alive when the request was sent, except the one that says it has expired.
    if (fault !== ZK_ERROR.sessionExpired) this.#onAnswer?.(this, zxid, sentAt)
  }

  /** Passes an answer to its request. Returns when that request was sent, or `undefined` if the answer belongs to none that is due. */
  #resolveRequest(
    xid: number,
    content: Pick<Extract<Reply, { kind: 'reply' }>, 'fault' | 'zxid' | 'body'>,
  ): Instant | undefined {
    const waiting = xid === XID.auth ? this.#auth : this.#pendingRequests.shift()
    if (xid === XID.auth) this.#auth = null
    if (waiting?.xid !== xid) return undefined
    waiting.answer({ kind: 'reply', sentAt: waiting.sentAt, ...content })
    return waiting.sentAt
  }
}
