import { printHistory } from '../../cluster/keys/history.ts'
import { clusterDocument } from '../../cluster/reports/member-rows.ts'
import { isObject } from '../../cluster/text/json.ts'
import type { MemberStatus } from '../../ports/control.ts'
import type { ReadingCall, ReadingHandler } from '../call.ts'
import { forCaller, freshView, settingsOf } from '../call.ts'
import { healthCode, isDecidedByLock } from '../monitoring/health.ts'
import { failsafeTopology, metricsText } from '../monitoring/metrics.ts'
import { isLive, readiness } from '../monitoring/probes.ts'
import { isWorthAsking, type ServerQueryResult, takeMemberSnapshot } from '../monitoring/snapshot.ts'
import type { ApiRequest } from '../request.ts'
import { type ApiResponse, bare, errorPage, json, jsonText, storeUnavailable, text } from '../response.ts'

/**
 * The health checks and the other REST endpoints that only read. A `ServerQueryResult` is the result of the status query on PostgreSQL, which `observations`
 * shares between requests. `takeMemberSnapshot` combines that result with the agent's own state, and most answers are computed from the combination.
 */

/**
 * How long a health check waits for PostgreSQL. It equals the query's timeout, because a client that checks a replica would rather wait than be
 * told "unknown".
 */
const QUERY_WAIT_MS = 2_000
/** A check that depends only on the leader lock waits just this long for PostgreSQL, whose data only fills the body of the answer. */
const DETAILS_WAIT_MS = 200

/** Serves health checks, and every path that has no handler of its own (spec rest-api.md 6). */
export const healthCheck: ReadingHandler = (request, call) => {
  const { status, observations } = call
  const isByLock = isDecidedByLock(request, status)
  // Only a GET gets a body, so any other check that the lock decides is answered without querying PostgreSQL. A failed query stands in for the
  // result.
  if (isByLock && request.method !== 'GET') return healthAnswer(request, call, status, { kind: 'failed' })
  const sample = observations.recent(status, isByLock ? DETAILS_WAIT_MS : QUERY_WAIT_MS)
  if (!(sample instanceof Promise)) return healthAnswer(request, call, status, sample)
  // The agent's status is read again, because the lease may have ended during the wait.
  return sample.then((seen) => healthAnswer(request, call, call.control.status(), seen))
}

function healthAnswer(
  request: ApiRequest,
  call: ReadingCall,
  status: MemberStatus,
  sample: ServerQueryResult,
): ApiResponse | Promise<ApiResponse> {
  const codeFor = (latest: MemberStatus): number => healthCode(request, takeMemberSnapshot(latest, sample))
  if (request.method !== 'GET') return bare(codeFor(status))
  const { whole, shown } = call.statusText.of(status, sample)
  // Nearly always there is nothing to hide, and then the caller is not judged.
  if (whole === shown) return jsonText(codeFor(status), whole)
  return call.caller.mayWrite().then((mayWrite) => {
    const latest = call.control.status()
    return jsonText(codeFor(latest), call.statusText.of(latest, sample)[mayWrite ? 'whole' : 'shown'])
  })
}

/** Answers synchronously if the observation is at hand, which saves a turn of the event loop. */
function withSample(
  sample: ServerQueryResult | Promise<ServerQueryResult>,
  answer: (sample: ServerQueryResult) => ApiResponse,
): ApiResponse | Promise<ApiResponse> {
  return sample instanceof Promise ? sample.then(answer) : answer(sample)
}

/** `GET /patroni` never uses a cached observation of the server, because peers decide elections by it. */
export const status: ReadingHandler = async (_request, call) => {
  // The caller is judged first, so that no wait for DNS lies between the query and the answer.
  const mayWrite = await call.caller.mayWrite()
  const sample = await call.observations.fresh(call.control.status())
  return jsonText(200, call.statusText.of(call.control.status(), sample)[mayWrite ? 'whole' : 'shown'])
}

export const cluster: ReadingHandler = async (_request, call) => {
  const view = await freshView(call)
  if (!view) return storeUnavailable()
  return json(200, await forCaller(call, clusterDocument(view, settingsOf(view, call.status), call.status.scope)))
}

export const history: ReadingHandler = async (_request, call) => {
  const view = call.status.view ?? (await freshView(call))
  if (!view) return storeUnavailable()
  return json(200, printHistory(view.history?.records ?? []))
}

export const metrics: ReadingHandler = async (_request, call) => {
  const sample = await call.observations.recent(call.status, QUERY_WAIT_MS)
  const { insight } = call.control
  return {
    status: 200,
    shape: 'metrics',
    body: metricsText(takeMemberSnapshot(call.status, sample), {
      disks: insight.disks(),
      otherSite: insight.otherSite?.(),
      warmRatio: call.control.warming?.warmth?.ratio,
      certificates: call.control.certificates?.expiries,
      logins: insight.rehearsal?.logins,
      leaseLeftMs: call.status.holdsLock ? insight.leaseLeftMs() : null,
      successors: call.status.holdsLock ? call.dashboard.successors(call) : null,
      silences: call.status.holdsLock ? call.dashboard.silences(call) : undefined,
      isNoFailoverAccepted: call.dashboard.isNoFailoverAccepted(call),
    }),
  }
}

export const liveness: ReadingHandler = (_request, { status, clock }) => bare(isLive(status, clock.now()) ? 200 : 503)

/** `GET /readiness`. PostgreSQL is queried only on a member without the lock whose server runs or is starting. */
export const ready: ReadingHandler = (request, { status, observations, log }) => {
  const needsQuery = !status.holdsLock && isWorthAsking(status.state)
  const sample = needsQuery ? observations.recent(status, QUERY_WAIT_MS) : ({ kind: 'not-asked' } as const)
  return withSample(sample, (seen) => {
    const verdict = readiness(takeMemberSnapshot(status, seen), request.query)
    if (!verdict.ready) log.debug(`/readiness answers 503: ${verdict.because}`)
    return bare(verdict.ready ? 200 : 503)
  })
}

/** `GET /failsafe` answers from memory, so it also works while the DCS is down. */
export const failsafe: ReadingHandler = (_request, { status }) => {
  const topology = failsafeTopology(status) ?? null
  return isObject(topology) ? json(200, topology) : errorPage(502)
}

/** `GET /openapi.yaml` returns the description of this API. */
export const description: ReadingHandler = async (_request, call) => {
  const document = await call.openApi()
  return document === null
    ? text(503, 'the description of this API is not installed')
    : { status: 200, shape: 'yaml', body: document }
}
