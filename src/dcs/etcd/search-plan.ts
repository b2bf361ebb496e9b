/*
 * Turns the settings into a list of candidates, in order of precedence. A candidate is one way to find etcd's servers, such as a list of URLs or an
 * SRV record.
 *
 * Invariant: all servers come from the first candidate that yields any. Mixing candidates could mix TLS with plain text, or two etcd clusters.
 */
import { isIP } from 'node:net'
import type { HostAddress } from '../section-reader.ts'
import type { EndpointSource } from './options.ts'

type Protocol = HostAddress['protocol']

export type Candidate =
  | { readonly kind: 'urls'; readonly urls: readonly string[] }
  /** Each address of the name is a server. */
  | ({ readonly kind: 'addresses' } & HostAddress)
  /** An SRV record names either etcd's client ports, or its peer ports, which can be asked for the client ports. */
  | { readonly kind: 'client record' | 'peer record'; readonly name: string; readonly protocol: Protocol }

/** One setting, and the candidates that it stands for. */
export interface SearchStep {
  readonly candidates: readonly Candidate[]
  /** The warning to log if none of the candidates yields a server. */
  readonly ifEmpty?: string
}

/** An SRV record of client ports saves a request, so it comes before those of peer ports. TLS comes before plain text. */
const SERVICES = [
  { service: '_etcd-client-ssl', kind: 'client record', protocol: 'https' },
  { service: '_etcd-client', kind: 'client record', protocol: 'http' },
  { service: '_etcd-ssl', kind: 'client record', protocol: 'https' },
  { service: '_etcd', kind: 'client record', protocol: 'http' },
  { service: '_etcd-server-ssl', kind: 'peer record', protocol: 'https' },
  { service: '_etcd-server', kind: 'peer record', protocol: 'http' },
] as const

export function planSearch({ srv, srvSuffix, urls, host }: EndpointSource): readonly SearchStep[] {
  const plan: SearchStep[] = []
  if (srv !== null) {
    const rest = `${srvSuffix ? `-${srvSuffix}` : ''}._tcp.${srv}`
    const candidates = SERVICES.map(({ service, ...record }) => ({ ...record, name: service + rest }))
    plan.push({ candidates, ifEmpty: `No DNS SRV record leads to an etcd server in ${srv}` })
  }
  if (urls.length > 0) plan.push({ candidates: [{ kind: 'urls', urls }] })
  else if (host) plan.push({ candidates: [hostCandidate(host)], ifEmpty: `Can not resolve ${host.name}` })
  return plan
}

/** The host is not resolved if it is an IP address already, or if https is used, because the certificate is issued for the name. */
function hostCandidate(host: HostAddress): Candidate {
  const staysAsWritten = host.protocol === 'https' || host.name.startsWith('[') || isIP(host.name) !== 0
  return staysAsWritten ? { kind: 'urls', urls: [urlOf(host)] } : { kind: 'addresses', ...host }
}

export function urlOf({ protocol, name, port }: HostAddress): string {
  const isBareIpv6 = name.includes(':') && !name.startsWith('[')
  return `${protocol}://${isBareIpv6 ? `[${name}]` : name}:${port}`
}
