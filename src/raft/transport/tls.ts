// Mutual TLS for the connections of the embedded Raft. Members and clients prove that they belong to the group with a certificate from its CA.

import type { Socket } from 'node:net'
import { connect, createServer, type Server, type TLSSocket } from 'node:tls'
import { opensslReason, type TlsFiles, type TlsMaterial } from './tls-files.ts'

const SETTINGS = { minVersion: 'TLSv1.2' } as const

/** Host names are not verified, because the group's CA signs only its members and clients. */
export function connectTls(place: { readonly host: string; readonly port: number }, files: TlsFiles): TLSSocket {
  return connect({ ...place, ...SETTINGS, ...files.material, checkServerIdentity: () => undefined })
}

interface TlsAcceptorOptions {
  readonly files: TlsFiles
  /** A peer that has shown no certificate after this time is disconnected. */
  readonly handshakeMs: number
  /** This is called for a peer whose certificate comes from the group's CA. */
  readonly onSecure: (socket: Socket) => void
  readonly onRefused: (from: string, reason: string) => void
}

/** Accepts only connections with a client certificate from the group's CA. */
export class TlsAcceptor {
  readonly #files: TlsFiles
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  #material: TlsMaterial

  constructor({ files, handshakeMs, onSecure, onRefused }: TlsAcceptorOptions) {
    this.#files = files
    this.#material = files.material
    // `refusal` judges the certificate instead of Node.js, because the reason for a refusal could not be logged otherwise.
    const verification = { requestCert: true, rejectUnauthorized: false }
    this.#server = createServer({ ...SETTINGS, ...this.#material, ...verification, handshakeTimeout: handshakeMs })
    const refuse = (socket: TLSSocket, reason: string): void => {
      const from = socket.remoteAddress ?? 'an unknown address'
      socket.on('error', () => {}).destroy()
      onRefused(from, reason)
    }
    this.#server.on('secureConnection', (socket) => {
      const reason = refusal(socket)
      if (reason === null) onSecure(socket)
      else refuse(socket, reason)
    })
    this.#server.on('tlsClientError', (error, socket) => {
      // A reset connection is not reported as refused. The other side has closed it: a member on a busy host that timed out, or a port check.
      if ((error as NodeJS.ErrnoException).code === 'ECONNRESET') socket.on('error', () => {}).destroy()
      else refuse(socket, connectionErrorText(error))
    })
  }

  /** Starts the TLS handshake on a TCP connection that the caller has accepted. A renewed certificate takes effect here. */
  admit(socket: Socket): void {
    const { material } = this.#files
    if (material !== this.#material) this.#server.setSecureContext({ ...SETTINGS, ...material })
    this.#material = material
    this.#sockets.add(socket)
    socket.once('close', () => this.#sockets.delete(socket))
    this.#server.emit('connection', socket)
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy()
  }
}

function refusal(socket: TLSSocket): string | null {
  // This check comes first, because a resumed session counts as authorized even without a certificate.
  if (Object.keys(socket.getPeerCertificate()).length === 0) return 'it shows no certificate'
  if (socket.authorized) return null
  // `authorizationError` is declared as an Error, but is really an error code.
  return REASONS[String(socket.authorizationError)] ?? `its certificate: ${String(socket.authorizationError)}`
}

const FOREIGN = 'its certificate is not signed by raft.cacert'
const PLAIN = 'it does not use TLS, and here raft.cert is set'
/** The log's words for a failed handshake, by Node.js's error code or OpenSSL's reason. */
const REASONS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'its certificate has expired',
  CERT_NOT_YET_VALID: 'its certificate is not valid yet',
  INVALID_PURPOSE: 'its certificate is made for another purpose: members need serverAuth and clientAuth',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: FOREIGN,
  UNABLE_TO_GET_ISSUER_CERT: FOREIGN,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: FOREIGN,
  SELF_SIGNED_CERT_IN_CHAIN: FOREIGN,
  DEPTH_ZERO_SELF_SIGNED_CERT: FOREIGN,
  CERT_SIGNATURE_FAILURE: FOREIGN,
  'wrong version number': PLAIN,
  'packet length too long': PLAIN,
  'http request': PLAIN,
  ERR_TLS_HANDSHAKE_TIMEOUT: 'it did not introduce itself',
}

/** What broke a connection, in words for a log. */
export function connectionErrorText(error: Error): string {
  const { code = '' } = error as NodeJS.ErrnoException
  const reason = opensslReason(error)
  return REASONS[code] ?? REASONS[reason] ?? reason
}
