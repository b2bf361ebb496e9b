import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { errorText } from '../../cluster/text/error-text.ts'
import { joinHostPort } from '../../cluster/text/host-port.ts'
import { backoff, later } from '../../cluster/time.ts'
import { type Clock, withBudget } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import { Notifier } from '../../ports/news.ts'
import type { Reader } from '../core/readers.ts'
import { isSameServer, type Purpose, type SessionFacts, serversFor, sessionVerdict } from '../core/sessions.ts'
import { isServerFrozen } from '../members/probe.ts'
import { RetryingQueue } from '../retrying-queue.ts'
import { encrypt, readGreeting, readRequest, refusal, TlsRefusal } from './login.ts'

/** An address at which the router itself accepts clients. */
export interface SessionAddress {
  readonly host: string
  readonly port: number
  readonly purpose: Purpose
  /** The CA with which the router verifies the servers. */
  readonly serverCa: string | null
}

interface RelayParts {
  readonly clock: Clock
  readonly log: Log
  /** How long a new session waits for a server. */
  readonly holdLimitMs: number
}

/** A connection to a server, from its first packet on. */
interface Link {
  readonly server: Reader
  readonly socket: Socket
}

/** PostgreSQL's default for `authentication_timeout`. */
const REQUEST_MS = 60_000
const CONNECT_MS = 2000
const GREETING_MS = 10_000
const RETRY_MS = 100
const RETRY_MAX_MS = 1000
const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 10_000 }
const BAD_REQUEST = refusal('invalid startup packet')
const NEVER = new AbortController().signal

export const addressText = ({ host, port }: Pick<Reader, 'host' | 'port'>): string => joinHostPort(host, String(port))

export function purposeText(purpose: Purpose): string {
  if (purpose.kind === 'member') return `sessions on ${purpose.member}`
  return purpose.kind === 'primary' ? 'sessions on the primary' : 'sessions on a standby, for readers'
}

/** Tells a relay from another program at its port, by its answer to a packet of length 0. */
export async function isRelayAt({ host, port }: SessionAddress, clock: Clock): Promise<boolean> {
  const answer = await withBudget(clock, GREETING_MS, NEVER, ({ signal }) => {
    const socket = connect({ host, port, signal })
    socket.write(Buffer.alloc(4))
    return buffer(socket).catch(() => null)
  })
  return answer?.equals(BAD_REQUEST) === true
}

/** Gives each client of one address its own connection to a server, and then only copies bytes. So all that a session can do works as at the server. */
export class Relay {
  readonly address: SessionAddress
  readonly #parts: RelayParts
  readonly #listener: Server
  readonly #listening: RetryingQueue
  readonly #changes: Notifier
  readonly #links = new Set<Link>()
  /** The addresses of the servers that are being asked whether they still answer. */
  readonly #probed = new Set<string>()
  #facts: SessionFacts
  #turn = 0
  #lastRefusal = ''

  constructor(address: SessionAddress, facts: SessionFacts, parts: RelayParts) {
    this.address = address
    this.#facts = facts
    this.#parts = parts
    this.#changes = new Notifier(parts.clock)
    this.#listening = new RetryingQueue(addressText(address), parts)
    this.#listener = createServer(SOCKET_OPTIONS, (client) => {
      client.on('error', () => undefined)
      this.#serve(client).catch(() => client.end(BAD_REQUEST).destroySoon())
    })
    this.#listener.on('error', (error) => {
      if (this.#listener.listening) parts.log.error(`${addressText(address)}: ${error.message}`)
    })
  }

  /** Resolves after the first attempt. While another program has the port, more follow. */
  listen(): Promise<boolean> {
    const { host, port, purpose } = this.address
    return this.#listening.runWithRetries(async () => {
      await once(this.#listener.listen({ host, port }), 'listening')
      this.#parts.log.info(`${addressText(this.address)}: ${purposeText(purpose)}`)
    })
  }

  get isFailing(): boolean {
    return this.#listening.isFailing
  }

  /** Takes the router's latest decision, which may end sessions and let waiting ones begin. */
  update(facts: SessionFacts): void {
    const { purpose } = this.address
    const servers = (): string => serversFor(purpose, this.#facts).map(addressText).join()
    const before = servers()
    this.#facts = facts
    for (const server of this.#linkedServers()) {
      const verdict = sessionVerdict(purpose, server, facts)
      if (verdict === 'end') this.#endSessions(server, 'no longer serves this address')
      if (verdict === 'end if frozen') void this.#endIfFrozen(server)
    }
    if (servers() !== before) this.#changes.notifyAll()
  }

  close(): void {
    this.#listening.close()
    this.#listener.close()
    for (const server of this.#linkedServers()) this.#endSessions(server, 'no longer serves this address')
    this.#changes.notifyAll()
  }

  async #serve(client: Socket): Promise<void> {
    const { packet, isCancel } = await this.#within(REQUEST_MS, client, () => readRequest(client))
    if (isCancel) {
      // Only the server that has the session knows its key, and the others ignore the request. The client waits for the end of the connection.
      await Promise.allSettled(this.#linkedServers().map((server) => this.#cancel(server, packet)))
      client.destroy()
      return
    }
    const begun = await this.#begin(client, packet)
    if (typeof begun === 'string') {
      if (begun !== this.#lastRefusal && !client.destroyed)
        this.#parts.log.warning(`${addressText(this.address)}: a client is turned away: ${begun}`)
      this.#lastRefusal = begun
      client.end(refusal(begun)).destroySoon()
      return
    }
    this.#lastRefusal = ''
    const { socket, greeting } = begun
    if (client.destroyed || socket.destroyed) {
      for (const one of [client, socket]) one.destroy()
      return
    }
    // `destroySoon` first delivers what is left, such as the error with which the server has ended the session.
    socket.once('close', () => client.destroySoon())
    client.once('close', () => socket.destroySoon()).write(greeting)
    client.pipe(socket).pipe(client)
  }

  /** Tries servers until one answers the startup message. Nothing has reached the client until then. @returns the reason if none does in time */
  async #begin(client: Socket, startup: Buffer): Promise<{ socket: Socket; greeting: Buffer } | string> {
    const { clock, holdLimitMs } = this.#parts
    const { purpose } = this.address
    const deadline = later(clock.now(), holdLimitMs)
    let failed: readonly Reader[] = []
    let rounds = 0
    let reason = purpose.kind === 'member' ? `${purpose.member} has not answered` : 'the cluster has no primary'
    while (!client.destroyed && this.#listener.listening && clock.now() < deadline) {
      const servers = serversFor(purpose, this.#facts, failed)
      const server = servers[this.#turn++ % servers.length]
      if (!server) {
        // Once the router has given up waiting for a primary, its clients get their errors at once.
        if (this.#facts.route.isHoldExhausted) break
        await this.#changes.next(backoff(RETRY_MS, RETRY_MAX_MS, rounds++), NEVER)
        failed = []
        continue
      }
      const link = this.#connect(server)
      try {
        const socket = await this.#send(link, startup)
        return { socket, greeting: await this.#within(GREETING_MS, socket, () => readGreeting(socket)) }
      } catch (error) {
        link.socket.destroy()
        reason = `${server.member} (${addressText(server)}): ${errorText(error)}`
        if (error instanceof TlsRefusal) break
        failed = [...failed, server]
      }
    }
    return reason
  }

  async #cancel(server: Reader, request: Buffer): Promise<void> {
    const link = this.#connect(server)
    try {
      const socket = await this.#send(link, request)
      await this.#within(CONNECT_MS, socket, () => once(socket.resume(), 'close'))
    } finally {
      link.socket.destroy()
    }
  }

  #connect(server: Reader): Link {
    const link = { server, socket: connect({ host: server.host, port: server.port, ...SOCKET_OPTIONS }) }
    this.#links.add(link)
    link.socket.on('error', () => undefined).once('close', () => this.#links.delete(link))
    return link
  }

  /** @returns the socket on which the server answers */
  async #send({ server, socket }: Link, packet: Buffer): Promise<Socket> {
    const isSettled = (): Promise<unknown> => Promise.race([once(socket, 'connect'), once(socket, 'close')])
    await this.#within(CONNECT_MS, socket, isSettled)
    const secure = await this.#within(GREETING_MS, socket, () => encrypt(socket, server.host, this.address.serverCa))
    secure.write(packet)
    return secure
  }

  /** Destroys the socket if the step takes too long, which makes the step fail. */
  #within<T>(limitMs: number, socket: Socket, step: () => Promise<T>): Promise<T> {
    return withBudget(this.#parts.clock, limitMs, NEVER, async ({ signal }) => {
      const giveUp = (): void => void socket.destroy(new Error(`no answer within ${limitMs / 1000} s`))
      signal.addEventListener('abort', giveUp)
      return step().finally(() => signal.removeEventListener('abort', giveUp))
    })
  }

  #linkedServers(): readonly Reader[] {
    return [...new Map([...this.#links].map(({ server }) => [addressText(server), server])).values()]
  }

  async #endIfFrozen(server: Reader): Promise<void> {
    const address = addressText(server)
    if (this.#probed.has(address)) return
    this.#probed.add(address)
    if (await isServerFrozen(server, this.#parts.clock)) this.#endSessions(server, 'does not answer')
    this.#probed.delete(address)
  }

  #endSessions(server: Reader, because: string): void {
    const links = [...this.#links].filter((link) => isSameServer(link.server, server))
    for (const link of links) {
      this.#links.delete(link)
      link.socket.destroy()
    }
    const ended = `ended ${links.length} sessions on ${server.member}, which ${because}`
    if (links.length > 0) this.#parts.log.info(`${addressText(this.address)}: ${ended}`)
  }
}
