import { BlockList, isIP } from 'node:net'
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import { type Clock, inTime } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'

/** A name server that does not answer must not hold up the request. */
const LOOKUP_LIMIT_MS = 2_000
/** A refused client may be a host with a new address, so it renews the cached names, but at most this often. */
const REFRESH_MS = 30_000

/** Resolves and caches host names, as `NameCache` in src/http does. */
export interface Names {
  addresses(name: string): Promise<readonly { readonly address: string }[]>
  expire?(names: Iterable<string>): void
}

/** A parsed entry of `allowlist`, or the host of a member's URL. */
type Entry =
  | { readonly kind: 'network'; readonly address: string; readonly bits: number }
  | { readonly kind: 'address'; readonly address: string }
  | { readonly kind: 'name'; readonly name: string }
  | { readonly kind: 'invalid' }

export function parseEntry(text: string): Entry {
  const entry = text.trim().replace(/^\[|\]$/g, '')
  const slash = entry.indexOf('/')
  if (slash < 0)
    return isIP(entry) ? { kind: 'address', address: entry } : entry ? { kind: 'name', name: entry } : INVALID
  const address = entry.slice(0, slash)
  const bits = /^\d{1,3}$/.test(entry.slice(slash + 1)) ? Number(entry.slice(slash + 1)) : Number.NaN
  const family = isIP(address)
  return family !== 0 && bits <= (family === 4 ? 32 : 128) ? { kind: 'network', address, bits } : INVALID
}

const INVALID: Entry = { kind: 'invalid' }

/**
 * Decides which addresses may use the endpoints that have access control. Entries are networks, addresses and host names, which are resolved
 * again from time to time.
 */
export class Allowlist {
  readonly #names: Names
  readonly #clock: Clock
  readonly #log: Log
  #entries: readonly Entry[] = []
  #refreshedAt: Instant = LONG_AGO

  constructor(names: Names, clock: Clock, log: Log) {
    this.#names = names
    this.#clock = clock
    this.#log = log
  }

  /** Takes the new list and resolves its names, to log at once which of them are wrong. */
  async configure(list: readonly string[]): Promise<void> {
    this.#entries = list.map(parseEntry)
    for (const [i, entry] of this.#entries.entries()) {
      if (entry.kind === 'invalid')
        this.#log.error(
          `restapi.allowlist: "${list[i]}" is no address, CIDR network or host name, and admits no client`,
        )
    }
    const names = this.#entries.flatMap((entry) => (entry.kind === 'name' ? [entry.name] : []))
    const found = await Promise.all(names.map((name) => this.#addressesOf(name)))
    for (const [i, addresses] of found.entries())
      if (addresses.length === 0)
        this.#log.error(`restapi.allowlist: ${names[i]} has no address in DNS, and admits no client until it has one`)
  }

  /** A configured list whose entries are all invalid admits no client, rather than all (spec rest-api.md 21.6). */
  get isConfigured(): boolean {
    return this.#entries.length > 0
  }

  /**
   * Whether an entry, or one of `memberHosts`, has this address. DNS is asked only if no literal entry has it, and a
   * name that is slow to resolve delays no match of another.
   * @returns `null` if none has it, but a name could not be resolved
   */
  async admits(address: string, memberHosts: readonly string[], lookupMs = LOOKUP_LIMIT_MS): Promise<boolean | null> {
    if (isIP(address) === 0) return false
    const entries = [...this.#entries, ...[...new Set(memberHosts)].map(parseEntry)]
    if (contains(entries, address)) return true
    const names = entries.flatMap((entry) => (entry.kind === 'name' ? [entry.name] : []))
    const lookups = names.map(async (name) => {
      const found = await this.#addressesOf(name, lookupMs)
      return found.length === 0 ? null : contains(found.map(parseEntry), address)
    })
    const verdict = await new Promise<boolean | null>((resolve) => {
      for (const lookup of lookups) void lookup.then((isMatch) => isMatch && resolve(true))
      void Promise.all(lookups).then((all) => resolve(all.includes(true) || (all.includes(null) ? null : false)))
    })
    if (verdict === false && elapsedMs(this.#refreshedAt, this.#clock.now()) >= REFRESH_MS) {
      this.#refreshedAt = this.#clock.now()
      this.#names.expire?.(names)
      for (const name of names) void this.#addressesOf(name)
    }
    return verdict
  }

  /** Returns an empty list if the name does not resolve in time. */
  async #addressesOf(name: string, limitMs = LOOKUP_LIMIT_MS): Promise<readonly string[]> {
    const found = await inTime(
      this.#clock,
      limitMs,
      this.#names.addresses(name).catch(() => null),
    )
    return found?.map(({ address }) => address) ?? []
  }
}

function contains(entries: readonly Entry[], address: string): boolean {
  const list = new BlockList()
  for (const entry of entries) {
    if (entry.kind === 'network') list.addSubnet(entry.address, entry.bits, family(entry.address))
    else if (entry.kind === 'address') list.addAddress(entry.address, family(entry.address))
  }
  return list.check(address, family(address))
}

function family(address: string): 'ipv4' | 'ipv6' {
  return isIP(address) === 6 ? 'ipv6' : 'ipv4'
}
