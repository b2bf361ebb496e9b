import { errorText } from '../../cluster/text/error-text.ts'
import { NameCache } from '../../http/lookup.ts'
import type { Clock, Random } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import { Exhibitor } from './exhibitor.ts'
import type { ServerAddress, ZooKeeperOptions } from './options.ts'
import type { Server } from './wire/connection.ts'

interface Deps {
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly userAgent: string
}

/** The addresses of the servers, as they are configured or as Exhibitor last listed them. */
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

  /** Does nothing unless Exhibitor is configured. */
  pollExhibitor(signal: AbortSignal): void {
    void this.#exhibitor?.follow(signal)
  }
}

function shuffled<T>(list: readonly T[], random: Random): readonly T[] {
  return list
    .map((item) => ({ item, at: random.next() }))
    .sort((a, b) => a.at - b.at)
    .map(({ item }) => item)
}
