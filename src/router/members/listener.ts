import {
  type Arrival,
  type HoldAnswer,
  parseRoutingState,
  printHoldAnswer,
  type RoutingState,
} from '../../cluster/reports/routing.ts'
import { type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { later } from '../../cluster/time.ts'
import type { HttpClient, HttpFailure, HttpResponse } from '../../http/client.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { MemberSeen } from '../core/route.ts'
import { failureText } from './failure.ts'
import { PatroniMember } from './patroni-member.ts'
import { refusesConnections } from './probe.ts'

export interface ListenerParts {
  readonly clock: Clock
  readonly log: Log
  readonly http: HttpClient
  /** The name that members know this router by. */
  readonly router: string
  /** The Authorization headers to try. There are several while the password is changed one member at a time. */
  readonly authorizations: readonly string[]
  readonly scope: string | null
  /** Is called after each answer or failure, so that the router decides again. */
  readonly onNews: () => void
  readonly isPoolerFailing: () => boolean
  readonly areClientsWaiting: () => boolean
  /** The router is being removed on purpose. */
  readonly isLeaving?: () => boolean
  /** Clients are sent to replicas too. */
  readonly hasReaders?: boolean
}

/** A member answers the long poll after at most this many seconds, and is then asked again. */
const WAIT_S = 25
/** A replica that serves clients gets a short poll, because only a missing answer reveals a frozen host. */
const READER_WAIT_S = 2
/** An answer may take this much longer than the poll's wait. */
const GRACE_MS = 3000
const CONNECT_MS = 1000
const RETRY_MS = 50
const RETRY_MAX_MS = 1000
const ANSWER_LIMIT_MS = 1000
const BODY_MAX = 256 * 1024

/**
 * The router's connection to one member. It long-polls that member's `GET /routing` for the state of its server, until the signal
 * aborts, and keeps the result in `seen`. It also posts the router's replies to that member. A member that runs Patroni has no such route, and is
 * polled by `PatroniMember` instead.
 */
export class MemberListener {
  readonly #parts: ListenerParts
  readonly #url: string
  readonly #patroni: PatroniMember
  #seen: MemberSeen = { state: null, isAnswering: false, hasBeenAsked: false, isServerUnreachable: false }
  #lastError = ''
  /** Each refusal of the password moves on to the next authorization. */
  #passwordRefusals = 0

  /** @param url any URL of the member's REST server */
  constructor(url: string, parts: ListenerParts) {
    this.#url = new URL('/routing', url).href
    this.#parts = parts
    this.#patroni = new PatroniMember(url, parts, (state) => this.#acceptState(state))
  }

  get seen(): MemberSeen {
    return this.#seen
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#parts
    let pauseMs = RETRY_MS
    while (!signal.aborted) {
      const answer = await this.#poll(signal)
      if (signal.aborted) return
      const state = this.#parseAnswer(answer)
      if (state) {
        pauseMs = RETRY_MS
        this.#logChange('')
        this.#acceptState(state)
        continue
      }
      if (answer.kind === 'response' && this.#patroni.isPatroniAnswer(answer)) {
        this.#logChange('')
        await this.#patroni.listen(signal)
        continue
      }
      // The member or its proxy closed a keep-alive connection, which says nothing about the member's health.
      if (answer.kind === 'failed' && answer.stale) continue
      if (answer.kind === 'response' && answer.status === 401) this.#passwordRefusals += 1
      this.#logChange(answer.kind === 'failed' ? failureText(this.#url, answer) : refusalText(answer))
      await this.#afterFailure(answer, signal)
      await clock.sleep(pauseMs, signal)
      pauseMs = Math.min(pauseMs * 1.5, RETRY_MAX_MS)
    }
  }

  /**
   * Wrong credentials must not leave clients on a former primary, so the router then reads the member's state from `/routing-status`, which needs
   * none.
   */
  async #afterFailure(answer: HttpResponse | HttpFailure, signal: AbortSignal): Promise<void> {
    const isRefused = answer.kind === 'response' && (answer.status === 401 || answer.status === 403)
    const state = isRefused ? await this.#askWithoutCredentials(signal) : null
    if (signal.aborted) return
    if (state) return this.#acceptState(state)
    this.#set({ ...this.#seen, isAnswering: false, hasBeenAsked: true })
    await this.#probePostgres(signal)
  }

  async #askWithoutCredentials(signal: AbortSignal): Promise<RoutingState | null> {
    const { clock, http } = this.#parts
    const answer = await http.request(
      { method: 'GET', url: new URL('/routing-status', this.#url) },
      { deadline: later(clock.now(), GRACE_MS), connectMs: CONNECT_MS, signal, maxBodyBytes: BODY_MAX },
    )
    return this.#parseAnswer(answer)
  }

  /** Tells the member in a separate request that this router is leaving or that its pooler's state has changed, because the open long poll may take long. */
  async reportNow(signal: AbortSignal): Promise<void> {
    await this.#poll(signal, false)
  }

  /** Polls a Patroni member at once, because Patroni does not report changes by itself. */
  pollPatroniNow(): void {
    this.#patroni.wake()
  }

  /**
   * Adds the coming stop of this Patroni member to its state, as a Matriarch primary would by itself, so that the router holds its clients.
   * @returns the router's answer to that hold, or `null` if the member is not a Patroni primary or no answer came in time
   */
  holdForPatroniStop(limitMs: number): Promise<HoldAnswer | null> {
    return this.#patroni.announce(limitMs)
  }

  /** Tells a primary that has announced its stop whether the clients now wait. */
  async reportHold(answer: HoldAnswer): Promise<void> {
    // For a Patroni member nothing is posted: the answer ends the wait in `holdForPatroniStop`.
    if (this.#patroni.acceptHoldAnswer(answer)) return
    await this.#post(printHoldAnswer(answer), 'clients wait')
  }

  /** Tells the primary that this router now sends clients to its cluster, which the cutover of a logical upgrade waits to hear. */
  reportArrival(arrival: Arrival): Promise<void> {
    return this.#post({ ...arrival }, 'clients have arrived')
  }

  async #post(body: JsonObject, news: string): Promise<void> {
    const { http, clock, log } = this.#parts
    const sent = await http.request(
      { method: 'POST', url: this.#url, headers: this.#headers(), body: JSON.stringify(body) },
      { deadline: later(clock.now(), ANSWER_LIMIT_MS), signal: new AbortController().signal },
    )
    if (sent.kind === 'failed') log.warning(`${this.#url} did not hear that ${news}: ${sent.reason}`)
  }

  /**
   * Sends one `GET /routing`. With `since`, the member answers only when its state differs from that sequence number, or after `wait` seconds. It is
   * left out, so that the answer comes at once, unless `waits` is set and the member has answered the last poll.
   */
  #poll(signal: AbortSignal, waits = true): Promise<HttpResponse | HttpFailure> {
    const { clock, http, router, scope } = this.#parts
    const { state, isAnswering } = this.#seen
    const since = waits && state && isAnswering ? `&since=${encodeURIComponent(state.seq)}` : ''
    const cluster = scope === null ? '' : `&scope=${encodeURIComponent(scope)}`
    const failing = this.#parts.isPoolerFailing() ? '&pooler=failing' : ''
    const waitS = this.#parts.hasReaders && state?.reads ? READER_WAIT_S : WAIT_S
    const leaving = this.#parts.isLeaving?.() ? '&leaving=true' : ''
    const url = `${this.#url}?router=${encodeURIComponent(router)}&wait=${waitS}${failing}${since}${cluster}${leaving}`
    return http.request(
      { method: 'GET', url, headers: this.#headers() },
      { deadline: later(clock.now(), waitS * 1000 + GRACE_MS), connectMs: CONNECT_MS, signal, maxBodyBytes: BODY_MAX },
    )
  }

  #headers(): Readonly<Record<string, string>> {
    const { authorizations } = this.#parts
    const authorization = authorizations[this.#passwordRefusals % authorizations.length]
    return authorization === undefined ? {} : { authorization }
  }

  /** Returns the member's state, or `null` if the request has failed or the answer is not that of a member of this cluster. */
  #parseAnswer(answer: HttpResponse | HttpFailure): RoutingState | null {
    if (answer.kind !== 'response' || answer.status !== 200) return null
    const state = parseRoutingState(parseJson(answer.body))
    const { scope } = this.#parts
    return state && (scope === null || state.scope === scope) ? state : null
  }

  /** Probes PostgreSQL itself, because a lost agent may have left its server running, and then clients must not be disturbed. */
  async #probePostgres(signal: AbortSignal): Promise<void> {
    const { state } = this.#seen
    // Only a server that was last reported as a writable primary is probed.
    if (state?.server !== 'writable') return
    this.#set({ ...this.#seen, isServerUnreachable: await refusesConnections(state, this.#parts.clock, signal) })
  }

  #acceptState(state: RoutingState): void {
    this.#set({ state, isAnswering: true, hasBeenAsked: true, isServerUnreachable: false })
  }

  #set(seen: MemberSeen): void {
    this.#seen = seen
    this.#parts.onNews()
  }

  /** Logs an error once, and later its end. An empty `error` means that the member answers. */
  #logChange(error: string): void {
    if (error === this.#lastError) return
    this.#lastError = error
    const { log } = this.#parts
    if (error === '') log.info(`${this.#url} answers`)
    else log.warning(`${this.#url}: ${error}`)
  }
}

function refusalText(answer: HttpResponse): string {
  switch (answer.status) {
    case 200:
      return 'the answer is not that of a member of this cluster'
    case 401:
    case 403:
      return `not let in (${answer.status} ${answer.body.trim().slice(0, 100)}): see "credentials" in the configuration`
    default:
      return `answered ${answer.status}`
  }
}
