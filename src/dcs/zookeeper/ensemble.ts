import { errorText } from '../../cluster/text/error-text.ts'
import { isObject, parseJson } from '../../cluster/text/json.ts'
import { later } from '../../cluster/time.ts'
import { createHttpClient, type HttpClient } from '../../http/client.ts'
import { NameCache } from '../../http/lookup.ts'
import { loadTls, NO_TLS_FILES } from '../../http/tls.ts'
import type { Clock, Random } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { ExhibitorOptions, ServerAddress, ZooKeeperOptions } from './options.ts'
import type { Server } from './wire/connection.ts'

interface Deps {
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly userAgent: string
}

/** Where the servers are: as configured, or as Exhibitor tells from time to time. */
export class Ensemble {
  readonly #deps: Deps
  readonly #names: NameCache
  readonly #exhibitor: Exhibitor | null
  #configured: readonly ServerAddress[]

  constructor(servers: ZooKeeperOptions['servers'], deps: Deps) {
    this.#deps = deps
    this.#names = new NameCache(deps.clock)
    this.#exhibitor = 'pollMs' in servers ? new Exhibitor(servers, deps) : null
    this.#configured = 'pollMs' in servers ? [] : servers
  }

  /** All addresses of all servers in the order in which to try them; or why none is known. */
  async servers(signal: AbortSignal): Promise<readonly Server[] | string> {
    const exhibitor = this.#exhibitor
    const servers = exhibitor ? await exhibitor.servers(signal) : this.#configured
    if (typeof servers === 'string') return servers
    const reasons: string[] = []
    const found = await Promise.all(
      servers.map(async ({ host, port }): Promise<Server[]> => {
        try {
          return (await this.#names.addresses(host)).map(({ address }) => ({ name: host, address, port }))
        } catch (error) {
          reasons.push(`${host}: ${errorText(error)}`)
          return []
        }
      }),
    )
    const all = shuffled(found.flat(), this.#deps.random)
    return all.length > 0 ? all : reasons.join(', ')
  }

  /** Asks Exhibitor from now on until the signal. */
  follow(signal: AbortSignal): void {
    void this.#exhibitor?.follow(signal)
  }
}

/** No answer of Exhibitor is waited for longer (spec dcs.md 3.6). */
const ANSWER_MS = 3100

/** The server list from Exhibitor. The last list is kept while Exhibitor is unreachable. */
class Exhibitor {
  readonly #options: ExhibitorOptions
  readonly #deps: Deps
  readonly #http: HttpClient
  #known: readonly ServerAddress[] = []

  constructor(options: ExhibitorOptions, deps: Deps) {
    this.#options = options
    this.#deps = deps
    this.#http = createHttpClient({ tls: () => loadTls(NO_TLS_FILES, 'full'), userAgent: deps.userAgent }, deps.clock)
  }

  async servers(signal: AbortSignal): Promise<readonly ServerAddress[] | string> {
    if (this.#known.length === 0) await this.#ask(signal)
    return this.#known.length > 0 ? this.#known : `no Exhibitor on ${this.#options.hosts.join(', ')} lists the servers`
  }

  async follow(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#deps.clock.sleep(this.#options.pollMs, signal)
      if (!signal.aborted) await this.#ask(signal)
    }
    this.#http.close()
  }

  /** First those that run beside the servers that are known, then those of the configuration. */
  async #ask(signal: AbortSignal): Promise<void> {
    const { clock, random, log } = this.#deps
    const { hosts, port } = this.#options
    const beside = this.#known.map(({ host }) => host)
    for (const host of new Set([...shuffled(beside, random), ...shuffled(hosts, random)])) {
      const url = `http://${host.includes(':') ? `[${host}]` : host}:${port}/exhibitor/v1/cluster/list`
      const limits = { deadline: later(clock.now(), ANSWER_MS), signal }
      const answer = await this.#http.request({ method: 'GET', url }, limits)
      if (signal.aborted) return
      const servers = answer.kind === 'response' && answer.status === 200 ? readServers(answer.body) : null
      if (!servers) continue
      const shown = servers.map((one) => `${one.host}:${one.port}`).join(',')
      if (shown !== this.#known.map((one) => `${one.host}:${one.port}`).join(',')) {
        log.info(`ZooKeeper servers, as Exhibitor lists them: ${shown}`)
        this.#known = servers
      }
      return
    }
  }
}

/** `{"servers": ["192.0.2.1"], "port": 2181}`; `null`: it names none. */
export function readServers(body: string): readonly ServerAddress[] | null {
  const document = parseJson(body)
  if (!isObject(document)) return null
  const { servers, port } = document
  if (!Array.isArray(servers) || typeof port !== 'number' || !(port >= 1 && port <= 65_535)) return null
  const hosts = servers.filter((host): host is string => typeof host === 'string' && /^[\w.:-]+$/.test(host))
  return hosts.length > 0 ? [...new Set(hosts)].sort().map((host) => ({ host, port })) : null
}

function shuffled<T>(list: readonly T[], random: Random): readonly T[] {
  return list
    .map((item) => ({ item, at: random.next() }))
    .sort((a, b) => a.at - b.at)
    .map(({ item }) => item)
}
