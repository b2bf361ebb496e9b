import type { Member } from '../../cluster/keys/member.ts'
import { type ClusterView, EMPTY_VIEW, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { type Addresses, hostPortOfUrl, isOnAnotherHost } from '../../cluster/namesake.ts'
import { readStatusDocument } from '../../cluster/reports/member-status.ts'
import { parseJson } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Ha } from '../../ha/world.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { Insight, StrayPrimary } from '../../ports/insight.ts'
import type { ServerRole } from '../../ports/postgres-recovery.ts'
import { latestView } from '../ha-facts.ts'

/** An entry expires this long after the DCS or the server last reported it as a primary. Later, another server may have its address. */
const REMEMBERED_MS = 600_000

/** A server as its member key described it, and when it was last known to be a primary. */
interface Entry {
  readonly member: Member
  at: Instant
}

/** What `find` needs. `ask` calls a member's REST API, and `roleOf` asks its PostgreSQL directly, which works without its agent. */
export interface PrimarySearch {
  readonly view: ClusterView
  readonly self: Addresses & { readonly name: string }
  readonly clock: Clock
  readonly ask: Insight['ask']
  readonly roleOf: (member: Member, signal: AbortSignal) => Promise<ServerRole>
}

export function primarySearch({ name, identity, memory, clock, recovery }: Ha, ask: Insight['ask']): PrimarySearch {
  return {
    view: latestView({ memory }) ?? EMPTY_VIEW,
    self: { ...identity(), name },
    clock,
    ask,
    roleOf: (member, signal) => recovery.roleOf({ kind: 'member', member }, signal),
  }
}

/**
 * Remembers the servers that a member key has called a primary, in order to detect split-brain. Asking the members by their keys would miss
 * a primary whose agent is gone, or whose key another agent of the same name has overwritten.
 */
export class FormerPrimaries {
  /** The key is the member's name and address. */
  readonly #entries = new Map<string, Entry>()

  /** Remembers each member whose key says that it is a running primary, and forgets one whose key says otherwise. A missing key changes nothing. */
  recordView(view: ClusterView | null, now: Instant): void {
    for (const [id, { at }] of this.#entries) if (elapsedMs(at, now) > REMEMBERED_MS) this.#entries.delete(id)
    for (const member of view?.members ?? []) {
      const { role, state, connUrl } = member.data
      const id = `${member.name} ${hostPortOfUrl(connUrl)}`
      if (role === 'primary' && state !== 'stopped' && connUrl !== null) this.#entries.set(id, { member, at: now })
      else this.#entries.delete(id)
    }
  }

  /** Returns the remembered servers that are still primaries, except the leader. In a healthy cluster this sends no request. */
  async find(search: PrimarySearch, budget: Budget): Promise<readonly StrayPrimary[]> {
    const found = await Promise.all(
      [...this.#entries.values()].map(async (entry) => {
        const stray = await checkStillPrimary(entry.member, search, budget)
        if (stray) entry.at = search.clock.now()
        return stray ?? []
      }),
    )
    return found.flat()
  }
}

/**
 * Returns the remembered server if it still is a primary beside the leader. It is a namesake if an agent on another host now has its member
 * name.
 */
async function checkStillPrimary(member: Member, search: PrimarySearch, budget: Budget): Promise<StrayPrimary | null> {
  const { view, self } = search
  const { name, data: remembered } = member
  const address = hostPortOfUrl(remembered.connUrl) ?? ''
  const present = name === self.name ? self : memberNamed(view, name)?.data
  if (present && isOnAnotherHost(remembered, present)) {
    const [former, current] = await Promise.all(
      [remembered, present].map((one) => primaryStartTimeAt(one, name, search, budget)),
    )
    // The postmasters' start times are compared, because the member's old and new address may lead to the same server.
    return former && former !== current ? { name, address, isNamesake: true } : null
  }
  const isAddressOfOtherMember = view.members.some(
    (one) => one.name !== name && hostPortOfUrl(one.data.connUrl) === address,
  )
  if (name === self.name || name === lockOwner(view) || isAddressOfOtherMember) return null
  return (await search.roleOf(member, budget.signal)) === 'primary' ? { name, address, isNamesake: false } : null
}

/** Returns the postmaster's start time, which identifies the server. It is `null` unless a running primary of that name and cluster answers. */
async function primaryStartTimeAt(
  { apiUrl }: Addresses,
  name: string,
  { ask, view }: PrimarySearch,
  budget: Budget,
): Promise<string | null> {
  const reply = apiUrl === null ? null : await ask(apiUrl, { method: 'GET', endpoint: 'patroni' }, budget)
  const document = reply?.kind === 'answered' ? readStatusDocument(parseJson(reply.body)) : null
  if (document?.patroni.name !== name) return null
  const { state, role, database_system_identifier: cluster, postmaster_start_time: startedAt } = document
  const isPrimary = state === 'running' && role === 'primary' && cluster === view.initialize
  return isPrimary ? (startedAt ?? null) : null
}
