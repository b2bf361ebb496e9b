import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import { RetryBackoff } from '../../http/budget.ts'
import type { TlsOutcome } from '../../http/tls.ts'
import { aborted, type Budget, type Clock, type Random, withBudget } from '../../ports/clock.ts'
import type { DcsTiming, Lease, RetryPolicy } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import type { Ensemble } from './ensemble.ts'
import { SessionLifetime } from './lifetime.ts'
import type { ZooKeeperOptions } from './options.ts'
import { Connection, type Opened, type Server } from './wire/connection.ts'
import { type JuteReader, MalformedAnswerError } from './wire/jute.ts'
import { type Hello, NO_PASSWORD, zkErrorText } from './wire/protocol.ts'

export interface SessionDeps {
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly timing: () => DcsTiming
  readonly ensemble: Ensemble
  /** The TLS files are read again for each connection; `null`: TLS is off. */
  readonly tls: () => TlsOutcome | null
  readonly credentials: ZooKeeperOptions['credentials']
}

/** `lost`: there is no usable answer, and `sent` says whether the request may have arrived. */
export type ZooKeeperReply<T> =
  | { readonly kind: 'answer'; readonly value: T; readonly zxid: bigint; readonly sentAt: Instant }
  | { readonly kind: 'error'; readonly code: number; readonly zxid: bigint }
  | { readonly kind: 'lost'; readonly reason: string; readonly sent: boolean }

interface SessionState {
  readonly id: bigint
  readonly password: Buffer
  /** The session timeout that the handshake has asked for, which is the `ttl` of that time. The server may have granted less. */
  readonly askedMs: number
  readonly lifetime: SessionLifetime
}

/**
 * The ZooKeeper session of this process. It is on one server at a time, and goes on with another server when a connection ends. Pings keep it alive
 * only for one `loop_wait` after the last call of `keepAlive`, so an agent that hangs loses its session and its keys.
 */
export class Session {
  readonly #deps: SessionDeps
  readonly #closing = new AbortController()
  #session: SessionState | null = null
  #connection: Connection | null = null
  #connecting: Promise<Connection | string> | null = null
  /** The time of the last call of `keepAlive`. The agent's next renewal of the lock is expected one `loop_wait` later. */
  #keepAliveAt: Instant = LONG_AGO
  #lastAnswerAt: Instant = LONG_AGO
  /** The newest zxid that any server has reported. A server that is behind it refuses the session, so reads never go back in time. */
  #lastZxid = 0n
  /** The most recent reason why there was no connection. */
  #lastFailure = 'no time is left'
  /** The server that failed last is tried last. */
  #lastFailedServer: string | null = null

  constructor(deps: SessionDeps) {
    this.#deps = deps
  }

  /** The session id, as an ephemeral znode names its owner. */
  get id(): bigint | null {
    return this.#session?.id ?? null
  }

  get closing(): AbortSignal {
    return this.#closing.signal
  }

  /**
   * Returns the lease that a renewal has earned. Its request, sent at `sentAt`, must be one that a quorum has carried out, because a single server
   * may answer a read although it has lost the ZooKeeper leader, which decides when the session expires.
   */
  lease(sentAt: Instant): Lease {
    return this.#session?.lifetime.lease(sentAt) ?? { sentAt, lastsMs: 0 }
  }

  /** How long the servers keep the session after its last request. */
  get timeoutMs(): number {
    return this.#session?.lifetime.timeoutMs ?? 0
  }

  /** How long the ZooKeeper leader may take to learn of this session's activity. */
  get reportDelayMs(): number {
    return this.#session?.lifetime.reportDelayMs ?? 0
  }

  /** Records that the agent is still at work, so that pings keep its keys alive. */
  keepAlive(): void {
    this.#keepAliveAt = this.#deps.clock.now()
  }

  /**
   * Returns the present connection with its session, or else the first one that can be opened.
   * @param effort `once`: one round through the servers
   * @returns the connection, or a text that says why none was opened within the budget
   */
  async connected(budget: Budget, effort: RetryPolicy): Promise<Connection | string> {
    const pauses = new RetryBackoff(this.#deps.random)
    let reason: string | null = null
    while (!budget.signal.aborted && !this.#closing.signal.aborted) {
      const current = this.#connection
      if (current && current.ended === null && this.#session?.askedMs === this.#deps.timing().ttlMs) return current
      this.#connecting ??= this.#connect().finally(() => {
        this.#connecting = null
      })
      const connection = await Promise.race([this.#connecting, aborted(budget.signal).then(() => 'no time is left')])
      if (typeof connection !== 'string') return connection
      if (budget.signal.aborted) break
      reason = connection
      if (effort === 'once') break
      await this.#deps.clock.sleep(pauses.next(), budget.signal)
    }
    return reason ?? this.#lastFailure
  }

  /** Sends one request, and parses the answer with `read`. */
  async ask<T>(
    connection: Connection,
    type: number,
    body: Buffer,
    read: (reader: JuteReader) => T,
    budget: Budget,
  ): Promise<ZooKeeperReply<T>> {
    const reply = await connection.call(type, body, budget)
    if (reply.kind === 'lost') return reply
    const { fault, zxid, sentAt } = reply
    if (fault !== 0) return { kind: 'error', code: fault, zxid }
    try {
      return { kind: 'answer', value: read(reply.body), zxid, sentAt }
    } catch (error) {
      if (!(error instanceof MalformedAnswerError)) throw error
      const reason = `ZooKeeper ${connection.server} has sent ${error.message}`
      connection.close(reason)
      return { kind: 'lost', reason, sent: true }
    }
  }

  async close({ endsSession }: { readonly endsSession: boolean }): Promise<void> {
    const connection = this.#connection
    if (endsSession && connection)
      await withBudget(this.#deps.clock, 1000, new AbortController().signal, (b) => connection.leave(b))
    this.#closing.abort()
    connection?.close('closed by us')
  }

  /** One round through the servers. */
  async #connect(): Promise<Connection | string> {
    const { clock, timing, ensemble, log } = this.#deps
    this.#connection?.close('a new session is needed')
    const { ttlMs, retryTimeoutMs } = timing()
    // A changed `ttl` needs a new session. The next write of each key binds that key to the new session.
    if (this.#session?.askedMs !== ttlMs) this.#session = null
    // After `ttl` without an answer, the remembered zxid is dropped. The servers may have been restored from a backup, and then all would refuse it.
    if (elapsedMs(this.#lastAnswerAt, clock.now()) > ttlMs) this.#lastZxid = 0n
    const servers = await ensemble.servers(this.#closing.signal)
    if (typeof servers === 'string') return servers
    const isLast = ({ address, port }: Server): boolean => `${address}:${port}` === this.#lastFailedServer
    const reasons: string[] = []
    for (const server of [...servers.filter((one) => !isLast(one)), ...servers.filter(isLast)]) {
      const open = (): Promise<Opened> =>
        withBudget(clock, retryTimeoutMs / 3, this.#closing.signal, (budget) => this.#openConnection(server, budget))
      let opened = await open()
      // ZooKeeper answers a request for an expired session with a timeout of 0.
      if (opened.kind === 'open' && opened.welcome.timeoutMs <= 0) {
        log.info('The session has ended in ZooKeeper, asking for a new one')
        opened.connection.close('the session has ended')
        this.#session = null
        opened = await open()
      }
      if (this.#closing.signal.aborted) {
        if (opened.kind === 'open') opened.connection.close('closed by us')
        return 'closed'
      }
      if (opened.kind === 'open') return this.#useConnection(opened, ttlMs)
      this.#lastFailedServer = `${server.address}:${server.port}`
      reasons.push(opened.reason)
      this.#lastFailure = opened.reason
    }
    return [...new Set(reasons)].join('; ')
  }

  async #openConnection(server: Server, budget: Budget): Promise<Opened> {
    const tls = this.#deps.tls()
    if (tls?.kind === 'failed') return tls
    const { id = 0n, password = NO_PASSWORD, askedMs = this.#deps.timing().ttlMs } = this.#session ?? {}
    const greeting: Hello = { sessionId: id, password, timeoutMs: askedMs, lastSeen: this.#lastZxid }
    const opened = await Connection.open(server, tls?.settings ?? null, greeting, {
      clock: this.#deps.clock,
      budget,
      onAnswer: (from, zxid, sentAt) => this.#recordAnswer(from, zxid, sentAt),
    })
    if (opened.kind === 'failed' || opened.welcome.timeoutMs <= 0) return opened
    for (const { scheme, credential } of this.#deps.credentials) {
      const reply = await opened.connection.authenticate(scheme, credential, budget)
      if (reply.kind === 'reply' && reply.fault === 0) continue
      const reason = reply.kind === 'lost' ? reply.reason : zkErrorText(reply.fault)
      opened.connection.close(reason)
      return { kind: 'failed', reason: `the credentials for ${scheme} were refused: ${reason}` }
    }
    return opened
  }

  #useConnection({ connection, welcome, sentAt }: Extract<Opened, { kind: 'open' }>, askedMs: number): Connection {
    const { clock, log } = this.#deps
    const lifetime = new SessionLifetime(welcome.timeoutMs, sentAt)
    if (this.#session === null && welcome.timeoutMs < askedMs) {
      log.warning(
        `ZooKeeper keeps a session for ${welcome.timeoutMs / 1000} s, not for the ttl of ${askedMs / 1000} s: that is how long ` +
          'the lock lasts. Its setting is maxSessionTimeout',
      )
    }
    this.#session = { id: welcome.sessionId, password: welcome.password, askedMs, lifetime }
    this.#connection = connection
    this.#lastAnswerAt = clock.now()
    void this.#pingLoop(connection, lifetime)
    return connection
  }

  #recordAnswer(from: Connection, zxid: bigint, sentAt: Instant): void {
    // The answers to authentication requests arrive before the connection becomes the current one, and are ignored here.
    if (from !== this.#connection) return
    const now = this.#deps.clock.now()
    if (zxid > this.#lastZxid) this.#lastZxid = zxid
    this.#lastAnswerAt = now
    this.#session?.lifetime.answered(sentAt, now)
  }

  /**
   * Pings while the agent goes on calling `keepAlive`, and closes the connection if an answer is overdue.
   *
   * A server tells the ZooKeeper leader of a client's activity only after up to `reportDelayMs`, and the lock's lease counts from the last request that
   * the leader is sure to know of (see `SessionLifetime`). The lease is therefore longest if a ping is sent just over `reportDelayMs` before the next
   * renewal of the lock. Besides that final ping, one is sent at least every half `loop_wait`.
   */
  async #pingLoop(connection: Connection, lifetime: SessionLifetime): Promise<void> {
    const { clock, timing } = this.#deps
    const pauseMs = Math.min(1000, lifetime.timeoutMs / 10)
    let pingedAt = clock.now()
    while (connection.ended === null) {
      // The last ping before the next renewal is sent early by half of `pauseMs`, so that its answer has time to arrive.
      const finalPingMs = timing().loopWaitMs - lifetime.reportDelayMs - pauseMs / 2
      const finalPingAt = later(this.#keepAliveAt, finalPingMs)
      const leftMs = elapsedMs(clock.now(), finalPingAt)
      await clock.sleep(leftMs > 0 ? Math.min(pauseMs, leftMs) : pauseMs, connection.gone)
      const { unansweredSince } = connection
      const now = clock.now()
      const { loopWaitMs, retryTimeoutMs } = timing()
      const answerLimitMs = retryTimeoutMs / 3
      const pingIntervalMs = Math.min(loopWaitMs / 2, lifetime.timeoutMs / 4)
      const isDue = elapsedMs(pingedAt, now) >= pingIntervalMs || (pingedAt < finalPingAt && finalPingAt <= now)
      // The second branch pings only within about one `loop_wait` of the last `keepAlive`, so that the session of a hung agent expires.
      if (unansweredSince !== null && elapsedMs(unansweredSince, now) > answerLimitMs) {
        connection.close(`no answer for ${(answerLimitMs / 1000).toFixed(1)} s`)
      } else if (isDue && elapsedMs(this.#keepAliveAt, now) < loopWaitMs + pauseMs) {
        connection.ping()
        pingedAt = now
      }
    }
  }
}
