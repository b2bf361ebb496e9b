import type { JsonObject } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import {
  type AttemptPlan,
  isCancelled,
  leastTryMs,
  RetryBackoff,
  shortenBudget,
  splitTimeIntoAttempts,
  timeLeftMs,
} from '../../http/budget.ts'
import type { Budget, Clock, Random } from '../../ports/clock.ts'
import { withBudget } from '../../ports/clock.ts'
import type { DcsTiming } from '../../ports/dcs.ts'
import { type RetryPolicy } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import type { Attempt, Connection } from './connection.ts'
import { classifyEtcdError, isLeaseNotFound, needsToken, type ServerError } from './errors.ts'
import type { LoginSession } from './login.ts'
import { type DiscoveryOptions, type Topology } from './topology.ts'
import type { Header } from './wire.ts'

/** With `mayHaveApplied`, an attempt without a clear answer may have been carried out before the one that is reported here, or may still be. */
export type CallOutcome =
  | {
      readonly kind: 'answer'
      readonly answer: JsonObject
      readonly header: Header
      /** A moment just before the answered request was sent. */
      readonly sentAt: Instant
      readonly mayHaveApplied: boolean
    }
  /** The server has refused the request. */
  | { readonly kind: 'error'; readonly error: ServerError; readonly mayHaveApplied: boolean }
  | { readonly kind: 'unreachable'; readonly reason: string; readonly mayHaveApplied: boolean }

export function reasonOf(failure: { readonly error: ServerError } | { readonly reason: string }): string {
  return 'error' in failure ? failure.error.message : failure.reason
}

interface Deps {
  readonly connection: Connection
  readonly topology: Topology
  readonly session: LoginSession
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly timing: () => DcsTiming
  /** Aborts when the adapter closes, which ends the work that runs in the background. */
  readonly closing: AbortSignal
  /** This is called when a call has failed on every endpoint, which means that the cached keys may be outdated. */
  readonly onAllEndpointsFailed: () => void
}

const REPEAT_WARNING_MS = 10_000

/**
 * Sends a request to the etcd cluster, and retries it until its deadline (the budget). It goes to the next server when one fails, and repeats the
 * pass after a pause.
 */
export class Gateway {
  readonly #deps: Deps
  readonly #lastWarnings = new Map<string, { readonly text: string; readonly at: Instant }>()

  constructor(deps: Deps) {
    this.#deps = deps
  }

  async call(path: string, body: JsonObject, budget: Budget, effort: RetryPolicy): Promise<CallOutcome> {
    this.#refreshWhenDue()
    const { clock, random } = this.#deps
    const call: CallState = { mayHaveApplied: false, wasSilent: false, reason: null, loginsTried: new Set() }
    const pauses = new RetryBackoff(random)
    for (;;) {
      const outcome = await this.#tryEachEndpoint(path, body, budget, call)
      if (outcome) return outcome
      if (!isCancelled(clock, budget)) this.#dropTokenAfterSilence(call)
      const pauseMs = pauses.next()
      if (effort === 'once' || timeLeftMs(clock, budget) <= pauseMs) break
      // The discovery may hang as well, so the retries never wait for it.
      this.#discoverInBackground(timeLeftMs(clock, budget), { resolveNamesAgain: true })
      await clock.sleep(pauseMs, budget.signal)
    }
    if (!isCancelled(clock, budget)) this.#deps.onAllEndpointsFailed()
    return { kind: 'unreachable', reason: call.reason ?? 'no time left', mayHaveApplied: call.mayHaveApplied }
  }

  /**
   * Drops the authentication token if a server has taken a request and not answered it. A token contains the Raft index at which it was issued. A
   * rebuilt or restored etcd has a lower index, and does not refuse the old token: it waits until it reaches that index, so the request hangs.
   */
  #dropTokenAfterSilence(call: CallState): void {
    if (!call.wasSilent) return
    this.#deps.connection.token = null
    call.wasSilent = false
    call.loginsTried.clear()
  }

  /** Tries each endpoint once. @returns `null` if none gave an answer that settles the call */
  async #tryEachEndpoint(path: string, body: JsonObject, budget: Budget, call: CallState): Promise<CallOutcome | null> {
    const { topology, clock, log, connection } = this.#deps
    const endpoints = topology.endpoints
    const timeShares = this.#divideTime(budget, endpoints.length)
    if (!timeShares) return null
    let outdatedServers = 0
    for (const [i, endpoint] of endpoints.slice(0, timeShares.endpoints).entries()) {
      if (timeLeftMs(clock, budget) <= 0) return null
      if (i > 0) log.info(`Retrying on ${endpoint}`)
      const attempt = await this.#tryEndpoint(endpoint, path, body, budget, timeShares, call)
      const { mayHaveApplied } = call
      if (attempt.kind === 'answer') {
        if (endpoint !== topology.current) this.#moveTo(endpoint)
        return { ...attempt, mayHaveApplied }
      }
      if (attempt.kind === 'lost') {
        call.mayHaveApplied ||= attempt.sent
        call.wasSilent ||= attempt.sent
        const cancelled = isCancelled(clock, budget)
        // The caller's cancellation must not replace the reason of a real failure.
        if (call.reason === null || !cancelled) call.reason = `${endpoint}: ${attempt.reason}`
        if (cancelled) return null
        this.#logFailure(endpoint, attempt.reason)
        if (attempt.hasOutdatedTerm) outdatedServers += 1
        continue
      }
      call.reason = `${endpoint}: ${attempt.error.message}`
      if (!isLeaseNotFound(attempt.error)) this.#logFailure(endpoint, attempt.error.message)
      switch (classifyEtcdError(attempt.error)) {
        case 'refused':
        case 'needs-login':
          return { kind: 'error', error: attempt.error, mayHaveApplied }
        case 'unclear':
        case 'elsewhere':
          // After an error such as "no leader" or "request timed out", the proposal may have been accepted all the same.
          call.mayHaveApplied = true
          break
        case 'later':
          call.mayHaveApplied = true
          return null
      }
    }
    // If every server has a lower Raft term than the known one, etcd was restored or replaced.
    if (outdatedServers === endpoints.length) connection.forgetTerm()
    // The next pass over the endpoints begins with one for which this pass had no time.
    const untried = endpoints[timeShares.endpoints]
    if (untried !== undefined) topology.use(untried)
    return null
  }

  /** A server that stays down is logged now and then, and not with each attempt. */
  #logFailure(endpoint: string, reason: string): void {
    const { clock, log } = this.#deps
    const text = `Request to server ${endpoint} failed: ${reason}`
    const now = clock.now()
    const before = this.#lastWarnings.get(endpoint)
    if (before?.text === text && elapsedMs(before.at, now) < REPEAT_WARNING_MS) {
      log.debug(text)
      return
    }
    this.#lastWarnings.set(endpoint, { text, at: now })
    log.warning(text)
  }

  /**
   * Makes one attempt. It is repeated on another connection while kept-alive ones turn out to be dead, and with a new token if the old one
   * was refused.
   */
  async #tryEndpoint(
    endpoint: string,
    path: string,
    body: JsonObject,
    budget: Budget,
    timeShares: AttemptPlan,
    call: CallState,
  ): Promise<Attempt> {
    const { connection, clock, session, log } = this.#deps
    const limits = { ...shortenBudget(clock, budget, timeShares.perTryMs), connectMs: timeShares.connectMs }
    let attempt = await connection.call(endpoint, path, body, limits)
    while (attempt.kind === 'lost' && attempt.stale) {
      call.mayHaveApplied = true
      attempt = await connection.call(endpoint, path, body, limits)
    }
    if (attempt.kind !== 'error' || !needsToken(attempt.error)) return attempt
    // A call logs in again only once for each error text, because more logins do not cure a real lack of permission.
    if (call.loginsTried.has(attempt.error.message)) return attempt
    call.loginsTried.add(attempt.error.message)
    const login = await session.login(budget, [endpoint])
    if (login.kind === 'unreachable')
      return { kind: 'lost', reason: login.reason, sent: false, stale: false, hasOutdatedTerm: login.hasOutdatedTerm }
    if (login.kind === 'wrong-credentials') log.error(login.text)
    if (login.kind !== 'ready') return attempt
    return this.#tryEndpoint(endpoint, path, body, budget, timeShares, call)
  }

  /** Splits the remaining time among the endpoints, so that a silent one cannot use it all. `null`: there is no endpoint, or no time. */
  #divideTime(budget: Budget, endpoints: number): AttemptPlan | null {
    const { clock, timing } = this.#deps
    return endpoints === 0
      ? null
      : splitTimeIntoAttempts(timeLeftMs(clock, budget), endpoints, leastTryMs(timing().retryTimeoutMs))
  }

  /** Makes the server that has answered the first one to try, and looks up the cluster's servers again. */
  #moveTo(endpoint: string): void {
    this.#deps.topology.use(endpoint)
    this.#discoverInBackground(this.#deps.timing().retryTimeoutMs)
  }

  #refreshWhenDue(): void {
    const { topology, timing } = this.#deps
    if (topology.isRefreshDue(timing().ttlMs)) this.#discoverInBackground(timing().retryTimeoutMs)
  }

  #discoverInBackground(forMs: number, how?: DiscoveryOptions): void {
    const { clock, topology, closing } = this.#deps
    void withBudget(clock, forMs, closing, (budget) => topology.discover(budget, how))
  }
}

/** What the attempts of one call have in common. */
interface CallState {
  mayHaveApplied: boolean
  /** A server took a request and gave no usable answer. */
  wasSilent: boolean
  reason: string | null
  /** The error texts after which this call has already logged in again. */
  readonly loginsTried: Set<string>
}
