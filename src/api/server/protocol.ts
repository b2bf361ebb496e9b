import http, { STATUS_CODES } from 'node:http'
import https from 'node:https'
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { clientAddress } from '../access/access.ts'
import { hasPeerCertificate } from '../access/caller.ts'
import { type ApiResponse, errorPage, unsupportedMethod } from '../response.ts'
import { type AnyService, serve } from './exchange.ts'
import { refuseFloods } from './floods.ts'
import { dateHeader, type HeaderSettings, headerList } from './headers.ts'
import type { TlsMaterial } from './tls-material.ts'

/** Idle connections are closed after this time. The pools of common clients close theirs sooner, so the client is the one that closes. */
const KEEP_ALIVE_MS = 75_000
/** The whole request, including its body, has to arrive in this time. The handler's own time does not count. */
const REQUEST_LIMIT_MS = 10_000
const HANDSHAKE_LIMIT_MS = 10_000
/** How often Node.js looks for requests that have exceeded `REQUEST_LIMIT_MS`. */
const CHECK_EVERY_MS = 5_000
const HEAD_BYTES_MAX = 128 * 1024

/**
 * Speaks HTTP or HTTPS on the connections that the listening socket accepts. It is separate from that socket, so that a reload can replace the
 * certificate or the address alone.
 */
export interface Protocol {
  /** Identifies the TLS settings and files in use, or is `plain`. A reload replaces the protocol if this changes. */
  readonly fingerprint: string
  take(socket: Socket): void
  /** Takes no more requests on open connections. Those under way are still answered. */
  retire(): void
  /** Closes all connections, even busy ones. */
  destroy(): void
}

/** @param material the certificates and TLS options; `null` for plain HTTP */
export function createProtocol(material: TlsMaterial | null, service: AnyService): Protocol {
  let isRetired = false
  const mayKeepAlive = (): boolean => !isRetired
  const onRequest = (request: http.IncomingMessage, response: http.ServerResponse): void =>
    service.connections.inTurn(request.socket, response, () => serve(request, response, service, mayKeepAlive))
  const options: http.ServerOptions = {
    keepAliveTimeout: KEEP_ALIVE_MS,
    headersTimeout: REQUEST_LIMIT_MS,
    requestTimeout: REQUEST_LIMIT_MS,
    connectionsCheckingInterval: CHECK_EVERY_MS,
    maxHeaderSize: HEAD_BYTES_MAX,
    requireHostHeader: false,
  }
  const server = material
    ? https.createServer({ ...options, ...material.options, handshakeTimeout: HANDSHAKE_LIMIT_MS }, onRequest)
    : http.createServer(options, onRequest)
  // Node.js silently drops headers beyond this count. It is above this API's own limit, so that a request with too many headers is refused.
  server.maxHeadersCount = 200
  server.on('clientError', (error: NodeJS.ErrnoException & { rawPacket?: Buffer }, socket) =>
    refuse(error, socket as Socket, service),
  )
  server.on(material ? 'secureConnection' : 'connection', refuseFloods)
  if (material) watchHandshakes(server as https.Server, material, service)
  // This HTTP server never listens itself. Node.js starts its checks for request timeouts only on the `listening` event, so that is emitted here.
  server.emit('listening')
  return {
    fingerprint: material?.fingerprint ?? 'plain',
    take: (socket) => {
      // A half-open TLS connection is useless, and would never be closed.
      if (material) socket.allowHalfOpen = false
      server.emit('connection', socket)
    },
    retire: () => {
      isRetired = true
      server.closeIdleConnections()
    },
    destroy: () => {
      isRetired = true
      server.closeAllConnections()
      server.close()
    },
  }
}

function watchHandshakes(server: https.Server, { verifyClient }: TlsMaterial, { log }: AnyService): void {
  server.on('tlsClientError', (error, socket) =>
    log.debug(`TLS handshake with ${clientAddress(socket.remoteAddress)} failed: ${error.message}`),
  )
  if (verifyClient !== 'optional') return
  // If client certificates are optional, Node.js accepts a connection with an invalid one, so that connection is closed here (spec rest-api.md 4.1).
  server.prependListener('secureConnection', (socket: TLSSocket) => {
    if (!hasPeerCertificate(socket) || socket.authorized) return
    log.debug(
      `Client certificate of ${clientAddress(socket.remoteAddress)} refused: ${String(socket.authorizationError)}`,
    )
    socket.destroy()
  })
}

/** Answers a malformed request with the most fitting error page, and closes the connection. */
function refuse(error: NodeJS.ErrnoException & { rawPacket?: Buffer }, socket: Socket, service: AnyService): void {
  service.log.debug(`Bad request from ${clientAddress(socket.remoteAddress)}: ${error.message}`)
  // Node.js keeps the response that is under way in `_httpMessage`. Once its headers are sent, no error page can follow.
  const { _httpMessage: current } = socket as Socket & { _httpMessage?: http.ServerResponse | null }
  if (!socket.writable || error.code === 'ECONNRESET' || current?.headersSent) {
    socket.destroy()
    return
  }
  const answer = refusal(error)
  socket.end(printAnswer(answer, service.headers, dateHeader(service.clock.wallMs())))
}

function refusal({ code, rawPacket }: NodeJS.ErrnoException & { rawPacket?: Buffer }): ApiResponse {
  if (code === 'HPE_HEADER_OVERFLOW') return errorPage(431)
  if (code === 'HPE_INVALID_VERSION') return errorPage(505)
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT') return errorPage(408)
  const method = /^[A-Za-z-]{1,32}(?= )/.exec(rawPacket?.toString('latin1', 0, 40) ?? '')
  return code === 'HPE_INVALID_METHOD' && method ? unsupportedMethod(method[0]) : errorPage(400)
}

/** Serializes an answer as HTTP/1.1 text, for a caller that writes to the socket itself instead of through `node:http`. */
function printAnswer(answer: ApiResponse, settings: HeaderSettings, date: string): string {
  const list = headerList(answer, settings, date)
  const lines = list.flatMap((name, i) => (i % 2 === 0 ? [`${name}: ${list[i + 1]}`] : []))
  const reason = answer.reason ?? STATUS_CODES[answer.status] ?? ''
  return `HTTP/1.1 ${answer.status} ${reason}\r\n${lines.join('\r\n')}\r\n\r\n${String(answer.body)}`
}
