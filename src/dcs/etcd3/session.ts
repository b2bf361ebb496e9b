import type { Credentials } from '../../config/types.ts'
import { leastTryMs, shortenBudget, splitTimeIntoAttempts, timeLeftMs } from '../../http/budget.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import { type Connection, LOGIN_PATH } from './connection.ts'
import { classifyEtcdError, ETCD_MESSAGES } from './errors.ts'
import type { Topology } from './topology.ts'

export type LoginOutcome =
  | { readonly kind: 'ready' }
  /** The server says that the credentials are wrong. */
  | { readonly kind: 'wrong'; readonly text: string }
  | { readonly kind: 'not-configured' }
  /** No endpoint gave an answer that counts. `behind`: the last one answered with an outdated Raft term. */
  | { readonly kind: 'unreachable'; readonly reason: string; readonly behind: boolean }

/**
 * Logs in to etcd with user name and password, and gives the connection the token that etcd returns. This is a login session, and has nothing to do
 * with the lease of the leader lock.
 */
export class Session {
  readonly #connection: Connection
  readonly #topology: Topology
  readonly #clock: Clock
  readonly #log: Log
  readonly #leastMs: () => number
  #credentials: Credentials | null
  #running: Promise<LoginOutcome> | null = null

  constructor(
    credentials: Credentials | null,
    deps: {
      readonly connection: Connection
      readonly topology: Topology
      readonly clock: Clock
      readonly log: Log
      readonly retryTimeoutMs: () => number
    },
  ) {
    this.#credentials = credentials
    this.#connection = deps.connection
    this.#topology = deps.topology
    this.#clock = deps.clock
    this.#log = deps.log
    this.#leastMs = () => leastTryMs(deps.retryTimeoutMs())
  }

  get hasCredentials(): boolean {
    return this.#credentials !== null && this.#topology.dialect.authenticates
  }

  /** Takes new credentials after a reload. They are used when the server next refuses the old token. */
  setCredentials(credentials: Credentials | null): void {
    this.#credentials = credentials
  }

  /** Only one login runs at a time, and later callers share it, because all need the same token. */
  login(budget: Budget, candidates: readonly string[] = this.#topology.candidates): Promise<LoginOutcome> {
    this.#running ??= this.#login(budget, candidates).finally(() => {
      this.#running = null
    })
    return this.#running
  }

  async #login(budget: Budget, candidates: readonly string[]): Promise<LoginOutcome> {
    if (!this.#credentials || !this.#topology.dialect.authenticates) {
      this.#log.error('etcd requires a login: set etcd3.username and etcd3.password')
      return { kind: 'not-configured' }
    }
    const body = { name: this.#credentials.username, password: this.#credentials.password }
    let reason = 'no time left'
    let behind = false
    // The remaining time is divided among as many endpoints as can each get `#leastMs`. With `null`, it does not suffice for one attempt.
    const division = splitTimeIntoAttempts(timeLeftMs(this.#clock, budget), candidates.length, this.#leastMs())
    for (const endpoint of division ? candidates.slice(0, division.endpoints) : []) {
      const limits = {
        ...shortenBudget(this.#clock, budget, division?.perTryMs ?? 0),
        connectMs: division?.connectMs ?? 0,
      }
      const attempt = await this.#connection.call(endpoint, LOGIN_PATH, body, limits)
      if (attempt.kind === 'answer') {
        const token = attempt.answer['token']
        this.#connection.token = typeof token === 'string' ? token : null
        return { kind: 'ready' }
      }
      if (attempt.kind === 'error') {
        if (attempt.error.message === ETCD_MESSAGES.authenticationOff) return { kind: 'ready' }
        const errorClass = classifyEtcdError(attempt.error)
        // etcd has refused the request (`no`) or its credentials (`token`), so another endpoint would do the same.
        if (errorClass === 'no' || errorClass === 'token') {
          return { kind: 'wrong', text: `Etcd3 authentication failed: ${attempt.error.message}` }
        }
      }
      behind = attempt.kind === 'lost' && attempt.behind === true
      reason = attempt.kind === 'lost' ? attempt.reason : attempt.error.message
    }
    return { kind: 'unreachable', reason, behind }
  }
}
