import { elapsedMs, type Instant, later } from '../cluster/time.ts'
import type { Budget, Clock, Random } from '../ports/clock.ts'
import type { DcsTiming, RetryPolicy } from '../ports/dcs.ts'
import type { Log } from '../ports/log.ts'
import { isCancelled, leastTryMs, RetryBackoff, shortenBudget, splitTimeIntoAttempts, timeLeftMs } from './budget.ts'
import type { HttpClient, HttpHeaders, HttpRequest, HttpResponse, HttpStream } from './client.ts'

/** A request that any of the servers may answer. The path begins with a slash. */
export interface Request {
  readonly method: HttpRequest['method']
  readonly path: string
  readonly query?: Readonly<Record<string, string>>
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
}

/** The result of a call. `mayHaveApplied`: an attempt got no clear answer, so the request may have been carried out by it, or may still be. */
export type Answer =
  | {
      readonly kind: 'answer'
      readonly status: number
      readonly headers: HttpHeaders
      readonly body: string
      /** A moment just before the answered attempt was sent. */
      readonly sentAt: Instant
      readonly mayHaveApplied: boolean
    }
  | { readonly kind: 'unreachable'; readonly reason: string; readonly mayHaveApplied: boolean }

export type StreamAttempt = HttpStream | { readonly kind: 'failed'; readonly reason: string; readonly status?: number }

/** How the DCS is reached: its servers, and the credentials and parameters that go with each request. */
export interface Access {
  readonly http: HttpClient
  /** URLs without a path. */
  readonly endpoints: readonly string[]
  /** Sent with each request. */
  readonly headers: Readonly<Record<string, string>>
  readonly query: Readonly<Record<string, string>>
}

/**
 * What an answer says about its request.
 * - `settled`: the answer is final.
 * - `not-now`: the server did not process the request, and another attempt may succeed.
 * - `unclear`: the request may have been carried out, or may still be.
 */
export type Meaning = 'settled' | 'not-now' | 'unclear'

/** The meaning of an HTTP status, for a DCS without rules of its own. */
export function usualMeaning({ status }: Pick<HttpAnswer, 'status'>): Meaning {
  if (status === 429) return 'not-now'
  return status >= 500 ? 'unclear' : 'settled'
}

type HttpAnswer = Omit<HttpResponse, 'kind'>

interface Deps {
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly timing: () => DcsTiming
  /** Classifies the answers of this DCS. The default is `usualMeaning`. */
  readonly meaning?: (answer: HttpAnswer) => Meaning
  /**
   * Updates `access` before each round of attempts, for a DCS whose credentials rotate.
   * @returns the reason for a failure, or `null` on success
   */
  readonly refresh?: (budget: Budget) => Promise<string | null>
  /** This is called when no server has answered a call, because cached facts about the DCS may then be stale. */
  readonly onAllEndpointsFailed?: () => void
  /** This is called when a call has had to switch to another server for its answer. */
  readonly movedOn?: () => void
}

const NO_SERVER_FAILURE = { kind: 'failed', reason: 'no server is known', sent: false, stale: false } as const

/** An `Access` without servers, which is used until their addresses are known. */
export const NO_ACCESS: Access = {
  http: { request: async () => NO_SERVER_FAILURE, stream: async () => NO_SERVER_FAILURE, close() {} },
  endpoints: [],
  headers: {},
  query: {},
}

type FailedAttempt = Extract<Answer, { readonly kind: 'unreachable' }> & { readonly retryAfterMs: number }
type Attempt = Extract<Answer, { readonly kind: 'answer' }> | FailedAttempt

/** The size limit of an answer. It is high, because one answer may hold all keys of a cluster, and any other keys beside them. */
const LONGEST_ANSWER = 64 * 1024 * 1024
const REPEAT_WARNING_MS = 10_000

/** Sends requests to a DCS that speaks HTTP. Within one budget it tries the next server when one fails, and all again after a pause. */
export class Gateway {
  /** Replaced when the configuration is read again. */
  access: Access
  readonly #deps: Deps
  /** It counts modulo the number of servers. */
  #endpointIndex = 0
  #lastWarning: { readonly text: string; readonly at: Instant } | null = null

  constructor(access: Access, deps: Deps) {
    this.access = access
    this.#deps = deps
  }

  /** Replaces the list of servers. The current server stays in use if it is in the list, and otherwise a random one is chosen. */
  setEndpoints(endpoints: readonly string[]): void {
    const at = endpoints.indexOf(this.endpoint)
    this.#endpointIndex = at >= 0 ? at : Math.floor(this.#deps.random.next() * endpoints.length)
    this.access = { ...this.access, endpoints }
  }

  /** The server in use, or an empty text if none is known. */
  get endpoint(): string {
    const { endpoints } = this.access
    return endpoints[this.#endpointIndex % endpoints.length] ?? ''
  }

  async call(request: Request, budget: Budget, retry: RetryPolicy): Promise<Answer> {
    const { clock, random, timing, refresh } = this.#deps
    const pauses = new RetryBackoff(random)
    const before = this.endpoint
    let mayHaveApplied = false
    let reason: string | null = null
    for (;;) {
      reason = (await refresh?.(budget)) ?? reason
      const { endpoints } = this.access
      // The remaining time is split among the servers, so that a silent one cannot use it all.
      const attemptPlan = splitTimeIntoAttempts(
        timeLeftMs(clock, budget),
        endpoints.length,
        leastTryMs(timing().retryTimeoutMs),
      )
      let retryAfterMs = 0
      for (let i = 0; i < (attemptPlan?.endpoints ?? 0) && timeLeftMs(clock, budget) > 0; i += 1) {
        const limits = {
          ...shortenBudget(clock, budget, attemptPlan?.perTryMs ?? 0),
          connectMs: attemptPlan?.connectMs ?? 0,
        }
        const attempt = await this.#try(request, limits)
        if (attempt.kind === 'answer') {
          if (this.endpoint !== before) this.#deps.movedOn?.()
          return { ...attempt, mayHaveApplied: mayHaveApplied || attempt.mayHaveApplied }
        }
        mayHaveApplied ||= attempt.mayHaveApplied
        // The caller's cancellation must not replace the reason of a real failure.
        if (reason === null || !isCancelled(clock, budget)) ({ reason } = attempt)
        retryAfterMs = Math.max(retryAfterMs, attempt.retryAfterMs)
        if (budget.signal.aborted) break
        this.#endpointIndex += 1
      }
      const pauseMs = Math.max(retryAfterMs, pauses.next())
      if (retry === 'once' || timeLeftMs(clock, budget) <= pauseMs) break
      await clock.sleep(pauseMs, budget.signal)
    }
    if (!isCancelled(clock, budget)) this.#deps.onAllEndpointsFailed?.()
    return { kind: 'unreachable', reason: reason ?? 'no time left', mayHaveApplied }
  }

  /** Makes one attempt at a long poll, which may wait at the server for the whole budget. */
  async longPoll(request: Request, budget: Budget): Promise<Answer> {
    const limits = { ...budget, connectMs: this.#deps.timing().retryTimeoutMs }
    const attempt = await this.#try(request, limits)
    if (attempt.kind === 'unreachable' && !budget.signal.aborted) this.#endpointIndex += 1
    return attempt
  }

  /** Makes one attempt to open a stream, which lasts until the signal aborts. */
  async stream(request: Request, signal: AbortSignal): Promise<StreamAttempt> {
    const { clock, timing, refresh } = this.#deps
    const { retryTimeoutMs } = timing()
    const budget = { deadline: later(clock.now(), retryTimeoutMs), signal }
    const refreshFailure = await refresh?.(budget)
    if (refreshFailure) return { kind: 'failed', reason: refreshFailure }
    const endpoint = this.endpoint
    const stream = await this.access.http.stream(this.#asHttpRequest(request), { ...budget, connectMs: retryTimeoutMs })
    if (stream.kind === 'stream' && stream.status === 200) return stream
    this.#endpointIndex += 1
    if (stream.kind === 'failed') return { kind: 'failed', reason: `${endpoint}: ${stream.reason}` }
    stream.close()
    // The result is not needed. The call lets an adapter react to the status, as it does for any other answer.
    this.#deps.meaning?.({ status: stream.status, headers: stream.headers, body: '' })
    return {
      kind: 'failed',
      reason: `${endpoint}: the watch was answered with status ${stream.status}`,
      status: stream.status,
    }
  }

  async #try(request: Request, limits: Budget & { readonly connectMs: number }): Promise<Attempt> {
    const { clock, meaning = usualMeaning } = this.#deps
    const endpoint = this.endpoint
    const sent = this.#asHttpRequest(request)
    // A keep-alive connection that breaks may still have delivered the request.
    let mayHaveApplied = false
    for (;;) {
      const sentAt = clock.now()
      const response = await this.access.http.request(sent, { ...limits, maxBodyBytes: LONGEST_ANSWER })
      if (response.kind === 'failed') {
        mayHaveApplied ||= response.sent
        if (response.stale && timeLeftMs(clock, limits) > 0) continue
        const more = { mayHaveApplied, retryAfterMs: 0 }
        return isCancelled(clock, limits)
          ? { kind: 'unreachable', reason: `${endpoint}: ${response.reason}`, ...more }
          : this.#logFailure(endpoint, response.reason, more)
      }
      const { status, headers, body } = response
      const outcome = meaning(response)
      if (outcome === 'settled') return { kind: 'answer', status, headers, body, sentAt, mayHaveApplied }
      const retryAfter = headers['retry-after'] ?? ''
      return this.#logFailure(endpoint, `status ${status} ${body.slice(0, 200)}`.trim(), {
        mayHaveApplied: mayHaveApplied || outcome === 'unclear',
        retryAfterMs: /^\d{1,6}$/.test(retryAfter) ? Number(retryAfter) * 1000 : 0,
      })
    }
  }

  #asHttpRequest({ method, path, query, headers, body }: Request): HttpRequest {
    const all = new URLSearchParams({ ...this.access.query, ...query })
    return {
      method,
      url: `${this.endpoint}${path}${all.size > 0 ? `?${all.toString()}` : ''}`,
      headers: { ...this.access.headers, ...headers },
      ...(body === undefined ? {} : { body }),
    }
  }

  /** A server that keeps failing is logged as a warning only now and then, and not for each attempt. */
  #logFailure(
    endpoint: string,
    cause: string,
    more: Pick<FailedAttempt, 'mayHaveApplied' | 'retryAfterMs'>,
  ): FailedAttempt {
    const { clock, log } = this.#deps
    const reason = `${endpoint}: ${cause}`
    const text = `Request to server ${endpoint} failed: ${cause}`
    const isRepeat =
      this.#lastWarning?.text === text && elapsedMs(this.#lastWarning.at, clock.now()) < REPEAT_WARNING_MS
    if (isRepeat) log.debug(text)
    else {
      this.#lastWarning = { text, at: clock.now() }
      log.warning(text)
    }
    return { kind: 'unreachable', reason, ...more }
  }
}
