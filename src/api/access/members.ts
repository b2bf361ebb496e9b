/* A REST API without a password, an allowlist or client certificates takes changes only from the members' hosts. */
import { parsePartnerSite } from '../../cluster/partner-site.ts'
import { hostsOfMember } from '../../cluster/store-servers.ts'
import { hostOf, isLoopback, splitHostPort } from '../../cluster/text/host-port.ts'
import { isObject } from '../../cluster/text/json.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { withBudget } from '../../ports/clock.ts'
import type { MemberStatus, ReadingControl } from '../../ports/control.ts'
import { failsafeTopology } from '../monitoring/metrics.ts'
import { type ApiResponse, text } from '../response.ts'
import type { Service } from '../server/service.ts'
import { clientAddress } from './access.ts'
import type { Ends } from './socket-owner.ts'

const DCS_LIMIT_MS = 2_000
const SHARED_MS = 1_000

export const urlHosts = (urls: readonly unknown[]): string[] =>
  urls.flatMap((url) => (typeof url === 'string' ? (hostOf(url) ?? []) : []))

/**
 * Whether a connection comes from this host, another member's, a Raft witness's, or one of the partner site.
 * @param lookupMs limits the wait for DNS. Without it, the DCS is also asked for members that have just joined, the
 * other groups of Citus and the other cluster of an upgrade
 * @returns `null` if it may, because this agent knows no member yet or cannot resolve one
 */
export async function isMembersHost(
  { remoteAddress, localAddress }: Ends,
  service: Service<ReadingControl>,
  lookupMs?: number,
): Promise<boolean | null> {
  const { control, allowlist } = service
  const address = clientAddress(remoteAddress)
  if (isLoopback(address) || (address !== '' && remoteAddress === localAddress)) return true
  const { settings, dynamicConfig } = control.status()
  const remembered = rememberedMembers(control)
  const otherSite = [settings.standbyCluster?.host, parsePartnerSite(dynamicConfig['partner_site'])?.host]
  const hosts = [
    ...urlHosts(remembered.map(([, url]) => url)),
    ...(control.insight.view()?.members ?? []).flatMap(hostsOfMember),
    ...(control.insight.raftGroup?.()?.members ?? []).map(({ address }) => splitHostPort(address, null).host),
    ...otherSite.flatMap((list) => list?.split(',') ?? []),
  ]
  const isKnown = await allowlist.admits(address, hosts, lookupMs)
  if (isKnown) return true
  if (lookupMs !== undefined) return remembered.length === 0 ? null : isKnown
  return allowlist.admits(address, await hostsInDcs(service))
}

/** Requests share a read for a second, so that refused clients cannot flood the DCS. */
function hostsInDcs(service: Service<ReadingControl>): Promise<readonly string[]> {
  const { clock, control, hostsInDcs: last } = service
  if (last && elapsedMs(last.at, clock.now()) < SHARED_MS) return last.hosts
  const hosts = withBudget(clock, DCS_LIMIT_MS, new AbortController().signal, async (budget) => {
    const [view, related] = await Promise.all([control.insight.freshView?.(budget), control.relatedMembers?.(budget)])
    return [...(view?.members ?? []).flatMap(hostsOfMember), ...urlHosts(related ?? [])]
  })
  service.hostsInDcs = { at: clock.now(), hosts }
  return hosts
}

/** The name and REST address of each member that this agent remembers, also without the DCS or after a key has expired. */
export function rememberedMembers(control: ReadingControl): readonly (readonly [name: string, apiUrl: unknown])[] {
  return [
    ...(control.insight.view()?.members ?? []).map(({ name, data }) => [name, data.apiUrl] as const),
    ...control.insight.lostMembers().map(({ name, apiUrl }) => [name, apiUrl] as const),
    ...Object.entries(control.knownMembers?.() ?? {}),
    ...Object.entries(topologyUrls(control.status())),
  ]
}

export function topologyUrls(status: MemberStatus): Readonly<Record<string, unknown>> {
  const topology = failsafeTopology(status)
  return isObject(topology) ? topology : {}
}

/** This refusal and the next give the line that would admit the caller. */
export function strangerRefusal(address: string): ApiResponse {
  const line = `restapi: {allowlist: ["${address}", 127.0.0.1], allowlist_include_members: true}`
  return text(
    403,
    `Access is denied: ${address} is no member's host. Set restapi.authentication on all members, or: ${line}`,
  )
}

/** @param what the part of the request that is refused */
export function programRefusal(what: string, address: string): ApiResponse {
  const line = `restapi: {allowlist: ["${address}"], allowlist_include_members: true}`
  return text(
    403,
    `Access is denied: ${what} could run a command, and this REST API has no password. Send the request from this member's own host, as root or as the agent's user, or use matriarchctl edit-config. Or set restapi.authentication on all members, or: ${line}`,
  )
}
