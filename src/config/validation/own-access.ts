import { BlockList, isIP, isIPv4 } from 'node:net'
import { splitHostPort } from '../../cluster/text/host-port.ts'
import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { isTruthy } from '../../cluster/text/values.ts'
import { at } from '../document-path.ts'

/** A login of the agent at its own server. */
interface Login {
  readonly database: string
  /** `null` if the name is that of the operating system user who runs the agent. */
  readonly user: string | null
  /** The addresses from which the login may come. The list is empty for the Unix socket. */
  readonly addresses: readonly string[]
}

/** With any of these hosts in `postgresql.listen`, the agent connects through the loopback interface. */
const INCLUDES_LOOPBACK = ['*', '0.0.0.0', 'localhost', '127.0.0.1']

/**
 * Checks whether the rules of pg_hba.conf lock the agent out of its own server. A rule that cannot be judged here (host names, groups,
 * quotes, other files) is assumed to let it in.
 * @param postgresql the file's section, which says where the server listens and as whom the agent logs in
 * @returns a description of the problem that includes a rule to add, or `null` if none is evident
 */
export function lockedOut(rules: readonly Json[], postgresql: JsonObject): string | null {
  const login = ownLogin(postgresql)
  if (login === null || rules.length === 0) return null
  // A rule that is no string becomes a quote, which `isLetIn` treats as a rule that cannot be judged.
  const lines = rules.map((rule) => (typeof rule === 'string' ? rule.replace(/#.*$/s, '').trim() : '"'))
  const from = login.addresses.length === 0 ? [null] : login.addresses
  if (from.some((address) => isLetIn(lines, login, address))) return null
  const [address] = from
  const user = login.user ?? 'postgres'
  const [where, rule] = address
    ? [`from ${address}`, `host all ${user} ${address}/${isIPv4(address) ? 32 : 128} scram-sha-256`]
    : ['through the socket', `local all ${user} peer`]
  return `PostgreSQL will refuse the agent of this host, which logs in ${where} as ${user}: add the rule ${rule}`
}

/** Returns `null` if the login depends on facts that only the running agent knows. */
function ownLogin(postgresql: JsonObject): Login | null {
  const { listen, database, use_unix_socket: useSocket } = postgresql
  if (typeof listen !== 'string' || at(postgresql, ['parameters', 'hba_file']) !== undefined) return null
  const user = at(postgresql, ['authentication', 'superuser', 'username'])
  const login = {
    database: typeof database === 'string' ? database : 'postgres',
    user: typeof user === 'string' ? user : null,
  }
  if (isTruthy(useSocket)) return { ...login, addresses: [] }
  const hosts = splitHostPort(listen, null)
    .host.split(',')
    .map((host) => host.trim().toLowerCase())
  if (hosts.some((host) => INCLUDES_LOOPBACK.includes(host))) return { ...login, addresses: ['127.0.0.1', '::1'] }
  const [first = ''] = hosts
  return isIP(first) === 0 || first === '::' ? null : { ...login, addresses: [first] }
}

/** The first matching rule decides, as in PostgreSQL. `address` is `null` for the Unix socket. */
function isLetIn(lines: readonly string[], login: Login, address: string | null): boolean {
  for (const line of lines) {
    if (line === '') continue
    const [type = '', databases = '', users = '', ...rest] = line.split(/\s+/)
    // A rule with quotes, a backslash or a space in a list cannot be judged here, and neither can an included file.
    if (/["\\]|,\s/.test(line) || type.startsWith('include')) return true
    if ((type === 'local') !== (address === null)) continue
    const isFor = listMatches(databases, login.database) && (login.user === null || listMatches(users, login.user))
    if (!isFor || (address !== null && !covers(rest[0] ?? '', address))) continue
    return !rest.includes('reject')
  }
  return false
}

/** A group (`+`), a file (`@`), a regular expression (`/`), `sameuser` and `samerole` are assumed to match. */
function listMatches(list: string, name: string): boolean {
  return list.split(',').some((one) => one === 'all' || one === name || /^([+@/]|same)/.test(one))
}

function covers(network: string, address: string): boolean {
  const [base = '', bits] = network.split('/')
  // A host name, or an address with a separate mask, is assumed to match.
  if (isIP(base) === 0 || bits === undefined) return true
  const isSameFamily = isIPv4(base) === isIPv4(address)
  const widest = isIPv4(base) ? 32 : 128
  if (!isSameFamily || !/^\d+$/.test(bits) || Number(bits) > widest) return false
  const family = isIPv4(base) ? 'ipv4' : 'ipv6'
  const list = new BlockList()
  list.addSubnet(base, Number(bits), family)
  return list.check(address, family)
}
