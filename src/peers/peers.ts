/*
 * The HTTP client with which an agent calls the REST API of the other members: for their status in an election, for failsafe checks, probes and trial
 * logins, and for the heartbeats of fast failover.
 */

import * as v from 'valibot'
import { addressRemedy, whyFromWrongMember } from '../cluster/reports/answerer.ts'
import { parseLogins, type RehearsedLogin } from '../cluster/reports/rehearsal.ts'
import { parseJson, printJson } from '../cluster/text/json.ts'
import * as s from '../cluster/text/schema.ts'
import { parseLsn } from '../cluster/wal/lsn.ts'
import type { Credentials, TlsFiles } from '../config/types.ts'
import {
  createHttpClient,
  type HttpClient,
  type HttpFailure,
  type HttpLimits,
  type HttpRequest,
  type HttpResponse,
} from '../http/client.ts'
import { failureReason, isGivenUp } from '../http/failure.ts'
import { HeartbeatClient } from '../http/heartbeat-client.ts'
import { loadTls } from '../http/tls.ts'
import { aborted, type Budget, budgetOf, type Clock, inTime, within } from '../ports/clock.ts'
import type { Insight, MemberReply, MemberRequest } from '../ports/insight.ts'
import type { Log } from '../ports/log.ts'
import {
  type FailsafeAnswer,
  type FailsafeBody,
  type FailsafeRelease,
  type PeerAddress,
  type PeerStatus,
  type Peers,
  PROBE_ANSWERS,
  type ProbeAnswer,
  type ProbeQuestion,
} from '../ports/peers.ts'
import { peerStatusOf } from './status.ts'

/** How this member calls the REST servers of the others (spec rest-api.md 14.1). */
export interface PeersOptions {
  /** `ctl.authentication`, else `restapi.authentication`. */
  readonly credentials: Credentials | null
  /** The client certificate and key. They come from the section `ctl`, never from `restapi`. */
  readonly client: TlsFiles
  /** `ctl.cacert`, else `restapi.cafile`. */
  readonly cacert: string | null
  /** `ctl.cacert` itself is set, and `ctl.insecure` is not. */
  readonly mustVerify?: boolean
  readonly userAgent: string
}

export interface PeersDeps {
  readonly clock: Clock
  readonly log: Log
}

/** A member's status document has a few kilobytes, so a larger answer does not come from a member. */
const MAX_BODY_BYTES = 1024 * 1024
/** A read goes on for this long after its caller has stopped waiting. */
const LINGER_MS = 2000
const LIVENESS_RETRIES = 3
const FAILSAFE_RETRIES = 1

const ProbeReply = s.lazy(() => s.object({ result: v.picklist(PROBE_ANSWERS) }))

export class HttpPeers implements Peers, Pick<Insight, 'ask'> {
  readonly #http: HttpClient
  readonly #heartbeats: HeartbeatClient
  readonly #clock: Clock
  readonly #log: Log

  constructor({ client, cacert, credentials, userAgent, mustVerify }: PeersOptions, { clock, log }: PeersDeps) {
    const files = { cacert, cert: client.certfile, key: client.keyfile, keyPassword: client.keyfilePassword }
    // The host name is not verified, because members are often reached by addresses that no certificate names. Without
    // `ctl.cacert` or `ctl.certfile` nothing is verified at all, because existing clusters rely on that.
    const tls = () => loadTls(files, client.certfile || mustVerify ? 'chain' : 'none')
    this.#http = createHttpClient({ tls, credentials, userAgent }, clock)
    this.#heartbeats = new HeartbeatClient('/peer-lease', { tls, credentials, userAgent }, clock)
    this.#clock = clock
    this.#log = log
  }

  statuses(members: readonly PeerAddress[], budget: Budget, log?: 'quiet'): Promise<readonly PeerStatus[]> {
    return Promise.all(members.map((member) => this.#status(member, budget, log === 'quiet' ? null : this.#log)))
  }

  askFailsafe(members: readonly PeerAddress[], body: FailsafeBody, budget: Budget): Promise<readonly FailsafeAnswer[]> {
    return Promise.all(members.map((member) => this.#askFailsafe(member, body, budget)))
  }

  /**
   * Releases a member from its failsafe consent. The method is DELETE because Patroni refuses that unread. It could
   * take any POST for a new failsafe check, and renew its consent.
   */
  async endFailsafe({ name, apiUrl }: PeerAddress, release: FailsafeRelease, budget: Budget): Promise<boolean> {
    const url = withPath(apiUrl, '/failsafe')
    if (url === null) return false
    const request = { method: 'DELETE', url, body: printJson({ ...release }) } as const
    const answer = await this.#request(request, FAILSAFE_RETRIES, budget)
    if (answer.kind === 'response' && answer.status === 200) return true
    const reason = answer.kind === 'failed' ? answer.reason : `status ${answer.status}`
    this.#log.warning(`${name} may keep its failsafe consent for ttl: DELETE ${url} (${reason})`)
    return false
  }

  /** Has a member run one probe for a primary that suspects a stall. No answer counts as `pending`. */
  async probe({ apiUrl }: PeerAddress, question: ProbeQuestion, budget: Budget): Promise<ProbeAnswer> {
    const reply = await this.ask(
      apiUrl,
      { method: 'GET', endpoint: `probe?of=${encodeURIComponent(question)}` },
      budget,
    )
    if (reply.kind === 'silent') return 'pending'
    // The body is checked, because Patroni does not know `/probe` and answers it as a health check.
    return s.read(ProbeReply, parseJson(reply.body))?.result ?? 'unavailable'
  }

  /** Has a member try a replication login to `upstream`. Returns `null` if it reports no result. */
  async rehearse({ apiUrl }: PeerAddress, upstream: string, budget: Budget): Promise<RehearsedLogin | null> {
    const endpoint = `rehearsal?member=${encodeURIComponent(upstream)}`
    const reply = await this.ask(apiUrl, { method: 'POST', endpoint }, budget)
    if (reply.kind !== 'answered' || reply.status !== 200) return null
    const logins = parseLogins(s.read(s.jsonObject, parseJson(reply.body))?.['replication_logins'])
    return logins?.find(({ member }) => member === upstream) ?? null
  }

  /** Whether the member's agent answers at all. Any HTTP status counts. */
  async isAlive(apiUrl: string, budget: Budget): Promise<boolean> {
    const url = withPath(apiUrl, '/liveness')
    if (url === null) return false
    const answer = await this.#request({ method: 'GET', url }, LIVENESS_RETRIES, budget)
    return answer.kind === 'response'
  }

  /**
   * Sends any request to a member's REST API. Unlike the requests of the HA cycle, these are not logged. A request that changes something is never
   * retried.
   */
  async ask(apiUrl: string, { endpoint, maxBodyBytes, ...asked }: MemberRequest, budget: Budget): Promise<MemberReply> {
    const url = withPath(apiUrl, `/${endpoint}`)
    if (url === null) return { kind: 'silent', reason: 'its REST address is not a URL' }
    const request = { ...asked, url }
    const answer =
      asked.method === 'GET'
        ? await this.#request(request, 0, budget, maxBodyBytes)
        : await this.#http.request(request, { ...budget, maxBodyBytes: MAX_BODY_BYTES })
    return answer.kind === 'failed'
      ? { kind: 'silent', reason: answer.reason }
      : { kind: 'answered', status: answer.status, body: answer.body }
  }

  /** `POST /peer-lease`, on connections that only these messages use. */
  heartbeat(apiUrl: string, body: string, budget: Budget): Promise<MemberReply> {
    return this.#heartbeats.post(apiUrl, body, budget)
  }

  close(): void {
    this.#heartbeats.close()
    this.#http.close()
  }

  async #status({ name, apiUrl, stopped }: PeerAddress, budget: Budget, log: Log | null): Promise<PeerStatus> {
    const answer = await this.#request({ method: 'GET', url: apiUrl }, 0, budget)
    if (answer.kind === 'failed') {
      // A failure is expected if the member has announced its shutdown (`stopped`), or if the caller no longer needs the answer.
      const isExpected = stopped === true || isGivenUp(budget.signal)
      log?.[isExpected ? 'info' : 'warning'](`Request failed to ${name}: GET ${apiUrl} (${answer.reason})`)
      return { kind: 'unreachable', name }
    }
    log?.info(`Got response from ${name} ${apiUrl}: ${answer.body}`)
    const document = parseJson(answer.body)
    const wrong = whyFromWrongMember(name, document)
    if (wrong !== null) log?.warning(`${name} cannot be asked: ${wrong}. ${addressRemedy(name)}`)
    return peerStatusOf(name, document)
  }

  async #askFailsafe({ name, apiUrl }: PeerAddress, body: FailsafeBody, budget: Budget): Promise<FailsafeAnswer> {
    const url = withPath(apiUrl, '/failsafe')
    const answer: HttpResponse | HttpFailure =
      url === null
        ? { kind: 'failed', reason: 'not a URL', sent: false, stale: false }
        : await this.#request({ method: 'POST', url, body: printJson({ ...body }) }, FAILSAFE_RETRIES, budget)
    if (answer.kind === 'failed') {
      this.#log.warning(`${name} did not answer the failsafe check at ${url ?? apiUrl}: ${answer.reason}`)
      return { name, accepted: false, lsn: null }
    }
    this.#log.info(`Got response from ${name} ${url ?? apiUrl}: ${answer.body}`)
    const accepted = answer.status === 200 && answer.body === 'Accepted'
    return { name, accepted, lsn: accepted ? parseLsn(answer.headers['lsn']) : null }
  }

  /** Retries a failed request up to `retries` times. A failure on a stale keep-alive connection is retried without counting. */
  async #request(
    request: HttpRequest,
    retries: number,
    budget: Budget,
    maxBodyBytes = MAX_BODY_BYTES,
  ): Promise<HttpResponse | HttpFailure> {
    let retriesLeft = retries
    for (;;) {
      const answer = await this.#attempt(request, { ...budget, maxBodyBytes })
      if (answer.kind === 'response' || answer.timedOut || budget.signal.aborted) return answer
      if (!answer.stale && retriesLeft-- <= 0) return answer
    }
  }

  /**
   * Returns when the budget ends, but gives a GET request `LINGER_MS` more to finish, and drops its late answer. To abort the request would destroy
   * its connection, and the next request would need two more round trips for a new one.
   */
  #attempt(request: HttpRequest, limits: HttpLimits): Promise<HttpResponse | HttpFailure> {
    if (request.method !== 'GET' || limits.signal.aborted) return this.#http.request(request, limits)
    return within(this.#clock, limits, async (signal) => {
      const lingering = new AbortController()
      const answer = this.#http.request(request, { ...limits, ...budgetOf(this.#clock, null, lingering.signal) })
      const timely = await Promise.race([answer, aborted(signal)])
      if (timely) return timely
      void inTime(this.#clock, LINGER_MS, answer).then(() => lingering.abort())
      return { kind: 'failed', reason: failureReason(null, signal), sent: true, stale: false, timedOut: true }
    })
  }
}

function withPath(apiUrl: string, path: string): string | null {
  return URL.canParse(apiUrl) ? new URL(path, apiUrl).href : null
}
