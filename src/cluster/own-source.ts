/** A standby cluster whose source is its own members streams in a circle: it looks sound, and has no primary. */
import type { Member } from './keys/member.ts'
import { parsePartnerSite, serversOf } from './partner-site.ts'
import { memberAddress } from './reports/member-rows.ts'
import type { Json } from './text/json.ts'

/**
 * @param source the section `standby_cluster`
 * @param upstream the address from which the standby leader streams. It decides if the source also lists a host that is no member now
 */
export function isOwnSource(
  source: Json | undefined,
  members: readonly Member[],
  upstream: string | null = null,
): boolean {
  const site = parsePartnerSite(source)
  const listed = (site ? serversOf(site) : []).map(({ host, port }) => `${host.toLowerCase()}:${port}`)
  const own = listed.filter((address) =>
    members.map(memberAddress).some(({ host, port }) => `${host}:${port}` === address),
  )
  return own.length > 0 && (own.length === listed.length || own.includes(upstream?.toLowerCase() ?? ''))
}

export const OWN_SOURCE_REFUSAL =
  'Nothing was changed: the source consists of members of this cluster, so it would follow itself and have no primary. Name the hosts of the other cluster'
