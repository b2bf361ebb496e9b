import type { Member } from '../cluster/keys/member.ts'
import { type AskedServer, hostsOfMember, isOnEveryHost } from '../cluster/store-servers.ts'
import { elapsedMs, type Instant } from '../cluster/time.ts'
import type { Voters } from '../dcs/tree/store.ts'
import { NameCache, type ResolveAll } from '../http/lookup.ts'
import { aborted, type Budget, type Clock, withBudget } from '../ports/clock.ts'

/** `status` waits as long for a member. */
const ASK_LIMIT_MS = 1_500
const LOOKUP_LIMIT_MS = 300
/** Requests within this time share one round of questions. */
const SHARED_FOR_MS = 3_000

interface Deps {
  readonly clock: Clock
  /** It is missing for a DCS that does not list its servers. */
  readonly voters: Voters | undefined
  readonly members: () => readonly Member[]
  readonly resolveAll?: ResolveAll
}

type Servers = readonly AskedServer[] | null

/**
 * Finds out which servers of an external DCS answer, and which of them share a host with a member, because the loss of such a host may cost
 * the DCS its quorum. Nothing runs here between calls.
 */
export class StoreServers {
  readonly #deps: Deps
  readonly #names: NameCache
  #sharedRound: { readonly at: Instant; readonly servers: Promise<Servers> } | null = null

  constructor(deps: Deps) {
    this.#deps = deps
    this.#names = new NameCache(deps.clock, deps.resolveAll)
  }

  /** Asks the servers now. Returns `null` if they are unknown. */
  ask(): Promise<Servers> {
    const at = this.#deps.clock.now()
    if (this.#sharedRound && elapsedMs(this.#sharedRound.at, at) < SHARED_FOR_MS) return this.#sharedRound.servers
    const servers = withBudget(this.#deps.clock, ASK_LIMIT_MS, new AbortController().signal, (budget) =>
      this.#ask(budget),
    )
    this.#sharedRound = { at, servers }
    return servers
  }

  async #ask(budget: Budget): Promise<Servers> {
    const found = await this.#deps.voters?.ask(budget)
    if (!found) return null
    return Promise.all(
      found.map(async ({ address, hosts, isUp }) => ({ address, host: await this.#matchingMemberHost(hosts), isUp })),
    )
  }

  /** Spells a server's host as the member on it does, because one of them may use a name and the other an address. */
  async #matchingMemberHost(hosts: readonly string[]): Promise<string> {
    const published = [...new Set(this.#deps.members().flatMap(hostsOfMember))]
    // A name such as `localhost` identifies no host.
    const same = hosts.find((host) => published.includes(host) && !isOnEveryHost(host))
    if (same !== undefined) return same
    const [serverAliases, memberAliases] = await withBudget(
      this.#deps.clock,
      LOOKUP_LIMIT_MS,
      new AbortController().signal,
      ({ signal }) => {
        const aliasesOf = (names: readonly string[]) => Promise.all(names.map((name) => this.#aliases(name, signal)))
        return Promise.all([aliasesOf(hosts), aliasesOf(published)])
      },
    )
    return (
      published.find((_, i) => serverAliases.flat().some((alias) => memberAliases[i]?.includes(alias))) ??
      hosts[0] ??
      ''
    )
  }

  /** Returns the host and the addresses that it resolves to before the signal aborts. */
  async #aliases(host: string, signal: AbortSignal): Promise<readonly string[]> {
    const found = await Promise.race([this.#names.addresses(host).catch(() => null), aborted(signal)])
    return [host, ...(found ?? []).map(({ address }) => address)].filter((alias) => !isOnEveryHost(alias))
  }
}
