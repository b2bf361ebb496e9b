/*
 * Gives libpq's TLS keywords, such as `sslmode` and `sslrootcert`, the same meaning for the agent's own connections, which use Node.js's TLS. Like
 * libpq, it looks in `~/.postgresql` for a file that no keyword names.
 */
import { readdir, readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import type { ConnectionOptions, SecureVersion } from 'node:tls'
import { loadTls, NO_TLS_FILES } from '../../http/tls.ts'
import { errorText } from '../files.ts'
import type { ConnectionKeywords } from './conninfo.ts'

const VERSIONS: readonly SecureVersion[] = ['TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3']

/** libpq's TLS keywords as options of Node.js. @throws where a file that is needed cannot be used */
export async function tlsOptions(mode: string, keywords: ConnectionKeywords): Promise<ConnectionOptions> {
  const isSystem = keywords['sslrootcert'] === 'system'
  const ca = isSystem ? systemAuthorities() : await readKeyword(keywords, 'sslrootcert', 'root.crt')
  const hasAuthorities = isSystem || ca !== undefined
  if (mode.startsWith('verify-') && !hasAuthorities)
    throw new Error(`sslmode=${mode} needs a file with root certificates: set sslrootcert`)
  if (mode === 'require' && !hasAuthorities && (keywords['sslcrl'] || keywords['sslcrldir']))
    throw new Error('sslcrl and sslcrldir need a file with root certificates: set sslrootcert')
  // As in libpq, `require` also verifies the chain if there are root certificates.
  const verifies = hasAuthorities && mode !== 'allow' && mode !== 'prefer'
  const crl = verifies ? await revocationLists(keywords) : []
  return {
    ...protocolOptions(keywords),
    ...(await clientCertificate(keywords)),
    rejectUnauthorized: verifies,
    ...(mode === 'verify-full' ? {} : { checkServerIdentity: () => undefined }),
    ...(ca === undefined ? {} : { ca }),
    ...(crl.length === 0 ? {} : { crl }),
  }
}

/** The options that need no file. */
export function protocolOptions(keywords: ConnectionKeywords): ConnectionOptions {
  const version = (keyword: string): SecureVersion | undefined =>
    VERSIONS.find((known) => known.toLowerCase() === keywords[keyword]?.toLowerCase())
  return {
    minVersion: version('ssl_min_protocol_version'),
    maxVersion: version('ssl_max_protocol_version'),
    ...(keywords['sslsni'] === '0' ? { servername: '' } : {}),
  }
}

function systemAuthorities(): ConnectionOptions['ca'] {
  const loaded = loadTls(NO_TLS_FILES, 'full')
  if (loaded.kind === 'failed') throw new Error(`sslrootcert=system: ${loaded.reason}`)
  return loaded.settings.ca
}

async function clientCertificate(keywords: ConnectionKeywords): Promise<ConnectionOptions> {
  if (keywords['sslcertmode'] === 'disable') return {}
  const cert = await readKeyword(keywords, 'sslcert', 'postgresql.crt')
  const key = await readKeyword(keywords, 'sslkey', 'postgresql.key')
  if (cert === undefined) return {}
  if (key === undefined) throw new Error('the client certificate (sslcert) has no private key: set sslkey')
  return { cert, key, ...(keywords['sslpassword'] ? { passphrase: keywords['sslpassword'] } : {}) }
}

async function revocationLists(keywords: ConnectionKeywords): Promise<string[]> {
  const { sslcrl, sslcrldir } = keywords
  // The default file `root.crl` is looked for only if neither keyword is set.
  const file = sslcrl || !sslcrldir ? await readKeyword(keywords, 'sslcrl', 'root.crl') : undefined
  return [
    ...(file === undefined
      ? []
      : splitLists(file, `sslcrl=${sslcrl || '~/.postgresql/root.crl'} has no CRL in PEM format`)),
    ...(sslcrldir
      ? splitLists(await readHashed(sslcrldir), `sslcrldir=${sslcrldir} has no CRL: run openssl rehash`)
      : []),
  ]
}

/** Splits a PEM text into its certificate revocation lists, because Node.js reads only the first list of a text. */
function splitLists(text: string, ifNone: string): string[] {
  const lists = text.match(/-----BEGIN X509 CRL-----[^-]+-----END X509 CRL-----/g)
  if (!lists) throw new Error(ifNone)
  return lists
}

/** Reads the revocation lists in `sslcrldir`. Like libpq, it reads only files with the names that `openssl rehash` gives them. */
async function readHashed(directory: string): Promise<string> {
  try {
    const names = (await readdir(directory)).filter((name) => /^[0-9a-f]{8}\.r\d+$/.test(name))
    return (await Promise.all(names.map((name) => readFile(join(directory, name), 'utf8')))).join('\n')
  } catch (error) {
    throw new Error(`sslcrldir: ${errorText(error)}`, { cause: error })
  }
}

/** Reads the file that a keyword names, or else `fallback` in `~/.postgresql`. Only a named file that cannot be read is an error. */
async function readKeyword(
  keywords: ConnectionKeywords,
  keyword: string,
  fallback: string,
): Promise<string | undefined> {
  const given = keywords[keyword]
  try {
    return await readFile(given || join(homedir(), '.postgresql', fallback), 'utf8')
  } catch (error) {
    if (given) throw new Error(`${keyword}: ${errorText(error)}`, { cause: error })
    return undefined
  }
}
