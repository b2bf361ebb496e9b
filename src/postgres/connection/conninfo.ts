import type { ServerVersion } from '../version.ts'

/** libpq keywords (host, port, dbname, user, password, sslmode, application_name, options, replication, …). */
export type ConnectionKeywords = Readonly<Record<string, string>>

/** The order of keywords in every connection string that is written. A keyword that is not listed here is left out. */
const ORDER: readonly string[] = [
  'dbname',
  'user',
  'passfile',
  'password',
  'host',
  'port',
  'sslmode',
  'sslcompression',
  'sslcert',
  'sslkey',
  'sslpassword',
  'sslrootcert',
  'sslcrl',
  'sslcrldir',
  'application_name',
  'krbsrvname',
  'gssencmode',
  'channel_binding',
  'target_session_attrs',
  'sslnegotiation',
  'require_auth',
  'ssl_min_protocol_version',
]

/** The first version whose libpq knows each of these keywords. An older one refuses them. */
const SINCE: Readonly<Record<string, ServerVersion>> = {
  sslpassword: 130000,
  channel_binding: 130000,
  sslnegotiation: 170000,
}

/**
 * Prints a key/value connection string for libpq of that version. If `passfile` is given, `password` is left out.
 * A keyword that demands a protected connection is printed for every version: libpq then enforces it, or refuses to connect.
 * @param major version of the server or tool that will read it
 */
export function printConninfo(keywords: ConnectionKeywords, major: ServerVersion): string {
  const parts: string[] = []
  for (const keyword of ORDER) {
    const value = keywords[keyword]
    if (value === undefined || value === '' || (major < (SINCE[keyword] ?? 0) && value !== 'require')) continue
    if (keyword === 'password' && keywords['passfile']) continue
    parts.push(`${keyword}=${value.replace(/['\\ \t\n\v\f\r]/g, (c) => `\\${c}`)}`)
  }
  return parts.join(' ')
}

/** Reads a connection string, key/value or URI. @returns `null` where libpq would refuse it */
export function parseConninfo(text: string): ConnectionKeywords | null {
  const parsed = /^postgres(?:ql)?:\/\//.test(text) ? parseUri(text) : parseKeyValues(text)
  if (!parsed) return null
  const { requiressl, ...keywords } = parsed
  return requiressl === '1' && keywords['sslmode'] === undefined ? { ...keywords, sslmode: 'require' } : keywords
}

function parseKeyValues(text: string): Record<string, string> | null {
  const keywords: Record<string, string> = {}
  // Only libpq's whitespace characters separate tokens, not all those of Unicode.
  // This matches one `keyword = value`. The value is in single quotes (group 2) or bare (group 3), and a backslash escapes the next character.
  const token =
    /[ \t\n\v\f\r]*([A-Za-z_]+)[ \t\n\v\f\r]*=[ \t\n\v\f\r]*(?:'((?:[^'\\]|\\[^])*)'|((?:[^ \t\n\v\f\r'\\]|\\[^])(?:[^ \t\n\v\f\r\\]|\\[^])*|))(?=[ \t\n\v\f\r]|$)/y
  while (/[^ \t\n\v\f\r]/.test(text.slice(token.lastIndex))) {
    const match = token.exec(text)
    if (!match?.[1]) return null
    keywords[match[1]] = (match[2] ?? match[3] ?? '').replace(/\\([^])/g, '$1')
  }
  return keywords
}

function parseUri(text: string): Record<string, string> | null {
  const match = /^postgres(?:ql)?:\/\/(?:([^@/?]*)@)?([^/?]*)(?:\/([^?]*))?(?:\?(.*))?$/.exec(text)
  if (!match) return null
  const [, login = '', address = '', database = '', query = ''] = match
  const hosts: string[] = []
  const ports: string[] = []
  for (const one of address.split(',')) {
    const [, bracketed, plain = '', port = ''] = /^(?:\[([^\]]*)\]|([^:]*))(?::(\d*))?$/.exec(one) ?? []
    hosts.push(bracketed ?? plain)
    ports.push(port)
  }
  const [user = '', ...password] = login.split(':')
  try {
    const keywords: Record<string, string> = {}
    const set = (keyword: string, value: string): void => {
      if (value !== '') keywords[keyword] = decodeURIComponent(value)
    }
    set('user', user)
    set('password', password.join(':'))
    set('host', hosts.join(',').replace(/^,*$/, ''))
    set('port', new Set(ports).size === 1 ? (ports[0] ?? '') : ports.join(','))
    set('dbname', database)
    for (const pair of query === '' ? [] : query.split('&')) {
      const equals = pair.indexOf('=')
      if (equals <= 0) return null
      set(decodeURIComponent(pair.slice(0, equals)), pair.slice(equals + 1))
    }
    return keywords
  } catch {
    return null
  }
}

/** The keywords that may stand on a command line, which other users can read. */
export function withoutSecrets(keywords: ConnectionKeywords): ConnectionKeywords {
  const { password: _password, sslpassword: _sslpassword, ...others } = keywords
  return others
}
