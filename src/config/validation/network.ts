/* The checks of network addresses for `--validate-config`. Some of them try to connect. */
import { isIPv4, isIPv6 } from 'node:net'
import { isOneHost, ONE_HOST, splitHostPort } from '../../cluster/text/host-port.ts'
import type { Json } from '../../cluster/text/json.ts'
import { type Check, type Context, type Issue, issue, text, withSchema } from './check.ts'

interface Address {
  readonly hosts: readonly string[]
  readonly port: number
}

/** Returns `null` unless the value is a `host:port`. */
function addressOf(value: string, defaultPort: number | null): Address | null {
  const { host, port } = splitHostPort(value, defaultPort)
  if (port === null || !/^\d+$/.test(port) || Number(port) > 65535) return null
  return { hosts: host.split(',').map((one) => one.trim()), port: Number(port) }
}

const TEXT_OR_LIST = { type: ['array', 'string'], items: { type: 'string' } }
const WRONG = 'contains a wrong value'
export const UNREACHABLE_FROM_ELSEWHERE = ['127.0.0.1', '0.0.0.0', '*', '::1', 'localhost']

/** Checks an address that is published to other members, and so must be reachable from other hosts. */
export const address = text((value) => {
  // The port may be left out. The default of 1 only lets such an address pass, and is not used.
  const parsed = addressOf(value, 1)
  if (!parsed) return WRONG
  if (!isOneHost(value)) return ONE_HOST
  if (!parsed.hosts.some((host) => UNREACHABLE_FROM_ELSEWHERE.includes(host))) return null
  return `must not contain ${UNREACHABLE_FROM_ELSEWHERE.map((host) => `"${host}"`).join(', ')}`
})

/** Checks that a server listens at the address. */
export function reachable(defaultPort: number): Check {
  return text(async (value, { probes }) => {
    const parsed = addressOf(value.replace(/^https?:\/\//, ''), defaultPort)
    if (!parsed) return WRONG
    for (const host of parsed.hosts) {
      const outcome = await probes.connect(host, parsed.port)
      if (outcome.kind === 'unresolved') return outcome.message
      if (outcome.kind === 'refused') return `${value} is not reachable`
    }
    return null
  })
}

/** Checks the address of a Raft partner. The partner need not answer, because no member runs yet while a new cluster is being set up. */
export const partner = text(async (value, { probes }) => {
  const parsed = addressOf(value, null)
  if (!parsed || !isOneHost(value)) return WRONG
  const [host = ''] = parsed.hosts
  const outcome = await probes.connect(host, parsed.port)
  return outcome.kind === 'unresolved' ? outcome.message : null
})

/** Checks a comma-separated text or a list of addresses, each of which must be reachable. */
export function reachableHosts(defaultPort: number): Check {
  const one = reachable(defaultPort)
  return withSchema(async (value: Json, context: Context) => {
    const parts = typeof value === 'string' ? textParts(value) : value
    if (!Array.isArray(parts)) return [issue(value, 'is not a list', 'type')]
    if (parts.length === 0) return [issue(value, 'is an empty list')]
    const found: Issue[] = []
    for (const [i, part] of (parts as readonly Json[]).entries())
      found.push(...(await one(part, context)).map((problem) => ({ ...problem, path: [String(i)] })))
    return found
  }, TEXT_OR_LIST)
}

/** A trailing comma adds no host. */
function textParts(value: string): string[] {
  const parts = value.split(',').map((part) => part.trim())
  return parts.filter((part) => part !== '' || parts.length === 1)
}

/** Checks an address at which the agent or PostgreSQL will listen, so its port must be free now. */
export function listen({
  defaultPort = null,
  severalHosts = false,
}: {
  readonly defaultPort?: number | null
  readonly severalHosts?: boolean
}): Check {
  return text((value, context) => {
    const parsed = addressOf(value, defaultPort)
    if (!parsed || (!severalHosts && parsed.hosts.length > 1)) return WRONG
    if (parsed.hosts.length > 1 && parsed.hosts.includes('*')) return "expecting '*' alone"
    return whyCannotListen(parsed, context)
  })
}

/** Reports a port that accepts connections. Those in `ownPorts` are exempt. */
async function whyCannotListen(
  { hosts, port }: Address,
  { probes, ignoreListenPort, ownPorts }: Context,
): Promise<string | null> {
  if (ignoreListenPort || ownPorts.has(port)) return null
  const everywhere = hosts.includes('*') || hosts.includes('')
  for (const host of everywhere ? probes.localAddresses() : hosts) {
    const outcome = await probes.connect(host, port)
    if (outcome.kind === 'unresolved') return outcome.message
    if (outcome.kind === 'connected') return `Port ${port} is already in use.`
  }
  return null
}

export const podIp = text((value) => {
  if (isIPv4(value) || isIPv6(value)) return null
  return `Is not a valid ${value.includes(':') ? 'ipv6' : 'ipv4'} address`
})
