import { type LookupAddress, lookup as systemLookup } from 'node:dns'
import type { LookupFunction } from 'node:net'
import { promisify } from 'node:util'
import type { Instant } from '../cluster/time.ts'
import { later } from '../cluster/time.ts'
import type { Clock } from '../ports/clock.ts'

/** A function that resolves host names. If none is given, Node.js uses its own. */
export type Lookup = LookupFunction

/** All addresses of a name, as the system's resolver gives them (hosts file included); throws when there are none. */
export type ResolveAll = (name: string) => Promise<readonly LookupAddress[]>

const ADDRESS_TTL_MS = 600_000
const FAILURE_TTL_MS = 30_000

interface Known {
  readonly addresses: readonly LookupAddress[]
  readonly until: Instant
}

/**
 * Caches addresses for 600 s and failures for 30 s. A stale answer is served until a new one arrives, because a DNS outage must not become
 * a DCS outage (spec dcs.md 3.1).
 */
export class NameCache {
  readonly #clock: Clock
  readonly #resolve: ResolveAll
  readonly #known = new Map<string, Known>()
  readonly #failed = new Map<string, { readonly error: unknown; readonly until: Instant }>()
  readonly #asking = new Map<string, Promise<readonly LookupAddress[]>>()

  constructor(clock: Clock, resolve: ResolveAll = systemResolve) {
    this.#clock = clock
    this.#resolve = resolve
  }

  /**
   * @returns at least one address
   * @throws the resolver's error if the name has never been resolved
   */
  async addresses(name: string): Promise<readonly LookupAddress[]> {
    const known = this.#known.get(name)
    const now = this.#clock.now()
    if (known && now < known.until) return known.addresses
    const failed = this.#failed.get(name)
    if (failed && now < failed.until) {
      if (known) return known.addresses
      throw failed.error
    }
    const asked = this.#ask(name)
    if (!known) return asked
    // The expired addresses are served while the refresh goes on in the background. `#ask` records its failure.
    asked.catch(() => {})
    return known.addresses
  }

  /** The next lookup of these names starts a refresh. The cached addresses are served until that succeeds. */
  expire(names: Iterable<string>): void {
    for (const name of names) {
      const known = this.#known.get(name)
      if (known) this.#known.set(name, { ...known, until: this.#clock.now() })
      this.#failed.delete(name)
    }
  }

  /** For `net.connect` and HTTP agents. */
  readonly lookup: Lookup = (name, options, callback) => {
    this.addresses(name).then(
      (addresses) => {
        const wanted = addresses.filter(({ family }) => !options.family || family === familyNumber(options.family))
        const [first] = wanted
        if (!first) callback(new Error(`no address of the wanted family for ${name}`), '', 0)
        else if (options.all) callback(null, [...wanted])
        else callback(null, first.address, first.family)
      },
      (error: unknown) => callback(error instanceof Error ? error : new Error(String(error)), '', 0),
    )
  }

  /** Asks the resolver, and caches the addresses or the error. Concurrent callers share one query. */
  #ask(name: string): Promise<readonly LookupAddress[]> {
    const underWay = this.#asking.get(name)
    if (underWay) return underWay
    const asking = this.#resolve(name)
      .then(
        (addresses) => {
          this.#failed.delete(name)
          this.#known.set(name, { addresses, until: later(this.#clock.now(), ADDRESS_TTL_MS) })
          return addresses
        },
        (error: unknown) => {
          this.#failed.set(name, { error, until: later(this.#clock.now(), FAILURE_TTL_MS) })
          throw error
        },
      )
      .finally(() => this.#asking.delete(name))
    this.#asking.set(name, asking)
    return asking
  }
}

function familyNumber(family: number | 'IPv4' | 'IPv6'): number {
  if (typeof family === 'number') return family
  return family === 'IPv6' ? 6 : 4
}

const lookupAll = promisify(systemLookup)

const systemResolve: ResolveAll = (name) => lookupAll(name, { all: true, verbatim: true })
