import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import type { Gateway } from '../../http/gateway.ts'
import { type Budget, type Clock, withBudget } from '../../ports/clock.ts'
import type { DcsTiming } from '../../ports/dcs.ts'
import { type BootstrapDeps, bootstrapEndpoints, namesIn } from '../etcd/bootstrap.ts'
import { validUrls, withoutDowngrade } from '../etcd/members.ts'
import type { EtcdOptions } from '../etcd/options.ts'

interface Deps {
  readonly bootstrap: BootstrapDeps
  readonly gateway: Gateway
  readonly clock: Clock
  readonly timing: () => DcsTiming
  /** Aborts when the adapter closes, which ends the searches that run in the background. */
  readonly closing: AbortSignal
}

/** Maintains the gateway's list of etcd servers, by asking the configured servers for the member list (spec dcs.md 3.1). */
export class Servers {
  readonly #options: EtcdOptions
  readonly #deps: Deps
  #searchedAt: Instant = LONG_AGO
  #currentSearch: Promise<string | null> | null = null

  constructor(options: EtcdOptions, deps: Deps) {
    this.#options = options
    this.#deps = deps
  }

  /** Only one search runs at a time, and later callers share it. @returns why no server was found; `null`: there are some */
  find(budget: Budget): Promise<string | null> {
    this.#currentSearch ??= this.#find(budget).finally(() => {
      this.#currentSearch = null
    })
    return this.#currentSearch
  }

  searchIfDue(): void {
    const { clock, timing } = this.#deps
    if (elapsedMs(this.#searchedAt, clock.now()) >= timing().ttlMs * 10) this.#searchInBackground()
  }

  /** No server answers, so their host names are resolved again too. */
  searchAfterFailure(): void {
    this.#deps.bootstrap.names.expire(namesIn(this.#options.source))
    this.#searchInBackground()
  }

  #searchInBackground(): void {
    const { clock, timing, closing } = this.#deps
    void withBudget(clock, timing().retryTimeoutMs, closing, (budget) => this.find(budget))
  }

  async #find(budget: Budget): Promise<string | null> {
    const { gateway, bootstrap, clock } = this.#deps
    this.#searchedAt = clock.now()
    const configured = await bootstrapEndpoints(this.#options.source, bootstrap, budget)
    const candidates = [...new Set([...gateway.access.endpoints, ...configured])]
    if (candidates.length === 0) return 'no server is known'
    const found = this.#options.useProxies ? configured : await this.#askForMemberUrls(candidates, budget)
    if (found.length > 0) gateway.setEndpoints(found)
    // No server has listed the members. The candidates are used as they are, so that a request can report why it fails.
    else if (gateway.access.endpoints.length === 0) gateway.setEndpoints(candidates)
    return null
  }

  /** All candidates are asked in parallel and the first good answer is used, so a hung server costs no time. */
  async #askForMemberUrls(candidates: readonly string[], budget: Budget): Promise<readonly string[]> {
    const { http, headers } = this.#deps.gateway.access
    const asked = candidates.map(async (endpoint) => {
      const answer = await http.request({ method: 'GET', url: `${endpoint}/v2/machines`, headers }, budget)
      const isGood = answer.kind === 'response' && answer.status === 200
      const urls = isGood ? validUrls(answer.body.split(',').map((url) => url.trim())) : []
      return urls.length > 0 ? withoutDowngrade(urls, endpoint) : Promise.reject(new Error('no list of members'))
    })
    return Promise.any(asked).catch(() => [])
  }
}
