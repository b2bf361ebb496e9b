import { networkInterfaces } from 'node:os'

/** The IP addresses of this host. A service without netlink sockets (`RestrictAddressFamilies`) cannot list them, and gets none. */
export function ownAddresses(which: 'all' | 'without loopback' = 'all'): readonly string[] {
  try {
    const all = Object.values(networkInterfaces()).flatMap((list = []) => list)
    return all.filter(({ internal }) => which === 'all' || !internal).map(({ address }) => address)
  } catch {
    return []
  }
}
