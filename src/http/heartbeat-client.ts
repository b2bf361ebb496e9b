import { setMaxListeners } from 'node:events'
import { connect, isIP, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { type Instant, LONG_AGO, later } from '../cluster/time.ts'
import type { Budget, Clock } from '../ports/clock.ts'
import type { MemberReply } from '../ports/insight.ts'
import { type Parsed, parseAnswer } from './answer.ts'
import { ADDRESS_ATTEMPT_MS, basicAuthorization, type HttpClientOptions, PROBE_AFTER_MS } from './client.ts'
import { failureReason } from './failure.ts'
import { type ClientTlsContext, tlsContextFor } from './renewing-agent.ts'

/*
 * This client sends the heartbeats of fast failover, which are small POSTs that go out several times a second. With node:http they took most of an
 * idle leader's CPU.
 *
 * Invariant: a request is written once, and gets no other request's answer. A connection carries one request at a time, and is used
 * again only after exactly one whole answer. A timeout, an abort or a byte that no request waits for destroys it.
 *
 * The client keeps no timers: each new request ends the earlier requests that are overdue. A caller that waits for the answer passes a signal that
 * aborts at the deadline, as `withBudget` does.
 */

const ANSWER_MAX_BYTES = 64 * 1024
/** A connection that was idle for longer is not used again, because the server may be closing it. */
const IDLE_MAX_MS = 30_000

type Options = Required<Pick<HttpClientOptions, 'tls' | 'credentials' | 'userAgent'>>

interface Connection {
  readonly socket: Socket
  readonly apiUrl: string
  /** Every request begins with this text, which ends before the value of Content-Length. */
  readonly head: string
  received: string
  /** The deadline of its request, or the end of its idle time. */
  expiresAt: Instant
  /** The signal of the last request. Its listener stays attached, because heartbeats share one signal. */
  signal: AbortSignal | null
  readonly onAbort: () => void
  /** Ends the request that is under way; `null`: the connection is idle. */
  settle: ((reply: MemberReply) => void) | null
}

export class HeartbeatClient {
  readonly #path: string
  readonly #options: Options
  readonly #clock: Clock
  readonly #connections = new Set<Connection>()
  /** All connections can share this buffer, because each read is copied out of it at once. */
  readonly #buffer = Buffer.allocUnsafe(4096)
  #tls: ClientTlsContext | null = null

  constructor(path: string, options: Options, clock: Clock) {
    this.#path = path
    this.#options = options
    this.#clock = clock
  }

  /**
   * Sends one request, on an idle connection to that server if there is one. It never rejects: a failure is the reply `silent`.
   */
  post(apiUrl: string, body: string, { deadline, signal }: Budget): Promise<MemberReply> {
    const now = this.#clock.now()
    if (signal.aborted || deadline <= now)
      return Promise.resolve(noAnswer(signal.aborted ? failureReason(null, signal) : 'timed out'))
    let idle: Connection | null = null
    for (const one of this.#connections) {
      if (one.expiresAt <= now) this.#drop(one, 'timed out')
      else if (one.apiUrl === apiUrl && !one.settle) idle ??= one
    }
    const connection = idle ?? this.#open(apiUrl)
    if (typeof connection === 'string') return Promise.resolve(noAnswer(connection))
    connection.expiresAt = deadline
    if (connection.signal !== signal) listenForAbort(connection, signal)
    const { socket, head } = connection
    const request = `${head}${Buffer.byteLength(body)}\r\n\r\n${body}`
    return new Promise((resolve) => {
      connection.settle = resolve
      // The request holds the password, so it is sent only after the server's certificate has been checked.
      if (idle) socket.write(request)
      else socket.once('encrypted' in socket ? 'secureConnect' : 'connect', () => socket.write(request))
    })
  }

  /** Closing fails the requests in flight. */
  close(): void {
    for (const connection of this.#connections) this.#drop(connection, 'cancelled')
  }

  /** @returns the connection, or the reason for a failure */
  #open(apiUrl: string): Connection | string {
    const url = URL.canParse(apiUrl) ? new URL(apiUrl) : null
    if (url?.protocol !== 'http:' && url?.protocol !== 'https:') return 'its REST address is not an HTTP URL'
    const tls = url.protocol === 'https:' ? this.#currentTls() : null
    if (typeof tls === 'string') return tls
    const host = url.hostname.replaceAll(/^\[|\]$/g, '')
    const callback = (bytes: number): boolean => {
      this.#receive(connection, this.#buffer.toString('latin1', 0, bytes))
      return true
    }
    const options = {
      host,
      port: Number(url.port || (tls ? 443 : 80)),
      autoSelectFamilyAttemptTimeout: ADDRESS_ATTEMPT_MS,
      onread: { buffer: this.#buffer, callback },
    }
    const name = isIP(host) ? {} : { servername: host }
    const socket = tls
      ? connectTls({ ...options, ...name, ...tls.settings, secureContext: tls.secureContext })
      : connect(options)
    const head = this.#head(url.host)
    const onAbort = (): void => {
      if (connection.settle) this.#drop(connection, failureReason(null, connection.signal ?? undefined))
    }
    const connection: Connection = {
      socket,
      apiUrl,
      head,
      onAbort,
      received: '',
      expiresAt: LONG_AGO,
      signal: null,
      settle: null,
    }
    socket.setNoDelay(true).setKeepAlive(true, PROBE_AFTER_MS).unref()
    const ended = (): void => {
      this.#handleAnswer(connection, parseAnswer(connection.received, true))
      this.#drop(connection, 'the connection was closed before the answer ended')
    }
    socket.on('error', (error) => this.#drop(connection, failureReason(error)))
    socket.on('end', ended).on('close', ended)
    this.#connections.add(connection)
    return connection
  }

  /** Reads the TLS files. Halfway through a certificate renewal the certificate does not fit the key, and then the former pair is used. */
  #currentTls(): ClientTlsContext | string {
    const fresh = tlsContextFor(this.#options.tls(), this.#tls)
    if (typeof fresh !== 'string') this.#tls = fresh
    return this.#tls ?? fresh
  }

  #head(host: string): string {
    const { userAgent, credentials } = this.#options
    return [
      `POST ${this.#path} HTTP/1.1`,
      `Host: ${host}`,
      `User-Agent: ${userAgent}`,
      ...(credentials ? [`Authorization: ${basicAuthorization(credentials)}`] : []),
      'Connection: keep-alive',
      'Content-Length: ',
    ].join('\r\n')
  }

  #receive(connection: Connection, text: string): void {
    connection.received += text
    // Bytes that no request waits for end the connection too. The reason then reaches no caller.
    if (!connection.settle || connection.received.length > ANSWER_MAX_BYTES)
      this.#drop(connection, `the answer is longer than ${ANSWER_MAX_BYTES} bytes`)
    else this.#handleAnswer(connection, parseAnswer(connection.received, false))
  }

  #handleAnswer(connection: Connection, parsed: Parsed): void {
    if (parsed.kind === 'incomplete') return
    if (parsed.kind === 'malformed') return this.#drop(connection, 'the answer is not HTTP')
    const now = this.#clock.now()
    if (connection.expiresAt <= now) return this.#drop(connection, 'timed out')
    connection.received = ''
    connection.expiresAt = later(now, IDLE_MAX_MS)
    settle(connection, { kind: 'answered', status: parsed.status, body: parsed.body })
    if (!parsed.isReusable) this.#drop(connection, '')
  }

  #drop(connection: Connection, reason: string): void {
    this.#connections.delete(connection)
    connection.socket.destroy()
    connection.signal?.removeEventListener('abort', connection.onAbort)
    settle(connection, noAnswer(reason))
  }
}

function listenForAbort(connection: Connection, signal: AbortSignal): void {
  connection.signal?.removeEventListener('abort', connection.onAbort)
  connection.signal = signal
  setMaxListeners(0, signal)
  signal.addEventListener('abort', connection.onAbort)
}

function settle(connection: Connection, reply: MemberReply): void {
  connection.settle?.(reply)
  connection.settle = null
}

function noAnswer(reason: string): MemberReply {
  return { kind: 'silent', reason }
}
