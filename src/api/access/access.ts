import { timingSafeEqual } from 'node:crypto'
import type { Credentials } from '../../config/types.ts'
import { type ApiResponse, text } from '../response.ts'

/** Describes the peer of a connection. */
export interface Client {
  /** IPv4 clients of a dual-stack socket appear with their IPv4 address. */
  readonly address: string
  /** The client has presented a certificate that the configured CA has signed. */
  readonly hasCertificate: boolean
}

export interface AccessRules {
  readonly isAddressAllowed: boolean
  readonly needsCertificate: boolean
  /** Any one of these is enough. With an empty list, no password is needed. */
  readonly credentials: readonly Credentials[]
}

/**
 * Decides whether a client may use an endpoint that has access control. It checks the address, then the certificate, then the password, and the
 * first failure gives the answer (spec rest-api.md 4).
 * @returns `null` if the client is allowed
 */
export function accessDenial(
  client: Client,
  authorization: string | undefined,
  rules: AccessRules,
): ApiResponse | null {
  if (!rules.isAddressAllowed) return text(403, 'Access is denied')
  if (rules.needsCertificate && !client.hasCertificate) return text(403, 'client certificate required')
  if (rules.credentials.length === 0) return null
  if (authorization === undefined) return unauthorized('no auth header received')
  const isKnown = rules.credentials.some((user) => isAuthorized(authorization, user))
  return isKnown ? null : unauthorized('not authenticated')
}

function unauthorized(why: string): ApiResponse {
  return text(401, why, [['WWW-Authenticate', 'Basic realm="Patroni"']])
}

/** The comparison takes constant time, so its timing reveals only the length. */
function isAuthorized(header: string, { username, password }: Credentials): boolean {
  const wanted = Buffer.from(`Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`)
  const given = Buffer.from(header)
  return given.length === wanted.length && timingSafeEqual(given, wanted)
}

/** `::ffff:192.0.2.1` is the IPv4 client 192.0.2.1 (spec rest-api.md 21.5). */
export function clientAddress(remote: string | undefined): string {
  if (remote === undefined) return ''
  return remote.toLowerCase().startsWith('::ffff:') && remote.includes('.') ? remote.slice(7) : remote
}
