import type { Credentials } from '../../config/types.ts'
import { leastTryMs, shortenBudget, splitTimeIntoAttempts, timeLeftMs } from '../../http/budget.ts'
import type { Budget } from '../../ports/clock.ts'
import { type AdapterContext } from '../tree/context.ts'
import { type Connection, LOGIN_PATH } from './connection.ts'
import { classifyEtcdError, ETCD_MESSAGES } from './errors.ts'
import type { Topology } from './topology.ts'

export type LoginOutcome =
  | { readonly kind: 'ready' }
  | { readonly kind: 'wrong-credentials'; readonly text: string }
  | { readonly kind: 'not-configured' }
  | { readonly kind: 'unreachable'; readonly reason: string; readonly hasOutdatedTerm: boolean }

interface Deps extends Pick<AdapterContext, 'clock' | 'log' | 'timing'> {
  readonly connection: Connection
  readonly topology: Topology
}

/** Logs in to etcd with user name and password, and gives the connection the token that etcd returns. */
export class LoginSession {
  readonly #deps: Deps
  #credentials: Credentials | null
  #running: Promise<LoginOutcome> | null = null

  constructor(credentials: Credentials | null, deps: Deps) {
    this.#credentials = credentials
    this.#deps = deps
  }

  get hasCredentials(): boolean {
    return this.#credentials !== null && this.#deps.topology.dialect.authenticates
  }

  /** Takes new credentials after a reload. They are used when the server next refuses the old token. */
  setCredentials(credentials: Credentials | null): void {
    this.#credentials = credentials
  }

  /** Only one login runs at a time, and later callers share it, because all need the same token. */
  login(budget: Budget, candidates: readonly string[] = this.#deps.topology.candidates): Promise<LoginOutcome> {
    this.#running ??= this.#login(budget, candidates).finally(() => {
      this.#running = null
    })
    return this.#running
  }

  async #login(budget: Budget, candidates: readonly string[]): Promise<LoginOutcome> {
    const { connection, topology, clock, log, timing } = this.#deps
    if (!this.#credentials || !topology.dialect.authenticates) {
      log.error('etcd requires a login: set etcd3.username and etcd3.password')
      return { kind: 'not-configured' }
    }
    const body = { name: this.#credentials.username, password: this.#credentials.password }
    let reason = 'no time left'
    let hasOutdatedTerm = false
    const plan = splitTimeIntoAttempts(
      timeLeftMs(clock, budget),
      candidates.length,
      leastTryMs(timing().retryTimeoutMs),
    )
    if (!plan) return { kind: 'unreachable', reason, hasOutdatedTerm }
    for (const endpoint of candidates.slice(0, plan.endpoints)) {
      const limits = { ...shortenBudget(clock, budget, plan.perTryMs), connectMs: plan.connectMs }
      const attempt = await connection.call(endpoint, LOGIN_PATH, body, limits)
      if (attempt.kind === 'answer') {
        const token = attempt.answer['token']
        connection.token = typeof token === 'string' ? token : null
        return { kind: 'ready' }
      }
      if (attempt.kind === 'error') {
        if (attempt.error.message === ETCD_MESSAGES.authenticationOff) return { kind: 'ready' }
        const errorClass = classifyEtcdError(attempt.error)
        // Another endpoint would refuse it too.
        if (errorClass === 'refused' || errorClass === 'needs-login') {
          return { kind: 'wrong-credentials', text: `Etcd3 authentication failed: ${attempt.error.message}` }
        }
      }
      hasOutdatedTerm = attempt.kind === 'lost' && attempt.hasOutdatedTerm === true
      reason = attempt.kind === 'lost' ? attempt.reason : attempt.error.message
    }
    return { kind: 'unreachable', reason, hasOutdatedTerm }
  }
}
