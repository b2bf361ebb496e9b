import { later } from '../../cluster/time.ts'
import { type Clock, withBudget } from '../../ports/clock.ts'
import type { DcsTiming } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import type { Change } from '../tree/cache.ts'
import { type Sink, WATCH_DROPPED, type WatchEnd, watchFailure } from '../tree/mirror.ts'
import type { Connection } from './connection.ts'
import { needsToken, readServerError, type ServerError } from './errors.ts'
import type { LoginSession } from './login.ts'
import { asChange } from './reading.ts'
import type { Topology } from './topology.ts'
import { type KeyEvent, readWatch, watchRequest } from './watch.ts'

export interface WatchDeps {
  readonly connection: Connection
  readonly topology: Topology
  readonly session: LoginSession
  readonly clock: Clock
  readonly log: Log
  readonly timing: () => DcsTiming
}

const LONGEST_ERROR = 10_000

/**
 * Runs one etcd watch on the server in use, and passes its changes to `sink`, the cache of the keys. The result says why the watch ended: `WATCH_DROPPED`
 * means on purpose, and `watchFailure` by a failure. If the server is at fault, requests move on to the next one.
 */
export class WatchRound {
  readonly #deps: WatchDeps
  readonly #signal: AbortSignal

  constructor(deps: WatchDeps, signal: AbortSignal) {
    this.#deps = deps
    this.#signal = signal
  }

  async run(prefix: string, afterRevision: string, sink: Sink): Promise<WatchEnd> {
    const { clock, timing, topology, connection } = this.#deps
    const endpoint = topology.current
    if (endpoint === null) return watchFailure('no endpoint is known')
    const limitMs = timing().retryTimeoutMs
    const deadline = later(clock.now(), limitMs)
    const opening = clock.deadline(deadline, this.#signal)
    try {
      const limits = { deadline, connectMs: limitMs, signal: this.#signal }
      const stream = await connection.openWatch(endpoint, watchRequest(prefix, afterRevision), limits)
      if (this.#signal.aborted) return WATCH_DROPPED
      if (stream.kind === 'failed') return this.#failOnEndpoint(endpoint, stream.reason)
      // The headers have arrived. The message "created" has to arrive by the same deadline.
      opening.signal.addEventListener('abort', () => stream.close(), { once: true })
      if (stream.status >= 400) return this.#onServerError(endpoint, await readRefusal(stream.status, stream.chunks))
      for await (const message of readWatch(stream)) {
        opening.done()
        // etcd has compacted the revision from which the watch was to go on. That is no fault of the server.
        if (message.kind === 'ended' && message.compacted) return { reason: message.error.message, expected: true }
        if (message.kind === 'ended') return await this.#onServerError(endpoint, message.error)
        // A message with a lower Raft term than the known one comes from an outdated server.
        if (!connection.accept(message.header)) return this.#failOnEndpoint(endpoint, 'the server lags behind')
        // If requests have moved to another server meanwhile, the watch must follow, because no request would notice if its server hangs.
        if (message.kind === 'created' && topology.current !== endpoint) return WATCH_DROPPED
        if (message.kind === 'created') sink.began()
        else if (message.kind === 'changes') sink.changed(message.changes.map((event) => changeOf(prefix, event)))
      }
      return this.#signal.aborted ? WATCH_DROPPED : this.#failOnEndpoint(endpoint, 'the watch stream ended')
    } finally {
      opening.done()
    }
  }

  /** Handles an error with which etcd has ended the watch. If the token was refused, it logs in again and stays with this server. */
  async #onServerError(endpoint: string, error: ServerError): Promise<WatchEnd> {
    const { session, log, clock, timing } = this.#deps
    log.info(`etcd ended the watch: ${error.message}`)
    if (!needsToken(error) || !session.hasCredentials) return this.#failOnEndpoint(endpoint, error.message)
    await withBudget(clock, timing().retryTimeoutMs, this.#signal, (budget) => session.login(budget))
    return watchFailure(error.message)
  }

  /** Ends the watch as failed, and makes requests move on from this server. */
  #failOnEndpoint(endpoint: string, reason: string): WatchEnd {
    this.#deps.topology.advance(endpoint)
    return watchFailure(`${endpoint}: ${reason}`)
  }
}

async function readRefusal(status: number, chunks: AsyncIterable<string>): Promise<ServerError> {
  let body = ''
  for await (const chunk of chunks) if (body.length < LONGEST_ERROR) body += chunk
  return readServerError(status, body)
}

function changeOf(prefix: string, event: KeyEvent): Change {
  if (event.kind === 'put') return asChange(prefix, event.kv)
  return { key: event.key.slice(prefix.length), revision: event.modRevision, newValue: null }
}
