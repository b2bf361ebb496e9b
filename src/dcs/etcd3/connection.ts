import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { HttpClient, HttpFailure, HttpLimits, HttpStream } from '../../http/client.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import { readServerError, type ServerError } from './errors.ts'
import { firstDocument, type Header, readHeader } from './wire.ts'

export const LOGIN_PATH = '/auth/authenticate'

/** How one request to one endpoint ended. */
export type Attempt =
  | { readonly kind: 'answer'; readonly answer: JsonObject; readonly header: Header; readonly sentAt: Instant }
  | { readonly kind: 'error'; readonly error: ServerError }
  /** There is no usable answer. `sent`: the request may have been carried out. `stale`: a kept-alive connection was already closed. */
  | {
      readonly kind: 'lost'
      readonly reason: string
      readonly sent: boolean
      readonly stale: boolean
      readonly hasOutdatedTerm?: boolean
    }

export interface AttemptLimits extends HttpLimits {
  readonly connectMs: number
}

interface Listener {
  readonly onAnswer: (header: Header) => void
  /** An answer comes from another etcd cluster than the earlier answers, or from a restored one. */
  readonly onClusterReplaced: () => void
}

/**
 * Sends single requests to one etcd server at a time; gateway.ts chooses the server and retries. It adds the login token, reads the answers, and
 * refuses a server that lags behind what other servers have already reported (spec dcs.md 3.1).
 */
export class Connection {
  readonly #http: HttpClient
  readonly #clock: Clock
  readonly #log: Log
  readonly #listener: Listener
  /** The cluster ID and Raft term of the last accepted answer. Raft terms can be compared only within one etcd cluster. */
  #lastAccepted: Pick<Header, 'clusterId' | 'raftTerm'> = { clusterId: null, raftTerm: null }
  /** The path of the API, which depends on the cluster's version: `/v3`, `/v3beta` or `/v3alpha`. */
  apiPrefix = '/v3'
  /** The token of the last login; `null` if none is needed. */
  token: string | null = null

  constructor(http: HttpClient, clock: Clock, log: Log, listener: Listener) {
    this.#http = http
    this.#clock = clock
    this.#log = log
    this.#listener = listener
  }

  async call(endpoint: string, path: string, body: JsonObject, limits: AttemptLimits): Promise<Attempt> {
    const sentAt = this.#clock.now()
    const response = await this.#http.request(this.#post(endpoint, path, body), limits)
    if (response.kind === 'failed') return this.#lost(endpoint, path, response)
    this.#log.debug(
      `etcd ${endpoint}${path}: status ${response.status} after ${Math.round(elapsedMs(sentAt, this.#clock.now()))} ms`,
    )
    if (response.status >= 400) return { kind: 'error', error: readServerError(response.status, response.body) }
    const answer = firstDocument(response.body)
    if (!answer || response.status >= 300) {
      return { kind: 'lost', reason: 'the answer is not what etcd answers', sent: true, stale: false }
    }
    // A streaming call, such as a keep-alive, wraps its answer in `result`.
    const header = readHeader(answer['result'] || answer)
    if (!this.accept(header)) {
      return { kind: 'lost', reason: 'the server lags behind', sent: true, stale: false, hasOutdatedTerm: true }
    }
    return { kind: 'answer', answer, header, sentAt }
  }

  /** Opens a watch. The caller must pass the header of each of its messages to `accept`. */
  async openWatch(endpoint: string, body: JsonObject, limits: AttemptLimits): Promise<HttpStream | HttpFailure> {
    const request = this.#post(endpoint, '/watch', body)
    // Without this header, a watch on a server that has lost its quorum stays open and silent.
    const headers = { ...request.headers, 'grpc-metadata-hasleader': 'true' }
    // The request is repeated only if it went out on a kept-alive connection that the server had already closed.
    for (;;) {
      const stream = await this.#http.stream({ ...request, headers }, limits)
      if (stream.kind === 'stream' || !stream.stale) return stream
    }
  }

  /** A plain GET, for the version and for discovery by peer addresses. */
  get(url: string, limits: HttpLimits): ReturnType<HttpClient['request']> {
    return this.#http.request({ method: 'GET', url }, limits)
  }

  /**
   * Checks the header of an answer. Returns false if the server is in an older Raft term than another has reported, because its keys may be outdated.
   */
  accept(header: Header): boolean {
    const known = this.#lastAccepted
    const clusterId = header.clusterId ?? known.clusterId
    // The etcd cluster was replaced if both cluster IDs are known and differ. The terms of the old one then no longer count.
    const isReplaced = clusterId !== (known.clusterId ?? clusterId)
    const minimumTerm = (isReplaced ? null : known.raftTerm) ?? 0n
    const raftTerm = header.raftTerm ?? minimumTerm
    if (raftTerm < minimumTerm) {
      this.#log.warning(
        `Ignoring an etcd server that is still in Raft term ${raftTerm}, while another has reached ${minimumTerm}`,
      )
      return false
    }
    this.#lastAccepted = { clusterId, raftTerm }
    if (isReplaced) {
      this.#log.warning(`The etcd cluster has changed: its id was ${known.clusterId}, now it is ${clusterId}`)
      this.token = null
      this.#listener.onClusterReplaced()
    }
    this.#listener.onAnswer(header)
    return true
  }

  /** Forgets the highest known Raft term. If every server reports a lower one, etcd was restored from a backup, and the known term is outdated. */
  forgetTerm(): void {
    this.#log.warning('All etcd servers have a lower term than before: the DCS was restored or replaced')
    this.#lastAccepted = { ...this.#lastAccepted, raftTerm: null }
    this.token = null
    this.#listener.onClusterReplaced()
  }

  #post(endpoint: string, path: string, body: JsonObject) {
    // A login carries no token, because etcd would refuse an expired token before it looks at the credentials.
    const token = path === LOGIN_PATH ? null : this.token
    return {
      method: 'POST',
      url: `${endpoint}${this.apiPrefix}${path}`,
      headers: { 'content-type': 'application/json', ...(token === null ? {} : { authorization: token }) },
      body: printJson(body),
    } as const
  }

  #lost(endpoint: string, path: string, failure: HttpFailure): Attempt {
    this.#log.debug(`Request to server ${endpoint} failed: ${path}: ${failure.reason}`)
    return { kind: 'lost', reason: failure.reason, sent: failure.sent, stale: failure.stale }
  }
}
