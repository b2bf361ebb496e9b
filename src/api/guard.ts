import { hostOf } from '../cluster/text/host-port.ts'
import { isObject } from '../cluster/text/json.ts'
import type { RestapiConfig } from '../config/types.ts'
import type { MemberStatus } from '../ports/control.ts'
import { type AccessRules, accessDenial, type Client } from './access.ts'
import type { Allowlist } from './allowlist.ts'
import { failsafeTopology } from './metrics.ts'
import type { ApiResponse } from './response.ts'
import type { Route } from './routes.ts'

/** Whether this client may do that. @returns the answer that turns it away, or `null` (spec rest-api.md 4) */
export async function denial(
  guard: NonNullable<Route['guard']>,
  client: Client,
  authorization: string | undefined,
  world: {
    readonly config: RestapiConfig
    readonly allowlist: Allowlist
    readonly status: MemberStatus
    /** REST addresses by name, as the DCS had them last. */
    readonly knownMembers?: () => Readonly<Record<string, string>> | undefined
    /** Routers may do it with a user of their own. */
    readonly isForRouters?: boolean
  },
): Promise<ApiResponse | null> {
  const { config, allowlist, status } = world
  const rules: AccessRules = {
    addresses: isFiltered(guard, config, allowlist)
      ? await allowlist.allowed(
          config.allowlistIncludeMembers ? memberHosts(guard, status, world.knownMembers?.()) : [],
        )
      : null,
    needsCertificate: config.certfile !== null && config.verifyClient !== 'none',
    credentials: [config.authentication, world.isForRouters ? config.routers : null].filter((user) => user !== null),
  }
  return accessDenial(client, authorization, rules)
}

/** Hosts by which this member and the others are reached. */
export function knownHosts({ connectAddress }: RestapiConfig, status: MemberStatus): string[] {
  return [hostOf(`http://${connectAddress}`) ?? [], memberHosts('members-of-view', status)].flat()
}

/** A primary that asks for consent is only turned away by an explicit list. */
function isFiltered(guard: Route['guard'], config: RestapiConfig, allowlist: Allowlist): boolean {
  return allowlist.isConfigured || (config.allowlistIncludeMembers && guard !== 'members-of-failsafe')
}

/** Whoever needs our consent to stay primary has lost the store, and we may have as well: memory must do. */
function memberHosts(
  guard: Route['guard'],
  status: MemberStatus,
  known: Readonly<Record<string, string>> = {},
): string[] {
  const urls =
    guard === 'members-of-view'
      ? (status.view?.members ?? []).map((member) => member.data.apiUrl)
      : Object.values(guard === 'last-known-members' ? known : topologyUrls(status))
  return urls.flatMap((url) => (typeof url === 'string' ? [hostOf(url) ?? []].flat() : []))
}

function topologyUrls(status: MemberStatus): Readonly<Record<string, unknown>> {
  const topology = failsafeTopology(status)
  return isObject(topology) ? topology : {}
}
