import type { IncomingHttpHeaders } from 'node:http'
import { isIP } from 'node:net'
import { hostOf } from '../cluster/text/host-port.ts'

/**
 * Whether a browser sends this on behalf of a web page that is not ours: a page that an operator has open could else
 * restart PostgreSQL, with the password that the browser knows. Only browsers send these headers.
 *
 * Origin and Host must be the same. That is not enough where the page's own name leads to this server (DNS rebinding:
 * `evil.example` has our address for a moment); so Host must be an address, `localhost`, or a name that we know.
 * @param names hosts by which members are reached
 */
export function isFromForeignPage(
  { host = '', origin, 'sec-fetch-site': site }: IncomingHttpHeaders,
  names: () => readonly string[],
): boolean {
  if (site === 'cross-site') return true
  if (origin === undefined) return false
  if (!URL.canParse(origin) || new URL(origin).host !== host.toLowerCase()) return true
  const name = hostOf(origin) ?? ''
  return isIP(name) === 0 && name !== 'localhost' && !names().includes(name)
}
