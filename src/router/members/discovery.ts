import { lookup } from 'node:dns/promises'
import type { Clock } from '../../ports/clock.ts'
import type { Members } from './members.ts'

/** While a member answers, it names the others. */
const HEARD_MS = 10_000
const UNHEARD_MS = 500

/** Until the signal aborts, the router hears every address that the host name of `url` stands for. */
export async function discover(
  url: string,
  members: Pick<Members, 'seen' | 'found'>,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const { protocol, hostname, port } = new URL(url)
  while (!signal.aborted) {
    const addresses = await lookup(hostname, { all: true }).catch(() => [])
    if (signal.aborted) return
    members.found(
      addresses.map(({ address, family }) => `${protocol}//${family === 6 ? `[${address}]` : address}:${port}`),
    )
    await clock.sleep(members.seen.some(({ isHeard }) => isHeard) ? HEARD_MS : UNHEARD_MS, signal)
  }
}
