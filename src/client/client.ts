import { request as httpRequest } from 'node:http'
import { request as httpsRequest, type RequestOptions } from 'node:https'
import type {
  BackupOrder,
  Backups,
  ClusterState,
  ClusterTopology,
  DynamicConfig,
  DynamicConfigPatch,
  FailoverRequest,
  History,
  Journal,
  MemberReport,
  MemberStatus,
  ReinitializeRequest,
  RestartRequest,
  SwitchoverRequest,
} from './rest-types.ts'

/** Says how to reach one member's REST server, and how to authenticate to it. */
export interface MatriarchClientOptions {
  /** Scheme, host and port: `http://192.0.2.1:8008`. */
  readonly url: string
  /** Those of `restapi.authentication`. Without them a member refuses changes, and hides what may be secret. */
  readonly credentials?: { readonly username: string; readonly password: string }
  /** Certificates and keys are PEM texts, not file names. */
  readonly tls?: {
    readonly ca?: string
    readonly cert?: string
    readonly key?: string
    readonly passphrase?: string
    /** The host name that the certificate must have, if `url` has another name or an IP address. */
    readonly servername?: string
    /** Accepts any certificate. */
    readonly insecure?: boolean
  }
  /** How long one whole request may take, in milliseconds. The default is 10,000. */
  readonly timeoutMs?: number
  /** A larger answer rejects with `UnreachableError`. The default is 16 MiB. */
  readonly maxAnswerBytes?: number
}

/** These options apply to one call. */
export interface CallOptions {
  readonly signal?: AbortSignal
  /** This overrides the client's timeout. */
  readonly timeoutMs?: number
}

export type * from './rest-types.ts'

/** `[timeline, LSN in bytes, reason, time stamp, new leader]`; the last two may be missing. */
export type HistoryRow = History[number]

/** The server's answer to a request that changes something. The text says what it did. */
export interface Answer {
  readonly status: number
  readonly text: string
}

/** The server answered with an error. */
export class RefusedError extends Error {
  readonly status: number
  readonly body: string
  constructor(status: number, body: string) {
    super(`the server answered ${status}: ${body.trim()}`)
    this.name = 'RefusedError'
    this.status = status
    this.body = body
  }
}

/** There was no usable answer. A request that changes something may have been carried out all the same. */
export class UnreachableError extends Error {
  constructor(message: string, cause?: unknown) {
    super(message, { cause })
    this.name = 'UnreachableError'
  }
}

const TIMEOUT_MS = 10_000
/** The timeout for a switchover or a restart, which the server answers only when it is over. */
const LONG_MS = 300_000
const BODY_MAX = 16 * 1024 * 1024

/**
 * Talks to the REST server of one member (docs/openapi.yaml). Methods reject with `RefusedError` or `UnreachableError`,
 * or with the reason of the given signal.
 */
export class MatriarchClient {
  readonly #options: MatriarchClientOptions
  readonly #url: URL

  /** @throws {TypeError} if the address is no HTTP or HTTPS URL */
  constructor(options: MatriarchClientOptions | string) {
    this.#options = typeof options === 'string' ? { url: options } : options
    this.#url = new URL(this.#options.url)
    if (!['http:', 'https:'].includes(this.#url.protocol)) throw new TypeError(`${this.#options.url} is not http(s)`)
  }

  status(options?: CallOptions): Promise<MemberStatus> {
    return this.#read('/patroni', options)
  }

  cluster(options?: CallOptions): Promise<ClusterTopology> {
    return this.#read('/cluster', options)
  }

  /** Returns the member's status, with its disks, slots and long operations. */
  report(options?: CallOptions): Promise<MemberReport> {
    return this.#read('/dashboard/member', options)
  }

  /** Returns what `matriarchctl status` shows, as this member sees it: problems, and the forecast for the loss of each host. */
  state(options?: CallOptions): Promise<ClusterState> {
    return this.#read('/dashboard/state', options)
  }

  history(options?: CallOptions): Promise<History> {
    return this.#read('/history', options)
  }

  /** @param since records that ended before this time are left out */
  journal(since?: Date, options?: CallOptions): Promise<Journal> {
    return this.#read(since ? `/journal?since=${since.getTime()}` : '/journal', options)
  }

  configuration(options?: CallOptions): Promise<DynamicConfig> {
    return this.#read('/config', options)
  }

  /** Has the member check itself now, as for `matriarchctl doctor`. The fields may change between releases. */
  checkup(options?: CallOptions): Promise<{ readonly checkup: Readonly<Record<string, unknown>> | null }> {
    return this.#read('/checkup', options)
  }

  /** Returns the metrics in Prometheus' text format. */
  async metrics(options?: CallOptions): Promise<string> {
    return (await this.#ask('GET', '/metrics', undefined, options)).text
  }

  /** Tells whether a health check passes, such as `/primary` or `/replica?lag=10MB`. */
  async isHealthy(check: `/${string}`, options?: CallOptions): Promise<boolean> {
    return (await this.#send('GET', check, undefined, options)).status === 200
  }

  /**
   * Merges `changes` into the dynamic configuration; a `null` removes a key.
   * @returns the whole new configuration
   */
  async configure(changes: DynamicConfigPatch, options?: CallOptions): Promise<DynamicConfig> {
    return parsed(await this.#ask('PATCH', '/config', changes, options)) as DynamicConfig
  }

  /** Resolves when another member leads, and rejects if the request is refused. */
  switchover(request: SwitchoverRequest, options?: CallOptions): Promise<Answer> {
    return this.#ask('POST', '/switchover', request, { timeoutMs: LONG_MS, ...options })
  }

  cancelSwitchover(options?: CallOptions): Promise<Answer> {
    return this.#ask('DELETE', '/switchover', undefined, options)
  }

  failover(request: FailoverRequest, options?: CallOptions): Promise<Answer> {
    return this.#ask('POST', '/failover', request, { timeoutMs: LONG_MS, ...options })
  }

  /** Resolves when PostgreSQL runs again, or when the restart is scheduled. */
  restart(request: RestartRequest = {}, options?: CallOptions): Promise<Answer> {
    return this.#ask('POST', '/restart', request, { timeoutMs: LONG_MS, ...options })
  }

  cancelRestart(options?: CallOptions): Promise<Answer> {
    return this.#ask('DELETE', '/restart', undefined, options)
  }

  reinitialize(request: ReinitializeRequest = {}, options?: CallOptions): Promise<Answer> {
    return this.#ask('POST', '/reinitialize', request, options)
  }

  /** Call this on the leader. It is refused with 404 if the cluster makes no backups. */
  backups(options?: CallOptions): Promise<Backups> {
    return this.#read('/backups', options)
  }

  /** Resolves when the ordered backup or other work has begun. For `archive` it resolves when the WAL is archived. */
  orderBackup(order: BackupOrder, options?: CallOptions): Promise<Answer> {
    return this.#ask('POST', '/backups', order, options)
  }

  /** Call this on the leader. It gives the superuser the password of that member's configuration. */
  setSuperuserPassword(options?: CallOptions): Promise<Answer> {
    return this.#ask('POST', '/superuser-password', undefined, options)
  }

  reload(options?: CallOptions): Promise<Answer> {
    return this.#ask('POST', '/reload', undefined, options)
  }

  async #read<T>(path: string, options?: CallOptions): Promise<T> {
    return parsed(await this.#ask('GET', path, undefined, options)) as T
  }

  async #ask(method: string, path: string, body?: unknown, options?: CallOptions): Promise<Answer> {
    const answer = await this.#send(method, path, body, options)
    if (answer.status < 200 || answer.status > 299) throw new RefusedError(answer.status, answer.text)
    return answer
  }

  #send(method: string, path: string, body: unknown, options: CallOptions = {}): Promise<Answer> {
    const { credentials, tls, timeoutMs = TIMEOUT_MS, maxAnswerBytes = BODY_MAX } = this.#options
    const limitMs = options.timeoutMs ?? timeoutMs
    const limit = AbortSignal.timeout(limitMs)
    const signal = options.signal ? AbortSignal.any([options.signal, limit]) : limit
    const content = body === undefined ? null : JSON.stringify(body)
    const settings: RequestOptions = {
      method,
      signal,
      headers:
        content === null ? {} : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(content) },
      ...(credentials ? { auth: `${credentials.username}:${credentials.password}` } : {}),
      ...(tls ? { ca: tls.ca, cert: tls.cert, key: tls.key, passphrase: tls.passphrase } : {}),
      ...(tls?.servername ? { servername: tls.servername } : {}),
      ...(tls?.insecure ? { rejectUnauthorized: false } : {}),
    }
    const url = new URL(path, this.#url)
    return new Promise((resolve, reject) => {
      const fail = (error: Error): void => {
        if (options.signal?.aborted) reject(options.signal.reason as Error)
        else if (limit.aborted) reject(new UnreachableError(`${url.href}: no answer within ${limitMs} ms`, error))
        else reject(new UnreachableError(`${url.href}: ${error.message}`, error))
      }
      const send = url.protocol === 'https:' ? httpsRequest : httpRequest
      const sent = send(url, settings, (response) => {
        const parts: Buffer[] = []
        let size = 0
        response.on('data', (part: Buffer) => {
          size += part.length
          if (size > maxAnswerBytes) response.destroy(new Error('the answer is too large'))
          else parts.push(part)
        })
        response.once('error', fail)
        response.once('end', () => resolve({ status: response.statusCode ?? 0, text: Buffer.concat(parts).toString() }))
      })
      sent.once('error', fail)
      sent.end(content ?? undefined)
    })
  }
}

function parsed({ text }: Answer): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new UnreachableError('the answer is not JSON: is this the REST server of a member?', error)
  }
}
