import { lookup } from 'node:dns/promises'
import { joinHostPort } from '../../cluster/text/host-port.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Members } from './members.ts'

/** While a member answers, it names the others. */
const HEARD_MS = 10_000
const UNHEARD_MS = 500

/** Rounds without any member, after which the members may have moved to TLS. */
const TLS_AFTER = 4

/**
 * Until the signal aborts, the router hears every address that the host name of `url` stands for. A single member that comes back with
 * TLS has no other to name it, so an `http` address is also tried with `https`; never the other way round.
 */
export async function discover(
  url: string,
  members: Pick<Members, 'seen' | 'found'>,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const { protocol, hostname, port } = new URL(url)
  let unheard = 0
  while (!signal.aborted) {
    const addresses = await lookup(hostname, { all: true }).catch(() => [])
    if (signal.aborted) return
    const schemes = unheard >= TLS_AFTER && port !== '' ? [protocol, 'https:'] : [protocol]
    const hosts = addresses.map(({ address, family }) => (family === 6 ? `[${address}]` : address))
    members.found(schemes.flatMap((scheme) => hosts.map((host) => `${scheme}//${host}:${port}`)))
    unheard = members.seen.some(({ isHeard }) => isHeard) ? 0 : unheard + 1
    await clock.sleep(unheard === 0 ? HEARD_MS : UNHEARD_MS, signal)
  }
}

/** The configured members have had so long to answer. */
const SEEDS_MS = 3000

/**
 * All configured members may have been replaced since the file was written. If none answers after the start, the router also asks
 * the hosts to which it last led clients, with the scheme and port of the configured ones.
 */
export async function fallBackToHosts(
  { seeds, hosts }: { readonly seeds: readonly string[]; readonly hosts: readonly string[] },
  members: Pick<Members, 'seen' | 'found'>,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  if (hosts.length === 0) return
  await clock.sleep(SEEDS_MS, signal)
  if (signal.aborted || members.seen.some(({ isHeard }) => isHeard)) return
  const urls = seeds.flatMap((seed) => {
    const { protocol, port } = new URL(seed)
    return hosts.map((host) => `${protocol}//${joinHostPort(host, port)}`)
  })
  members.found(urls.filter((url) => URL.canParse(url)))
}
