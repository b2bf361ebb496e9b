/**
 * The servers of an external DCS often run on the members' hosts, so the loss of one host can take the primary and the DCS's majority at once. These
 * functions match the voting servers with the members, for the forecast of whether a failover would work.
 */
import type { Member } from './keys/member.ts'
import { hostOf } from './text/host-port.ts'

export interface StoreServer {
  /** If the server is on a member's host, this is spelled as in that member's URLs. */
  readonly host: string
  /** `null`: unknown. */
  readonly isUp: boolean | null
}

export interface AskedServer extends StoreServer {
  /** `host:port`, as the DCS lists it. */
  readonly address: string
}

/** Every machine has these addresses, so they tell nothing about the host that a server is on. */
export function isOnEveryHost(host: string): boolean {
  return ['127.0.0.1', 'localhost', '::1', '0.0.0.0', '::'].includes(host)
}

/** Returns the hosts in the URLs that a member has published. */
export function hostsOfMember({ data }: Pick<Member, 'data'>): readonly string[] {
  return [data.apiUrl, data.connUrl].flatMap((url) => hostOf(url ?? '')?.toLowerCase() ?? [])
}

/** Returns the member whose loss takes the server at `host` with it. An address that several members share, such as a NAT's, proves nothing. */
function memberAt(host: string, members: readonly Pick<Member, 'name' | 'data'>[]): string | null {
  const [first, ...others] = members.filter((member) => hostsOfMember(member).includes(host))
  return first && others.length === 0 && !isOnEveryHost(host) ? first.name : null
}

/**
 * Turns the servers into the `voters` that the forecast takes (`Layout` in ha/leadership/succession/outcome.ts). A server that is up is listed
 * under the name of the member on its host, or else under a name that no member has.
 * @returns `null` if the servers, or the state of one, are unknown. That includes a list in which no majority is up: the cycle finds out by itself
 * whether the DCS is down.
 */
export function storeVoters(
  servers: readonly StoreServer[] | null | undefined,
  members: readonly Pick<Member, 'name' | 'data'>[],
): { readonly present: readonly string[]; readonly total: number; readonly isExternal: true } | null {
  const up = servers?.filter(({ isUp }) => isUp) ?? []
  if (!servers || servers.some(({ isUp }) => isUp === null) || up.length <= servers.length / 2) return null
  return { present: up.map(({ host }) => memberAt(host, members) ?? ''), total: servers.length, isExternal: true }
}
