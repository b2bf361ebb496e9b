import type { IncomingMessage, ServerResponse } from 'node:http'
import { RESTART_PURPOSES, type RestartPurpose } from '../../cluster/reports/journal-event.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { ReadingControl } from '../../ports/control.ts'
import { clientAddress } from '../access/access.ts'
import { HttpCaller } from '../access/caller.ts'
import { NO_BODY, parseTargetCached, type Target } from '../request.ts'
import { type ApiResponse, bare, errorPage, text, unsupportedMethod } from '../response.ts'
import { findRoute, type ObserverRoutes, type Route } from '../routes.ts'
import { dateHeader, headerList } from './headers.ts'
import { LiveCall } from './live-call.ts'
import { announcesBody, readBody } from './read-body.ts'
import type { RestServerState, Service } from './service.ts'
import { streamAnswer } from './stream-answer.ts'
import { type WaitingAgent, waitingAnswer } from './waiting.ts'

/* Takes one HTTP request from its route to its answer: size limits, access control, the body, the handler and the log line. */

/**
 * A service is the state that all requests of one server share. It belongs to a running agent (`Service`), to an agent that still waits for its Raft
 * group (`agent`), or to the read-only `matriarch observe` (`routes`).
 */
export type AnyService =
  | Service
  | (RestServerState & { readonly agent: WaitingAgent })
  | (Service<ReadingControl> & Pick<ObserverRoutes, 'routes'>)

/** An observer changes nothing, so it answers any other method with 405. */
const READS = ['GET', 'HEAD', 'OPTIONS']
const READ_ONLY = 'This is an observer: it changes nothing. Use patronictl, or the REST API of Patroni.'

const REQUEST_LINE_MAX = 65_536
const HEADERS_MAX = 100
const LOGGED_TARGET_MAX = 500

/**
 * Serves one request, synchronously if the answer is at hand. It never throws.
 * @param mayKeepAlive says whether the connection may be kept alive. It is called when the answer is ready, because the server may have begun to stop
 * since the request came
 */
export function serve(
  request: IncomingMessage,
  response: ServerResponse,
  service: AnyService,
  mayKeepAlive: () => boolean,
): void {
  // An agent that is ending answers only `GET /patroni`, so that it is gone for load balancers and routers.
  if (service.isStatusOnly && !(request.method === 'GET' && request.url === '/patroni')) {
    request.socket.destroy()
    return
  }
  // The request is timed only if it will be logged.
  const started = service.log.isDebug === false ? null : service.clock.now()
  const { remoteAddress } = request.socket
  const finish = (answer: ApiResponse): void => {
    if (!mayKeepAlive() || !isKeptAlive(request, service)) response.shouldKeepAlive = false
    send(request, response, answer, service)
    if (started === null) return
    logRequest(request, remoteAddress, answer.status, elapsedMs(started, service.clock.now()), service)
  }
  try {
    const answer = answerTo(request, response, service)
    if (answer instanceof Promise)
      answer.then(finish, (error: unknown) => finish(internalErrorAnswer(request, remoteAddress, error, service)))
    else finish(answer)
  } catch (error) {
    finish(internalErrorAnswer(request, remoteAddress, error, service))
  }
}

function answerTo(
  message: IncomingMessage,
  response: ServerResponse,
  service: AnyService,
): ApiResponse | Promise<ApiResponse> {
  const { method = '', url = '/' } = message
  if (url.length > REQUEST_LINE_MAX) return errorPage(414)
  if (message.rawHeaders.length > 2 * HEADERS_MAX) return errorPage(431)
  const target = parseTargetCached(url)
  if ('routes' in service) {
    if (!READS.includes(method)) return text(405, READ_ONLY, [['Allow', READS.join(', ')]])
    const found = service.routes.get(target.path)
    return found
      ? callHandler(message, response, service, found, target)
      : text(404, 'This is an observer: see /dashboard, /report and /metrics.')
  }
  const route = findRoute(method, target.segment)
  if (!route) return unsupportedMethod(method)
  if ('agent' in service)
    return waitingAnswer(service.agent, { method, ...target }, { wallMs: service.clock.wallMs(), page: service.page })
  return callHandler(message, response, service, route, target)
}

function callHandler<Control extends ReadingControl>(
  message: IncomingMessage,
  response: ServerResponse,
  service: Service<Control>,
  route: Route<Control>,
  target: Target,
): ApiResponse | Promise<ApiResponse> {
  const { method = '' } = message
  // Only the route of fast failover has the guard `last-known-members`. Its heartbeats come several times a second, and neither their access control
  // nor their handler needs the agent's status.
  const status = route.guard === 'last-known-members' ? null : service.control.status()
  const caller: HttpCaller = new HttpCaller(message, service, () => call.status)
  const call = new LiveCall(service, status, response, caller)
  if (route.guard === null) return route.handler({ method, ...target, body: NO_BODY }, call)
  return caller.refusal(route).then(async (refusal) => {
    if (refusal) return refusal
    // The journal records each client that asks for a change. Requests of routers are left out, and so are the failsafe calls and the heartbeats,
    // which have other guards than `members-of-view`.
    if (method !== 'GET' && route.guard === 'members-of-view' && !route.isForRouters)
      service.control.noteRequest?.({
        request: `${method} /${target.segment}${forwardedActionText(target)}`,
        by: service.config.authentication?.username ?? null,
        from: caller.address,
        ...purposeOf(target),
      })
    const body = await readBody(message, route, service)
    if (body === null) return text(503, 'too many large requests at the same time: try again')
    return route.handler({ method, ...target, body }, call)
  })
}

/** Describes, for the journal, the action that the dashboard asks this member to forward. */
function forwardedActionText({ segment, query }: Target): string {
  if (segment !== 'dashboard') return ''
  return inOneLine(`: ${query.get('action') ?? ''} ${query.get('member') ?? ''}`, 100)
}

/** The purpose that a client gives for a restart, in `?for=`, for the journal. */
function purposeOf({ segment, query }: Target): { readonly for?: RestartPurpose } {
  const purpose = RESTART_PURPOSES.find((known) => known === query.get('for'))
  return segment === 'restart' && purpose ? { for: purpose } : {}
}

/**
 * HTTP/1.1 connections are kept alive unless the client objects, and HTTP/1.0 ones if it asks. Connections from Patroni are closed unless it asks
 * for keep-alive. Patroni would reuse them and does not retry on a stale one, which would make this member look dead in an election (spec
 * rest-api.md 2.2).
 */
function isKeptAlive(request: IncomingMessage, { isStopping }: RestServerState): boolean {
  if (isStopping) return false
  const agent = request.headers['user-agent']
  return !agent?.startsWith('Patroni/') || request.headers.connection?.toLowerCase() === 'keep-alive'
}

function internalErrorAnswer(
  request: IncomingMessage,
  remoteAddress: string | undefined,
  error: unknown,
  { log }: RestServerState,
): ApiResponse {
  // The client is gone, so there is nothing to log or to answer.
  if ((error as NodeJS.ErrnoException).code === 'ECONNRESET') return bare(400)
  const port = request.socket?.remotePort ?? 'closed'
  log.warning(
    `The REST API answers ${clientAddress(remoteAddress)}:${port} with status 500 because of an internal error`,
  )
  log.error(`${request.method} request failed`, error)
  return errorPage(500)
}

function send(request: IncomingMessage, response: ServerResponse, answer: ApiResponse, service: RestServerState): void {
  if (response.destroyed || response.headersSent) return
  const isBare = answer.shape === 'bare' || request.method === 'HEAD' || request.method === 'OPTIONS'
  const shown = isBare ? bare(answer.status) : answer
  // The connection is closed rather than wait for the rest of a body that no handler reads.
  if (shown.shape === 'error page' || (announcesBody(request) && !request.complete)) response.shouldKeepAlive = false
  response.sendDate = false
  const headers = headerList(shown, service.headers, dateHeader(service.clock.wallMs()))
  if (answer.reason) response.writeHead(answer.status, answer.reason, headers)
  else response.writeHead(answer.status, headers)
  if (shown.stream) {
    void streamAnswer(shown.stream, response, service.clock)
    return
  }
  response.end(shown.body)
  service.unread.watch(request.socket, response)
}

function logRequest(
  request: IncomingMessage,
  remoteAddress: string | undefined,
  status: number,
  latencyMs: number,
  { log }: RestServerState,
): void {
  const target = (request.url ?? '').slice(0, LOGGED_TARGET_MAX)
  const line = `${request.method} ${target} HTTP/${request.httpVersion}`
  log.debug(
    `REST request "${line}" from ${clientAddress(remoteAddress)}: status ${status} in ${Math.round(latencyMs * 1000) / 1000} ms`,
  )
}
