import http from 'node:http'
import https from 'node:https'
import type { Socket } from 'node:net'
import { StringDecoder } from 'node:string_decoder'
import type { Instant } from '../cluster/time.ts'
import { later } from '../cluster/time.ts'
import type { Clock } from '../ports/clock.ts'
import { failureReason, isTimeout } from './failure.ts'
import type { Lookup } from './lookup.ts'
import { RenewingAgent } from './renewing-agent.ts'
import type { TlsOutcome } from './tls.ts'

/** The client adds its own headers, which are the credentials and the user agent. */
export interface HttpRequest {
  readonly method: 'GET' | 'HEAD' | 'OPTIONS' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  readonly url: string | URL
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
  /** A read normally carries no credentials. This one does, because the server answers it, or all of it, only to authenticated callers. */
  readonly needsCredentials?: true
}

/** The limits of one request. There is no default timeout, so each caller states its deadline. */
export interface HttpLimits {
  /** The whole answer must have arrived by then. For a stream, only the headers must. */
  readonly deadline: Instant
  /** The time to connect, including the TLS handshake. Without it only `deadline` applies. */
  readonly connectMs?: number
  readonly signal: AbortSignal
  /** A longer body fails the request. The default is 8 MiB. */
  readonly maxBodyBytes?: number
}

export type HttpHeaders = Readonly<Record<string, string | undefined>>

/**
 * The request got no usable answer. `sent` is false only if no byte of it can have reached a server, so that it cannot have had an effect.
 * `stale` marks a keep-alive connection that the server had closed, so a retry on a new one is worthwhile.
 */
export interface HttpFailure {
  readonly kind: 'failed'
  readonly reason: string
  readonly sent: boolean
  readonly stale: boolean
  /** The deadline of a `request` has passed, so a retry with the same deadline is useless. */
  readonly timedOut?: true
}

/** Any HTTP status counts as a response. The caller decides what it means. */
export interface HttpResponse {
  readonly kind: 'response'
  readonly status: number
  /** Names in lower case; repeated ones joined by `, `. */
  readonly headers: HttpHeaders
  readonly body: string
}

export interface HttpStream {
  readonly kind: 'stream'
  readonly status: number
  readonly headers: HttpHeaders
  /** Yields text as it arrives, and never splits a character. The iteration ends without an error when the connection ends. */
  readonly chunks: AsyncIterable<string>
  close(): void
}

export interface HttpClient {
  /** Never throws. A refused connection, a timeout and a broken answer are returned as an `HttpFailure`. */
  request(request: HttpRequest, limits: HttpLimits): Promise<HttpResponse | HttpFailure>
  /** Works like `request`, but yields the body as it arrives, until `limits.signal` aborts. */
  stream(request: HttpRequest, limits: HttpLimits): Promise<HttpStream | HttpFailure>
  /** Closes all connections, which fails the requests in flight. */
  close(): void
}

export interface HttpClientOptions {
  /** Called for each new connection. */
  readonly tls?: () => TlsOutcome
  /** These are sent as basic authentication with requests that change something. Plain reads do not need them. */
  readonly credentials?: { readonly username: string; readonly password: string } | null
  readonly userAgent: string
  readonly lookup?: Lookup
  /** The idle time before TCP keep-alive sends its ten probes, 1 s apart. The default is 20 s. */
  readonly probeAfterMs?: number
}

const READS: readonly HttpRequest['method'][] = ['GET', 'HEAD', 'OPTIONS']
export const PROBE_AFTER_MS = 20_000
const DEFAULT_MAX_BODY_BYTES = 8 * 1024 * 1024
/** The time to connect to one address of a name before the next is tried. Node's default of 250 ms is too little for a distant or busy server. */
export const ADDRESS_ATTEMPT_MS = 1000

/** Creates an HTTP client with its own pool of keep-alive connections. Each group of peers has one. */
export function createHttpClient(options: HttpClientOptions, clock: Clock): HttpClient {
  return new PooledHttpClient(options, clock)
}

class PooledHttpClient implements HttpClient {
  readonly #options: HttpClientOptions
  readonly #clock: Clock
  readonly #plain: http.Agent
  #secure: RenewingAgent | undefined

  constructor(options: HttpClientOptions, clock: Clock) {
    this.#options = options
    this.#clock = clock
    this.#plain = new http.Agent(this.#pool())
  }

  async request(request: HttpRequest, limits: HttpLimits): Promise<HttpResponse | HttpFailure> {
    const time = this.#clock.deadline(limits.deadline, limits.signal)
    try {
      const opened = await this.#open(request, limits, time.signal)
      if (opened.kind === 'failed') return markTimeout(opened, time.signal)
      const body = await readBody(opened.message, limits.maxBodyBytes ?? DEFAULT_MAX_BODY_BYTES)
      if (body.kind === 'failed')
        return markTimeout({ ...body, reason: failureReason(body.error, time.signal) }, time.signal)
      return { kind: 'response', status: opened.status, headers: opened.headers, body: body.text }
    } finally {
      time.done()
    }
  }

  async stream(request: HttpRequest, limits: HttpLimits): Promise<HttpStream | HttpFailure> {
    const head = this.#clock.deadline(limits.deadline, limits.signal)
    const opened = await this.#open(request, limits, head.signal)
    head.done()
    if (opened.kind === 'failed') return opened
    const { message } = opened
    const close = (): void => {
      message.destroy()
    }
    if (limits.signal.aborted) close()
    limits.signal.addEventListener('abort', close, { once: true })
    message.once('close', () => limits.signal.removeEventListener('abort', close))
    return { kind: 'stream', status: opened.status, headers: opened.headers, chunks: textChunks(message), close }
  }

  close(): void {
    this.#plain.destroy()
    this.#secure?.destroy()
  }

  /** Sends the request and waits for the headers of the answer. `signal` can abort both steps. */
  async #open(request: HttpRequest, limits: HttpLimits, signal: AbortSignal): Promise<Opened | HttpFailure> {
    const url = typeof request.url === 'string' ? parseUrl(request.url) : request.url
    if (!url) return notSent('not a URL')
    const agent = this.#agentFor(url)
    if (typeof agent === 'string') return notSent(agent)
    if (signal.aborted) return notSent(failureReason(signal.reason, signal))
    return this.#send(url, agent, request, limits, signal)
  }

  #send(
    url: URL,
    agent: http.Agent,
    request: HttpRequest,
    limits: HttpLimits,
    signal: AbortSignal,
  ): Promise<Opened | HttpFailure> {
    return new Promise((resolve) => {
      let connected = false
      const outgoing = (url.protocol === 'https:' ? https : http).request(url, {
        method: request.method,
        headers: this.#headers(request),
        agent,
        // This keeps Node.js from sending a user name and password that are part of the URL.
        auth: '',
      })
      const connecting = limits.connectMs === undefined ? undefined : this.#connectLimit(limits.connectMs, outgoing)
      const cancel = (): void => void outgoing.destroy(abortError(signal))
      const settle = (outcome: Opened | HttpFailure): void => {
        connecting?.done()
        signal.removeEventListener('abort', cancel)
        resolve(outcome)
      }
      signal.addEventListener('abort', cancel, { once: true })
      outgoing.on('socket', (socket) =>
        whenConnected(socket, url.protocol === 'https:', () => {
          connected = true
          connecting?.done()
          socket.setKeepAlive(true, this.#options.probeAfterMs ?? PROBE_AFTER_MS)
        }),
      )
      outgoing.on('error', (error: NodeJS.ErrnoException) => {
        const stale = outgoing.reusedSocket && (error.code === 'ECONNRESET' || error.code === 'EPIPE')
        settle({ kind: 'failed', reason: failureReason(error, signal), sent: connected, stale })
      })
      outgoing.on('response', (message) => {
        // The signal also covers the body: an abort destroys the message while it is being read.
        const cut = (): void => void message.destroy(abortError(signal))
        signal.addEventListener('abort', cut, { once: true })
        message.once('close', () => signal.removeEventListener('abort', cut))
        settle({ kind: 'opened', status: message.statusCode ?? 0, headers: plainHeaders(message), message })
      })
      outgoing.end(request.body)
    })
  }

  /** Destroys the request after `ms`, unless `done` is called first. */
  #connectLimit(ms: number, outgoing: http.ClientRequest): { readonly done: () => void } {
    const limit = this.#clock.deadline(later(this.#clock.now(), ms))
    limit.signal.addEventListener('abort', () => outgoing.destroy(new Error('connecting timed out')), { once: true })
    return limit
  }

  #headers(request: HttpRequest): Record<string, string> {
    const { credentials, userAgent } = this.#options
    const headers: Record<string, string> = { 'user-agent': userAgent, ...request.headers }
    if (credentials && (request.needsCredentials || !READS.includes(request.method)))
      headers['authorization'] ??= basicAuthorization(credentials)
    if (request.body !== undefined) headers['content-length'] = String(Buffer.byteLength(request.body))
    else if (request.method !== 'GET' && request.method !== 'HEAD') headers['content-length'] = '0'
    return headers
  }

  /** Returns the connection pool for the URL's scheme, or why there is none, such as an unreadable certificate. */
  #agentFor(url: URL): http.Agent | string {
    if (url.protocol === 'http:') return this.#plain
    if (url.protocol !== 'https:') return `not an HTTP URL: ${url.protocol}`
    if (this.#secure) return this.#secure
    const opened = RenewingAgent.open(this.#pool(), this.#options.tls ?? defaultTls)
    if (typeof opened !== 'string') this.#secure = opened
    return opened
  }

  #pool(): https.AgentOptions {
    const { lookup } = this.#options
    return {
      keepAlive: true,
      keepAliveMsecs: this.#options.probeAfterMs ?? PROBE_AFTER_MS,
      scheduling: 'lifo',
      // The Kubernetes operator has many requests under way at once. Each socket that is not kept costs a TLS handshake.
      maxFreeSockets: 64,
      autoSelectFamilyAttemptTimeout: ADDRESS_ATTEMPT_MS,
      ...(lookup ? { lookup } : {}),
    }
  }
}

interface Opened {
  readonly kind: 'opened'
  readonly status: number
  readonly headers: HttpHeaders
  readonly message: http.IncomingMessage
}

export function basicAuthorization({ username, password }: NonNullable<HttpClientOptions['credentials']>): string {
  return `Basic ${Buffer.from(`${username}:${password}`, 'utf8').toString('base64')}`
}

function defaultTls(): TlsOutcome {
  return { kind: 'tls', settings: { rejectUnauthorized: true } }
}

function abortError(signal: AbortSignal): Error {
  return signal.reason instanceof Error ? signal.reason : new Error('cancelled')
}

function markTimeout(failure: HttpFailure, signal: AbortSignal): HttpFailure {
  return isTimeout(signal.reason) ? { ...failure, timedOut: true } : failure
}

function notSent(reason: string): HttpFailure {
  return { kind: 'failed', reason, sent: false, stale: false }
}

function parseUrl(text: string): URL | undefined {
  return URL.canParse(text) ? new URL(text) : undefined
}

function whenConnected(socket: Socket, secure: boolean, then: () => void): void {
  if (!socket.connecting && (!secure || !(socket as { secureConnecting?: boolean }).secureConnecting)) then()
  else socket.once(secure ? 'secureConnect' : 'connect', then)
}

function plainHeaders(message: http.IncomingMessage): HttpHeaders {
  return Object.fromEntries(
    Object.entries(message.headers).map(([name, value]) => [name, Array.isArray(value) ? value.join(', ') : value]),
  )
}

type Body =
  | { readonly kind: 'text'; readonly text: string }
  | (Omit<HttpFailure, 'reason'> & { readonly error: unknown })

/** Reads the body through stream events, because an async iterator would add about a tenth to the CPU time of a heartbeat. */
function readBody(message: http.IncomingMessage, maxBytes: number): Promise<Body> {
  return new Promise((resolve) => {
    const pieces: Buffer[] = []
    let bytes = 0
    const fail = (error: unknown): void => resolve({ kind: 'failed', error, sent: true, stale: false })
    const closed = (): void => {
      if (!message.readableEnded)
        fail(message.errored ?? new Error('the connection was closed before the answer ended'))
    }
    if (message.destroyed) return closed()
    message.on('data', (piece: Buffer) => {
      bytes += piece.length
      if (bytes <= maxBytes) return void pieces.push(piece)
      fail(new Error(`the answer is longer than ${maxBytes} bytes`))
      message.destroy()
    })
    message.on('end', () => resolve({ kind: 'text', text: Buffer.concat(pieces).toString('utf8') }))
    message.on('error', fail)
    message.on('close', closed)
  })
}

async function* textChunks(message: http.IncomingMessage): AsyncGenerator<string> {
  const decoder = new StringDecoder('utf8')
  try {
    for await (const piece of message as AsyncIterable<Buffer>) {
      const text = decoder.write(piece)
      if (text !== '') yield text
    }
  } catch {
    // A stream ends when its connection does. The reason makes no difference to the reader.
  }
}
