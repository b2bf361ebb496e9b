import { isIPv4 } from 'node:net'
import { splitHostPort, tcpHost } from '../../cluster/host-port.ts'
import type { Config } from '../../config/types.ts'
import { configuredListening } from '../local-address.ts'
import { addressesAt } from './access-files.ts'

const FAMILIES = [
  { groups: 4, bits: 8, radix: 10, separator: '.' },
  { groups: 8, bits: 16, radix: 16, separator: ':' },
] as const
type Family = (typeof FAMILIES)[number]

/** Where the agent and its scripts connect from. */
export async function ownAddresses(config: Config): Promise<readonly string[]> {
  const { connectAddress } = config.postgresql
  const published = connectAddress ? [splitHostPort(connectAddress, null).host] : []
  const hosts = [tcpHost(configuredListening(config).listenAddresses), ...published]
  return ['127.0.0.1', '::1', ...(await Promise.all(hosts.map(addressesAt))).flat()]
}

/**
 * Rules of pg_hba.conf that reject every TCP client except from the `own` addresses, which go on to the user's rules. The format
 * has no negation, so the rules list the networks that hold none of these addresses.
 */
export function rejectOtherHosts(own: readonly string[]): readonly string[] {
  return FAMILIES.flatMap((family) => {
    const kept = own.filter((address) => isIPv4(address) === (family.groups === 4)).map((one) => bitsOf(one, family))
    return prefixesWithout('', kept).map((prefix) => `host all all ${networkOf(prefix, family)} reject`)
  })
}

function prefixesWithout(prefix: string, kept: readonly string[]): readonly string[] {
  const inside = kept.filter((bits) => bits.startsWith(prefix))
  if (inside.length === 0) return [prefix]
  return inside.includes(prefix) ? [] : ['0', '1'].flatMap((bit) => prefixesWithout(prefix + bit, inside))
}

function bitsOf(address: string, { groups, bits, radix, separator }: Family): string {
  const [head = [], tail = []] = address
    .replace(/%.*/, '')
    .split('::')
    .map((half) => (half === '' ? [] : half.split(separator)))
  const all = [...head, ...Array.from({ length: groups - head.length - tail.length }, () => '0'), ...tail]
  return all.map((group) => Number.parseInt(group, radix).toString(2).padStart(bits, '0')).join('')
}

function networkOf(prefix: string, { groups, bits, radix, separator }: Family): string {
  const whole = prefix.padEnd(groups * bits, '0')
  const group = (index: number): string =>
    Number.parseInt(whole.slice(index * bits, (index + 1) * bits), 2).toString(radix)
  return `${Array.from({ length: groups }, (_, index) => group(index)).join(separator)}/${prefix.length}`
}
