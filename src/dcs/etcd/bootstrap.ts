/*
 * Finds the first etcd servers to talk to, from the configured URLs, a host name or DNS SRV records.
 */
import type { SrvRecord } from 'node:dns'
import { errorText } from '../../cluster/text/error-text.ts'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import type { NameCache } from '../../http/lookup.ts'
import { aborted, type Budget } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import { EtcdMembers } from './members.ts'
import type { EndpointSource } from './options.ts'
import { type Candidate, planSearch, urlOf } from './search-plan.ts'

/** Answers an SRV query; throws when there is no such record. */
export type ResolveSrv = (name: string) => Promise<readonly SrvRecord[]>

export interface BootstrapDeps {
  readonly names: NameCache
  readonly resolveSrv: ResolveSrv
  /** Body of a GET, `null` where there is no good answer. Peers are asked without verifying their certificate. */
  readonly get: (url: string, budget: Budget) => Promise<string | null>
  readonly log: Log
}

/**
 * Looks for etcd servers once, in the order of `planSearch`. The callers repeat this until a server answers.
 * @returns the URLs of the servers; an empty list if none was found
 */
export async function bootstrapEndpoints(
  source: EndpointSource,
  deps: BootstrapDeps,
  budget: Budget,
): Promise<string[]> {
  for (const { candidates, ifEmpty } of planSearch(source)) {
    let reason = ''
    for (const candidate of candidates) {
      try {
        const servers = await serversOf(candidate, deps, budget)
        if (servers.length > 0) return [...servers]
      } catch (error) {
        // The warning includes the error only for a failed address lookup. A domain normally lacks most of the SRV records, so their errors would
        // explain nothing.
        if (candidate.kind === 'addresses') reason = `: ${errorText(error)}`
      }
    }
    if (ifEmpty) deps.log.warning(ifEmpty + reason)
  }
  return []
}

/** Returns the client URLs to which one place of the search leads. @throws the resolver's error */
async function serversOf(candidate: Candidate, deps: BootstrapDeps, budget: Budget): Promise<readonly string[]> {
  if (candidate.kind === 'urls') return candidate.urls
  if (candidate.kind === 'addresses') {
    const addresses = await inTime(budget, deps.names.addresses(candidate.name))
    return [...new Set(addresses.map(({ address }) => urlOf({ ...candidate, name: address })))]
  }
  const records = await inTime(budget, deps.resolveSrv(candidate.name))
  const targets = records.map(({ name, port }) =>
    urlOf({ protocol: candidate.protocol, name: name.replace(/\.$/, ''), port }),
  )
  // An SRV record names either etcd's client ports, or its peer ports, which have to be asked for the client URLs.
  return candidate.kind === 'client record' ? targets : askPeers(targets, deps, budget)
}

/** Asks etcd's peer ports for the client URLs. Each etcd server knows all the others, so one answer is enough. */
async function askPeers(peers: readonly string[], { get }: BootstrapDeps, budget: Budget): Promise<readonly string[]> {
  for (const peer of peers) {
    const members = s.read(EtcdMembers, parseJson((await get(`${peer}/members`, budget)) ?? '')) ?? []
    const urls = members.flatMap(({ clientURLs }) => clientURLs)
    if (urls.length > 0) return urls
  }
  return []
}

/** The resolver cannot be cancelled, so only the wait for it ends with the budget. */
async function inTime<T>({ signal }: Budget, lookup: Promise<readonly T[]>): Promise<readonly T[]> {
  const found = await Promise.race([aborted(signal), lookup])
  if (found === null) throw new Error('timed out')
  return found
}

/** The host names in the configuration. Their cached addresses are dropped when no server answers. */
export function namesIn({ urls, host }: EndpointSource): string[] {
  return [...urls.map((url) => new URL(url).hostname), ...(host ? [host.name] : [])]
}
