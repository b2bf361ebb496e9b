import { isIPv4, isIPv6 } from 'node:net'

const HOST_TYPES = ['host', 'hostssl', 'hostnossl', 'hostgssenc', 'hostnogssenc']
const INCLUDES = ['include', 'include_if_exists', 'include_dir']
const METHODS = 'trust reject scram-sha-256 md5 password gss sspi ident peer pam ldap radius cert bsd oauth'.split(' ')

/**
 * Finds plain typing errors in a line of pg_hba.conf without asking a server. A line with quotes or with blanks in a list is left to
 * PostgreSQL, which has the last word on every line.
 * @returns why PostgreSQL would refuse the line, or `null` if no error is evident
 */
export function accessRuleMistake(line: string): string | null {
  const text = line.replace(/#.*$/s, '').trim()
  if (text === '' || /["\n\\]|,\s/.test(text)) return null
  // The value of a misplaced option may be a secret, and the answer goes to logs and reports.
  const [type = '', ...fields] = text.replaceAll(/=\S+/g, '=').split(/\s+/)
  if (INCLUDES.includes(type)) return null
  if (type !== 'local' && !HOST_TYPES.includes(type))
    return `PostgreSQL will refuse this rule: it begins with ${type}; expected: local, ${HOST_TYPES.join(', ')}`
  const [, , address = ''] = fields
  if (type !== 'local' && !isNetwork(address))
    return `PostgreSQL will refuse this rule: ${address} is no network; expected: an address such as 192.0.2.0/24`
  const hasMask = type !== 'local' && isAddress(address)
  const method = fields[type === 'local' ? 2 : hasMask ? 4 : 3]
  if (method === undefined)
    return `PostgreSQL will refuse this rule: a field is missing; expected: ${type} DATABASE USER ${type === 'local' ? '' : 'ADDRESS '}METHOD`
  return METHODS.includes(method)
    ? null
    : `PostgreSQL will refuse this rule: ${method} is no method; expected: scram-sha-256, peer, cert or another one`
}

const isAddress = (text: string): boolean => isIPv4(text) || isIPv6(text)

/** Host names and the words `all`, `samehost` and `samenet` pass. */
function isNetwork(text: string): boolean {
  const [address = '', bits, more] = text.split('/')
  if (bits === undefined) return true
  return more === undefined && isAddress(address) && /^\d+$/.test(bits) && Number(bits) <= (isIPv4(address) ? 32 : 128)
}
