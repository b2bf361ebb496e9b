import { isIP } from 'node:net'
import { checkServerIdentity, type PeerCertificate } from 'node:tls'

/**
 * The name check of `verify-full`. It accepts a certificate if either libpq or Node.js would. Only libpq accepts an IP address as a DNS name, or
 * as the common name of a certificate without IP addresses, and a wildcard such as `*.internal`. Only Node.js accepts `db*.example.com`,
 * on which existing certificates may rely.
 */
export function checkServerName(host: string, certificate: PeerCertificate): Error | undefined {
  const refusal = checkServerIdentity(host, certificate)
  return refusal && !textNames(host, certificate).some((name) => matches(name, host)) ? refusal : undefined
}

/** The names that libpq compares with the host as text. */
function textNames(host: string, { subjectaltname = '', subject }: PeerCertificate): readonly string[] {
  // Node.js escapes a comma within an entry.
  const entries = subjectaltname.split(', ')
  const names = entries.filter((entry) => entry.startsWith('DNS:')).map((entry) => entry.slice('DNS:'.length))
  const hostKind = isIP(host) === 0 ? 'DNS:' : 'IP Address:'
  if (entries.some((entry) => entry.startsWith(hostKind))) return names
  // Of several common names libpq reads the first. A certificate may have no subject.
  return [...names, ...[subject?.CN ?? []].flat().slice(0, 1)]
}

function matches(name: string, host: string): boolean {
  const [pattern, wanted] = [name.toLowerCase(), host.toLowerCase()]
  return pattern === wanted || (/^\*\../.test(pattern) && pattern === wanted.replace(/^[^.]+/, '*'))
}
