/**
 * Exhibitor is a supervisor that runs beside each ZooKeeper server, and lists the ensemble's servers over HTTP. This file polls for that list.
 * During a change of topology the instances of Exhibitor disagree, and one that was removed can go on
 * answering with an old list. So each poll asks all instances at once, and the list that most of them report applies.
 * Invariant: only a valid answer replaces the list or the hosts to ask, so an outage loses neither.
 */

import { setMaxListeners } from 'node:events'
import { isPort } from '../../cluster/text/host-port.ts'
import { isObject, parseJson } from '../../cluster/text/json.ts'
import { later } from '../../cluster/time.ts'
import { createHttpClient, type HttpClient } from '../../http/client.ts'
import { loadTls, NO_TLS_FILES } from '../../http/tls.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { ExhibitorOptions, ServerAddress } from './options.ts'

const POLL_LIMIT_MS = 5000
/** How long the other instances have after the first valid answer. A hung host costs no more than this. */
const STRAGGLER_MS = 250
const MAX_BODY_BYTES = 64 * 1024
const MAX_HOSTS = 255

type ServerList = readonly ServerAddress[]

interface Deps {
  readonly clock: Clock
  readonly log: Log
  readonly userAgent: string
}

export class Exhibitor {
  readonly #options: ExhibitorOptions
  readonly #deps: Deps
  readonly #http: HttpClient
  #list: ServerList = []
  /** The hosts that any answer has named, even an outvoted answer. The next poll asks them too, so that new servers get their vote. */
  #named: readonly string[] = []

  constructor(options: ExhibitorOptions, deps: Deps) {
    this.#options = options
    this.#deps = deps
    this.#http = createHttpClient({ tls: () => loadTls(NO_TLS_FILES, 'full'), userAgent: deps.userAgent }, deps.clock)
  }

  /** The servers, or why none is known. */
  async servers(signal: AbortSignal): Promise<ServerList | string> {
    const failures = this.#list.length === 0 ? await this.#poll(signal) : []
    if (this.#list.length > 0) return this.#list
    return `no Exhibitor on ${this.#options.hosts.join(', ')} lists the servers (${failures.join('; ')})`
  }

  /** Polls for the list at the configured interval, until the signal aborts. */
  async follow(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#deps.clock.sleep(this.#options.pollMs, signal)
      if (!signal.aborted) await this.#poll(signal)
    }
    this.#http.close()
  }

  /** Asks all Exhibitor instances for the list of servers. @returns the reasons of those that gave no list */
  async #poll(signal: AbortSignal): Promise<readonly string[]> {
    const { clock, log } = this.#deps
    const over = new AbortController()
    const budget = { deadline: later(clock.now(), POLL_LIMIT_MS), signal: AbortSignal.any([signal, over.signal]) }
    // Each request adds a listener to the signal, so Node's warning about too many listeners is turned off.
    setMaxListeners(0, budget.signal)
    const lists: ServerList[] = []
    const failures: string[] = []
    await Promise.all(
      [...new Set([...this.#options.hosts, ...this.#named])].map(async (host) => {
        const answer = await this.#listOn(host, budget)
        // The first valid answer starts the time limit for the others.
        if (typeof answer === 'string') failures.push(`${host}: ${answer}`)
        else if (lists.push(answer) === 1) void clock.sleep(STRAGGLER_MS, over.signal).then(() => over.abort())
      }),
    )
    over.abort()
    if (lists.length === 0) return failures
    const list = mostReported(lists, this.#list)
    if (textOf(list) !== textOf(this.#list)) log.info(`ZooKeeper servers, as Exhibitor lists them: ${textOf(list)}`)
    this.#list = list
    this.#named = [...new Set([list, ...lists].flat().map(({ host }) => host))].slice(0, MAX_HOSTS)
    return failures
  }

  async #listOn(host: string, budget: Budget): Promise<ServerList | string> {
    const url = `http://${host.includes(':') ? `[${host}]` : host}:${this.#options.port}/exhibitor/v1/cluster/list`
    if (!URL.canParse(url)) return 'not a host name or address'
    const answer = await this.#http.request({ method: 'GET', url }, { ...budget, maxBodyBytes: MAX_BODY_BYTES })
    if (answer.kind !== 'response') return answer.reason
    return answer.status === 200 ? parseList(answer.body) : `HTTP status ${answer.status}`
  }
}

const textOf = (list: ServerList): string => list.map(({ host, port }) => `${host}:${port}`).join(',')

/** In a tie, the current list stays, so that the order of the answers cannot make it flap. */
function mostReported(lists: readonly ServerList[], current: ServerList): ServerList {
  const tally = new Map<string, number>()
  for (const text of lists.map(textOf)) tally.set(text, (tally.get(text) ?? 0) + 1)
  const votes = (list: ServerList): number => tally.get(textOf(list)) ?? 0
  return lists.reduce((best, list) => (votes(list) > votes(best) ? list : best), current)
}

/** An answer is a vote for a whole list, so one bad entry refuses all of it. The order of its servers means nothing. */
function parseList(body: string): ServerList | string {
  const answer = parseJson(body)
  if (!isObject(answer)) return 'the answer is not a JSON object'
  const { servers, port } = answer
  if (typeof port !== 'number' || !isPort(port)) return '"port" is not an integer from 1 to 65535'
  if (!Array.isArray(servers) || servers.length === 0 || servers.length > MAX_HOSTS || !servers.every(isHost))
    return `"servers" is not a list of 1 to ${MAX_HOSTS} host names or addresses`
  return [...new Set(servers)].sort().map((host) => ({ host, port }))
}

const isHost = (value: unknown): value is string => typeof value === 'string' && /^[\w.:-]{1,253}$/.test(value)
