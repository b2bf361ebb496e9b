import * as s from '../../cluster/text/schema.ts'
import { type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import type { Budget, Clock, Random } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import { type BootstrapDeps, bootstrapEndpoints, namesIn } from '../etcd/bootstrap.ts'
import { MemberList, withoutDowngrade } from '../etcd/members.ts'
import type { EtcdOptions } from '../etcd/options.ts'
import { type ListedVoter, readVoters } from '../etcd/voters.ts'
import type { Attempt, Connection } from './connection.ts'
import { ETCD_MESSAGES, needsToken, type ServerError } from './errors.ts'
import { type Dialect, readVersion } from './version.ts'

/** The result of a search for etcd's servers. `unsupported`: the etcd version is not supported. `nothing`: no server gave a usable answer. */
export type DiscoveryOutcome =
  | { readonly kind: 'found' }
  | { readonly kind: 'unsupported'; readonly text: string }
  /** A server answered, but wants a token first. */
  | { readonly kind: 'token-wanted'; readonly error: ServerError }
  | { readonly kind: 'nothing'; readonly reason: string }

export interface DiscoveryOptions {
  /** No server has answered, so the cached addresses of their names are dropped. */
  readonly resolveNamesAgain?: boolean
}

interface Deps extends BootstrapDeps {
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly onEndpointChange: () => void
}

/**
 * Finds the servers of the etcd cluster from the configured ones, which is a *discovery*, and chooses the one that requests go to. An endpoint is the
 * client URL of a server. In this file a member is one of etcd's servers, and a voter is a member that is no learner.
 */
export class Topology {
  readonly #options: EtcdOptions
  readonly #connection: Connection
  readonly #deps: Deps
  #endpoints: readonly string[] = []
  #configured: readonly string[] = []
  #current: string | null = null
  #refreshedAt: Instant = LONG_AGO
  #runningDiscovery: Promise<DiscoveryOutcome> | null = null
  /** `null`: discovery has obtained no member list, as with proxies or a user who may not list the members. `voters` then does not ask for one. */
  #voters: readonly ListedVoter[] | null = null
  /** etcd has refused the member list, and logs each refusal. So only the next discovery asks for it again. */
  #isListRefused = false
  /** The API path and the features of this cluster's etcd version. */
  dialect: Dialect = { apiPrefix: '/v3', watches: true, authenticates: true }

  constructor(options: EtcdOptions, connection: Connection, deps: Deps) {
    this.#options = options
    this.#connection = connection
    this.#deps = deps
  }

  /** The endpoint in use, and then the others in the order of the list. There are none before the first discovery. */
  get endpoints(): readonly string[] {
    const current = this.#current
    return current === null ? [] : [current, ...this.#endpoints.filter((endpoint) => endpoint !== current)]
  }

  /** All endpoints that might answer. Until the first discovery has succeeded, these are the configured ones. */
  get candidates(): readonly string[] {
    return this.#current === null ? this.#configured : this.endpoints
  }

  get current(): string | null {
    return this.#current
  }

  /** The list of servers is refreshed after ten times `ttl`, even if nothing has failed (spec dcs.md 3.1). */
  isRefreshDue(ttlMs: number): boolean {
    return this.#current !== null && this.#deps.clock.now() >= later(this.#refreshedAt, ttlMs * 10)
  }

  /** Makes this the endpoint to which requests go. */
  use(endpoint: string): void {
    if (endpoint === this.#current) return
    this.#current = endpoint
    this.#deps.log.info(`Selected new etcd server ${endpoint}`)
    this.#deps.onEndpointChange()
  }

  /** Moves on from a failed endpoint to the next one in the list. */
  advance(failed: string): void {
    if (failed !== this.#current) return
    const next = this.#endpoints[(this.#endpoints.indexOf(failed) + 1) % this.#endpoints.length]
    if (next !== undefined) this.use(next)
  }

  /** Asks the server in use for the voters, and falls back on the last list. It changes no endpoint. Returns `null` if the voters are unknown. */
  async voters(budget: Budget): Promise<readonly ListedVoter[] | null> {
    const endpoint = this.#current
    if (endpoint === null || this.#voters === null || this.#isListRefused) return this.#voters
    const attempt = await this.#list(endpoint, budget)
    this.#isListRefused = attempt.kind === 'error'
    if (attempt.kind === 'answer') this.#voters = readVoters(s.readFields(MemberList, attempt.answer).members, endpoint)
    return this.#voters
  }

  #list(endpoint: string, budget: Budget): Promise<Attempt> {
    const limits = { ...budget, connectMs: Math.max(1, budget.deadline - this.#deps.clock.now()) }
    return this.#connection.call(endpoint, '/cluster/member/list', {}, limits)
  }

  /**
   * Asks the servers for the member list. All are asked in parallel and the first good answer is used, so a hung server costs no time. Only one
   * discovery runs at a time, and later callers share it.
   */
  discover(budget: Budget, { resolveNamesAgain = false }: DiscoveryOptions = {}): Promise<DiscoveryOutcome> {
    this.#runningDiscovery ??= this.#discover(budget, resolveNamesAgain).finally(() => {
      this.#runningDiscovery = null
    })
    return this.#runningDiscovery
  }

  async #discover(budget: Budget, resolveNamesAgain: boolean): Promise<DiscoveryOutcome> {
    this.#refreshedAt = this.#deps.clock.now()
    if (resolveNamesAgain) this.#deps.names.expire(namesIn(this.#options.source))
    const configured = await bootstrapEndpoints(this.#options.source, this.#deps, budget)
    if (configured.length > 0) this.#configured = configured
    const candidates = [...new Set([...this.endpoints, ...configured])]
    if (candidates.length === 0) return { kind: 'nothing', reason: 'no endpoint is known' }
    return this.#options.useProxies ? this.#askProxies(configured, budget) : this.#askMembers(candidates, budget)
  }

  async #askProxies(configured: readonly string[], budget: Budget): Promise<DiscoveryOutcome> {
    // Proxies are not asked for members, but the version of etcd still has to be found out.
    const first = await firstGood(configured.map((endpoint) => this.#askVersion(endpoint, budget)))
    if (first.kind !== 'dialect') return first
    this.#useDialect(first.dialect)
    this.#setEndpoints(configured)
    return { kind: 'found' }
  }

  async #askMembers(candidates: readonly string[], budget: Budget): Promise<DiscoveryOutcome> {
    const first = await firstGood(candidates.map((endpoint) => this.#askForMemberList(endpoint, budget)))
    if (first.kind !== 'members') return first
    this.#useDialect(first.dialect)
    this.#voters = first.voters
    this.#isListRefused = false
    this.#setEndpoints(shuffled([...new Set(first.urls)], this.#deps.random))
    return { kind: 'found' }
  }

  async #askForMemberList(endpoint: string, budget: Budget): Promise<FoundServers | Failed> {
    const version = await this.#askVersion(endpoint, budget)
    if (version.kind !== 'dialect') return version
    this.#connection.apiPrefix = version.dialect.apiPrefix
    const attempt = await this.#list(endpoint, budget)
    switch (attempt.kind) {
      case 'lost':
        return { kind: 'nothing', reason: `${endpoint}: ${attempt.reason}` }
      case 'error':
        // The agent has logged in, but its user may not list the members.
        if (attempt.error.message.includes(ETCD_MESSAGES.permissionDenied) && this.#connection.token !== null)
          return this.#withoutList(version.dialect, attempt.error)
        if (needsToken(attempt.error)) return { kind: 'token-wanted', error: attempt.error }
        return { kind: 'nothing', reason: `${endpoint}: ${attempt.error.message}` }
      case 'answer': {
        const { members } = s.readFields(MemberList, attempt.answer)
        const urls = members.flatMap(({ isLearner, clientURLs }) => (isLearner ? [] : clientURLs))
        if (urls.length === 0) return { kind: 'nothing', reason: `${endpoint}: lists no member with a client URL` }
        return {
          kind: 'members',
          dialect: version.dialect,
          urls: withoutDowngrade(urls, endpoint),
          voters: readVoters(members, endpoint),
        }
      }
    }
  }

  /** Goes on without etcd's member list, because some releases show it only to the user root. */
  #withoutList(dialect: Dialect, { message }: ServerError): FoundServers {
    if (this.#current === null)
      this.#deps.log.warning(`etcd does not list its members (${message}): using the configured hosts`)
    return { kind: 'members', dialect, urls: this.#configured, voters: null }
  }

  async #askVersion(
    endpoint: string,
    budget: Budget,
  ): Promise<{ readonly kind: 'dialect'; readonly dialect: Dialect } | Failed> {
    const response = await this.#connection.get(`${endpoint}/version`, budget)
    if (response.kind === 'failed') {
      this.#deps.log.debug(`Failed to get the version of ${endpoint}: ${response.reason}`)
      return { kind: 'nothing', reason: `${endpoint}: ${response.reason}` }
    }
    const version = readVersion(response.body)
    switch (version.kind) {
      case 'supported':
        return { kind: 'dialect', dialect: version.dialect }
      case 'unsupported':
        this.#deps.log.error(`${endpoint}: ${version.text}`)
        return version
      case 'unreadable':
        return { kind: 'nothing', reason: `${endpoint}: status ${response.status}, not the version of an etcd server` }
    }
  }

  #useDialect(dialect: Dialect): void {
    this.dialect = dialect
    this.#connection.apiPrefix = dialect.apiPrefix
  }

  #setEndpoints(endpoints: readonly string[]): void {
    this.#endpoints = endpoints
    const [first] = endpoints
    if (first !== undefined && (this.#current === null || !endpoints.includes(this.#current))) this.use(first)
  }
}

interface FoundServers {
  readonly kind: 'members'
  readonly dialect: Dialect
  readonly urls: readonly string[]
  readonly voters: readonly ListedVoter[] | null
}
type Failed = Exclude<DiscoveryOutcome, { readonly kind: 'found' }>

/** The first good outcome, or the most telling failure if all have failed. The other requests run on until their deadline. */
function firstGood<T extends { readonly kind: string }>(asked: readonly Promise<T | Failed>[]): Promise<T | Failed> {
  const rank = (failure: Failed): number => ['nothing', 'unsupported', 'token-wanted'].indexOf(failure.kind)
  return new Promise((resolve) => {
    let pending = asked.length
    let mostTelling: Failed = { kind: 'nothing', reason: 'no endpoint is known' }
    if (pending === 0) resolve(mostTelling)
    for (const one of asked) {
      void one.then((outcome) => {
        pending -= 1
        if (isFailed(outcome)) {
          if (rank(outcome) >= rank(mostTelling)) mostTelling = outcome
          if (pending === 0) resolve(mostTelling)
        } else {
          resolve(outcome)
        }
      })
    }
  })
}

function isFailed(outcome: { readonly kind: string }): outcome is Failed {
  return outcome.kind === 'nothing' || outcome.kind === 'unsupported' || outcome.kind === 'token-wanted'
}

/** The order is random, so that the agents of a cluster do not all use the same server. */
function shuffled(urls: string[], random: Random): string[] {
  for (let i = urls.length - 1; i > 0; i -= 1) {
    const j = Math.floor(random.next() * (i + 1))
    ;[urls[i], urls[j]] = [urls[j] as string, urls[i] as string]
  }
  return urls
}
