import { type Duplex, PassThrough } from 'node:stream'
import type { ConnectionOptions } from 'node:tls'
import pg from 'pg'
import { errorText } from '../cluster/text/error-text.ts'
import {
  ANY_AUTHENTICATION,
  AuthenticationCheck,
  type AuthenticationPolicy,
  proveAsLibpq,
  type ServerMessage,
} from './authentication.ts'
import { checkServerName } from './server-name.ts'

export interface ClientOptions extends Omit<pg.ClientConfig, 'ssl' | 'enableChannelBinding' | 'sslnegotiation'> {
  /** This is required, because the driver would otherwise read PGSSLMODE, and give its values other meanings than libpq does. */
  readonly ssl: ConnectionOptions | false
  readonly isDirectTls?: boolean
  readonly authentication?: AuthenticationPolicy
  /** The server may send at most this many bytes in the whole session. */
  readonly maxBytes?: number
}

/**
 * The driver's own limit is 100,000 iterations, which a site's `scram_iterations` may exceed. Some limit must remain, because the server
 * chooses the count and the hashing cannot be cancelled. At this limit the hashing takes seconds.
 */
const SCRAM_LIMIT = { scramMaxIterations: 10_000_000 }

/**
 * The client has broken off the login, as `require_auth` or `channel_binding` demands. The SQLSTATE is the one with which a server refuses a
 * password.
 */
export class LoginRefused extends Error {
  readonly code = '28P01'
}

/** What the driver has beyond its declared types. */
type Connection = pg.Connection & {
  attachListeners: (stream: Duplex) => void
  upgradeToSSL: (host: string, onError: unknown) => void
}

/** Every PostgreSQL client of every program is made here: the driver alone enforces neither `channel_binding` nor `require_auth`. */
export function createClient(options: ClientOptions): pg.Client {
  const { authentication = ANY_AUTHENTICATION, isDirectTls, maxBytes = Infinity, ssl, ...config } = options
  const client = new pg.Client({
    ...config,
    ...SCRAM_LIMIT,
    // The driver gets a copy, because it makes `key` non-enumerable in the object that it is given.
    ssl: ssl && { host: config.host, checkServerIdentity: checkServerName, ...ssl },
    sslnegotiation: ssl && isDirectTls ? 'direct' : 'postgres',
    enableChannelBinding: ssl !== false && authentication.channelBinding !== 'disable',
  })
  // Without a listener, the loss of an idle connection would crash the program. Callers learn of the loss from `end`.
  client.on('error', () => {})
  const connection = client.connection as Connection
  const check = new AuthenticationCheck(authentication, ssl !== false)
  // The driver emits `message` before it acts on that message, so a login can be refused here before any password is sent.
  connection.on('message', (message: ServerMessage) => {
    const refusal = check.refusal(message)
    if (refusal !== null) throw new LoginRefused(refusal)
  })
  proveAsLibpq(client)
  endOnException(connection, maxBytes)
  if (ssl && ssl.servername === '') omitServerName(connection)
  return client
}

/** Ends only the connection when the driver throws in an event handler, as it does at an unknown message such as a request for GSSAPI. */
function endOnException(connection: Connection, maxBytes: number): void {
  const attach = connection.attachListeners.bind(connection)
  let bytes = 0
  connection.attachListeners = (stream) => {
    const checked = new PassThrough()
    attach(checked)
    stream.on('data', (chunk: Buffer) => {
      if (stream.destroyed) return
      try {
        bytes += chunk.length
        if (bytes > maxBytes) throw new Error('it is too large')
        checked.emit('data', chunk)
      } catch (error) {
        const text = `the answer of the server cannot be read: ${errorText(error)}`
        const reason = error instanceof LoginRefused ? error : new Error(text)
        stream.destroy()
        // The error is emitted here directly, because under TLS the socket's close could otherwise be reported before the real reason.
        connection.emit('error', reason)
      }
    })
  }
}

/** Implements `sslsni=0`. The driver sends SNI unless it is given an IP address, and checks the certificate against `ssl.host` either way. */
function omitServerName(connection: Connection): void {
  const upgrade = connection.upgradeToSSL.bind(connection)
  connection.upgradeToSSL = (_, onError) => upgrade('0.0.0.0', onError)
}
