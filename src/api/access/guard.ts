/*
 * Decides whether a client may call a protected REST route, by its address, its certificate and its credentials. A route's `guard` names the list of
 * members whose hosts `allowlist_include_members` admits: those of the last DCS read, those of the `failsafe` key, or the last known ones.
 */
import { hostOf } from '../../cluster/text/host-port.ts'
import type { RestapiConfig } from '../../config/types.ts'
import type { MemberStatus } from '../../ports/control.ts'
import type { ApiResponse } from '../response.ts'
import type { Route } from '../routes.ts'
import { type AccessRules, accessDenial, type Client } from './access.ts'
import type { Allowlist } from './allowlist.ts'
import { topologyUrls, urlHosts } from './members.ts'

interface Circumstances {
  readonly config: RestapiConfig
  readonly allowlist: Allowlist
  readonly status: () => MemberStatus
  /** Returns the members' REST addresses by name, as last read from the DCS. */
  readonly knownMembers?: () => Readonly<Record<string, string>> | undefined
  /** The route also accepts the credentials of `restapi.routers`. */
  readonly isForRouters?: boolean
}

/**
 * Applies a route's access control to a client (spec rest-api.md 4).
 * @returns the refusal, or `null` if the client is allowed
 */
export async function denial(
  guard: NonNullable<Route['guard']>,
  client: Client,
  authorization: string | undefined,
  { config, allowlist, status, knownMembers, isForRouters }: Circumstances,
  lookupMs?: number,
): Promise<ApiResponse | null> {
  const members = config.allowlistIncludeMembers ? memberHosts(guard, status, knownMembers?.()) : []
  const rules: AccessRules = {
    isAddressAllowed:
      !isFiltered(guard, config, allowlist) || (await allowlist.admits(client.address, members, lookupMs)) === true,
    needsCertificate: needsCertificate(config),
    credentials: [config.authentication, isForRouters ? config.routers : null].filter((user) => user !== null),
  }
  return accessDenial(client, authorization, rules)
}

const needsCertificate = ({ certfile, verifyClient }: RestapiConfig): boolean =>
  certfile !== null && verifyClient !== 'none'

/** Whether changes need a password or a client certificate. */
export const needsCredentials = (config: RestapiConfig): boolean =>
  config.authentication !== null || needsCertificate(config)

/** Whether the user has not said who may make changes. Then members.ts decides. */
export const isUnprotected = (config: RestapiConfig): boolean =>
  !needsCredentials(config) && config.allowlist.length === 0 && !config.allowlistIncludeMembers

/** Lists the hosts by which this member and the others are reached. */
export function knownHosts({ connectAddress }: RestapiConfig, status: MemberStatus): string[] {
  return [hostOf(`http://${connectAddress}`) ?? [], memberHosts('members-of-view', () => status)].flat()
}

/** Tells whether the client's address is checked. For a primary's failsafe request it is checked only if `restapi.allowlist` is set. */
function isFiltered(guard: Route['guard'], config: RestapiConfig, allowlist: Allowlist): boolean {
  return allowlist.isConfigured || (config.allowlistIncludeMembers && guard !== 'members-of-failsafe')
}

/**
 * Lists the members' hosts that a route admits under `allowlist_include_members`. Most routes take them from the last read of the DCS. The
 * failsafe and peer-lease routes allow the members that this agent remembers, because their caller has lost the DCS, and this member may have
 * lost it too.
 */
function memberHosts(
  guard: Route['guard'],
  status: () => MemberStatus,
  known: Readonly<Record<string, string>> = {},
): string[] {
  const urls =
    guard === 'members-of-view'
      ? (status().view?.members ?? []).map((member) => member.data.apiUrl)
      : Object.values(guard === 'last-known-members' ? known : topologyUrls(status()))
  return urlHosts(urls)
}
