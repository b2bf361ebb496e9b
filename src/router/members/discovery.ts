/*
 * Finds members to poll beyond the configured addresses: by DNS, or among the hosts to which the router last sent clients.
 */
import { lookup } from 'node:dns/promises'
import { joinHostPort } from '../../cluster/text/host-port.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Members } from './members.ts'

/** DNS is asked only this often while a member answers, because that member names the others. */
const SLOW_LOOKUP_MS = 10_000
/** DNS is asked this often while no member answers. */
const FAST_LOOKUP_MS = 500

/** After this many DNS lookups with no member answering, the addresses are also tried with `https`, because the members may have switched to TLS. */
const TLS_AFTER_LOOKUPS = 4

/**
 * Makes the router poll every address that the host name of `url` resolves to, until the signal aborts. If a cluster's only member comes back
 * with TLS, no other member can name its new URL. So an `http` address is also tried with `https`, but never the reverse.
 */
export async function discover(
  url: string,
  members: Pick<Members, 'seen' | 'setDnsAddresses'>,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const { protocol, hostname, port } = new URL(url)
  let lookupsWithoutAnswer = 0
  while (!signal.aborted) {
    const addresses = await lookup(hostname, { all: true }).catch(() => [])
    if (signal.aborted) return
    const schemes = lookupsWithoutAnswer >= TLS_AFTER_LOOKUPS && port !== '' ? [protocol, 'https:'] : [protocol]
    const hosts = addresses.map(({ address, family }) => (family === 6 ? `[${address}]` : address))
    members.setDnsAddresses(schemes.flatMap((scheme) => hosts.map((host) => `${scheme}//${host}:${port}`)))
    lookupsWithoutAnswer = members.seen.some(({ isAnswering }) => isAnswering) ? 0 : lookupsWithoutAnswer + 1
    await clock.sleep(lookupsWithoutAnswer === 0 ? SLOW_LOOKUP_MS : FAST_LOOKUP_MS, signal)
  }
}

/** The configured members get this long to answer before other hosts are tried. */
const CONFIGURED_FIRST_MS = 3000

/**
 * All configured members may have been replaced since the file was written. If none answers after the start, the router also asks the hosts to
 * which it last sent clients, with the scheme and port of the configured ones.
 */
export async function fallBackToHosts(
  { configured, hosts }: { readonly configured: readonly string[]; readonly hosts: readonly string[] },
  members: Pick<Members, 'seen' | 'setDnsAddresses'>,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  if (hosts.length === 0) return
  await clock.sleep(CONFIGURED_FIRST_MS, signal)
  if (signal.aborted || members.seen.some(({ isAnswering }) => isAnswering)) return
  const urls = configured.flatMap((url) => {
    const { protocol, port } = new URL(url)
    return hosts.map((host) => `${protocol}//${joinHostPort(host, port)}`)
  })
  members.setDnsAddresses(urls.filter((url) => URL.canParse(url)))
}
