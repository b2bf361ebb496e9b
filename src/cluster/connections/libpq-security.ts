// Reads and checks libpq's keywords for TLS and authentication. The built-in client does not use libpq, so it must
// refuse a requirement that it cannot enforce rather than ignore it.

type Keywords = Readonly<Record<string, string>>

/** These libpq keywords for encryption and authentication have an environment variable. `sslpassword` has none. */
const KEYWORDS = [
  'sslmode',
  'sslcert',
  'sslkey',
  'sslcertmode',
  'sslrootcert',
  'sslcrl',
  'sslcrldir',
  'sslsni',
  'sslnegotiation',
  'ssl_min_protocol_version',
  'ssl_max_protocol_version',
  'gssencmode',
  'channel_binding',
  'require_auth',
  'requirepeer',
]

const variableOf = (keyword: string): string => `PG${keyword.replaceAll('_', '').toUpperCase()}`

/** Reads PGSSLMODE and the related variables. As in libpq, they apply to the keywords that a connection does not set. */
export function securityKeywords(env: Readonly<Record<string, string | undefined>>): Keywords {
  const found: Record<string, string> = env['PGREQUIRESSL']?.startsWith('1') ? { sslmode: 'require' } : {}
  for (const keyword of KEYWORDS) {
    const value = env[variableOf(keyword)]
    if (value) found[keyword] = value
  }
  return found
}

/** Converts keywords to environment variables, for a program of PostgreSQL. */
export function securityVariables(keywords: Keywords = {}): Keywords {
  const known = Object.entries(keywords).filter(([keyword]) => KEYWORDS.includes(keyword))
  return Object.fromEntries(known.map(([keyword, value]) => [variableOf(keyword), value]))
}

const TLS_VERSIONS = ['TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3']
const CHOICES: Readonly<Record<string, readonly string[]>> = {
  sslmode: ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'],
  sslnegotiation: ['postgres', 'direct'],
  sslcertmode: ['disable', 'allow', 'require'],
  gssencmode: ['disable', 'prefer', 'require'],
  channel_binding: ['disable', 'prefer', 'require'],
  ssl_min_protocol_version: TLS_VERSIONS,
  ssl_max_protocol_version: TLS_VERSIONS,
}

const AUTHENTICATION_METHODS = ['password', 'md5', 'gss', 'sspi', 'scram-sha-256', 'oauth', 'none'] as const
export type AuthenticationMethod = (typeof AUTHENTICATION_METHODS)[number]

/** The methods that a value of `require_auth` allows; none if it is malformed. */
export function allowedMethods(requireAuth: string): readonly AuthenticationMethod[] {
  const items = requireAuth.split(',')
  // A list whose items all begin with `!` names the forbidden methods. Any other list names the allowed ones.
  const sign = requireAuth.startsWith('!') ? '!' : ''
  if (!items.every((item) => AUTHENTICATION_METHODS.some((method) => item === sign + method))) return []
  return AUTHENTICATION_METHODS.filter((method) => items.includes(sign + method) === (sign === ''))
}

export function sslMode(keywords: Keywords): string {
  return keywords['sslmode'] || (keywords['sslrootcert'] === 'system' ? 'verify-full' : 'prefer')
}

export function requiresTls(keywords: Keywords): boolean {
  return ['require', 'verify-ca', 'verify-full'].includes(sslMode(keywords))
}

export interface KeywordRefusal {
  readonly keyword: string
  readonly reason: string
}

/** Finds a value that libpq would reject. */
export function invalidKeyword(keywords: Keywords): KeywordRefusal | null {
  for (const [keyword, choices] of Object.entries(CHOICES)) {
    const value = choices === TLS_VERSIONS ? keywords[keyword]?.replace(/^tlsv/i, 'TLSv') : keywords[keyword]
    if (value && !choices.includes(value)) return { keyword, reason: `expected one of ${choices.join(', ')}` }
  }
  if (!keywords['require_auth'] || allowedMethods(keywords['require_auth']).length > 0) return null
  const reason = `expected a list of ${AUTHENTICATION_METHODS.join(', ')}, all with "!" or all without`
  return { keyword: 'require_auth', reason }
}

/** Finds a requirement that contradicts another, or that the built-in client cannot enforce. */
export function unenforceableKeyword(keywords: Keywords): KeywordRefusal | null {
  const { gssencmode, sslcertmode, sslnegotiation, sslrootcert, requirepeer, host = '' } = keywords
  if (gssencmode === 'require') return { keyword: 'gssencmode', reason: 'encryption by GSSAPI is not available here' }
  if (sslcertmode === 'require') return { keyword: 'sslcertmode', reason: 'not supported: use allow or disable' }
  if (requirepeer && host.includes('/'))
    return { keyword: 'requirepeer', reason: 'not supported: the user behind a Unix socket cannot be checked' }
  if (sslnegotiation === 'direct' && !requiresTls(keywords))
    return { keyword: 'sslnegotiation', reason: 'needs sslmode require, verify-ca or verify-full' }
  if (sslrootcert === 'system' && sslMode(keywords) !== 'verify-full')
    return { keyword: 'sslrootcert', reason: 'needs sslmode verify-full' }
  return null
}
