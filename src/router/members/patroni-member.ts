import type { Handover, HoldAnswer, RoutingState } from '../../cluster/reports/routing.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import type { HttpClient, HttpResponse } from '../../http/client.ts'
import type { Clock } from '../../ports/clock.ts'
import { Notifier } from '../../ports/news.ts'
import {
  isPrimaryWithoutLock,
  type PatroniCluster,
  type PatroniStatus,
  parsePatroniCluster,
  parsePatroniStatus,
  routingDocumentOf,
} from './patroni.ts'

interface Parts {
  readonly clock: Clock
  readonly http: HttpClient
  /** The answers of another cluster's members are ignored. With `null`, any cluster is accepted. */
  readonly scope: string | null
  /** While clients wait, the member is polled more often. */
  readonly areClientsWaiting: () => boolean
}

/** A stop of the primary that its `before_stop` script has announced. */
interface Announced {
  readonly handover: Handover
  /** The postmaster's start time at the announcement. Another start time shows that the server has restarted since. */
  readonly startedAt: string | null
  readonly at: Instant
  /** Resolves the call of `announce`, for which the script waits. */
  readonly answer: (answer: HoldAnswer | null) => void
}

/** The router has to poll, because Patroni does not report changes. */
const POLL_MS = 1000
/** This interval applies while clients wait, or soon will. */
const QUICK_POLL_MS = 50
/** `/cluster` is read only this often, because Patroni answers it from the DCS. */
const CLUSTER_REFRESH_MS = 30_000
const ANSWER_MS = 3000
const CONNECT_MS = 1000
const BODY_MAX = 1024 * 1024
/**
 * A Patroni member that has announced its stop begins it within milliseconds of the router's answer. If it has not begun this long after the time
 * limit in its announcement, the stop counts as called off.
 */
const CALLED_OFF_MS = 3000

/**
 * Polls a member that runs Patroni, which knows nothing of routers, and converts its answers to the `RoutingState` that a Matriarch member would
 * send. A stop that its `before_stop` script announces is added as that state's `handover`, which makes the router hold the clients.
 */
export class PatroniMember {
  readonly #parts: Parts
  readonly #url: string
  readonly #onRoutingState: (routingState: RoutingState) => void
  #status: PatroniStatus | null = null
  #cluster: PatroniCluster | null = null
  #clusterAt: Instant = LONG_AGO
  #announced: Announced | null = null
  #announcements = 0
  /** Lets `wake` end the pause between two polls. */
  readonly #news: Notifier

  constructor(url: string, parts: Parts, onRoutingState: (routingState: RoutingState) => void) {
    this.#url = url
    this.#parts = parts
    this.#onRoutingState = onRoutingState
    this.#news = new Notifier(parts.clock)
  }

  /** Recognizes Patroni by its answer to a path that it does not know. */
  isPatroniAnswer({ status, body }: Pick<HttpResponse, 'status' | 'body'>): boolean {
    return status === 503 && this.#parseStatus(body) !== null
  }

  /** Polls until the member stops answering, or runs Matriarch. */
  async listen(signal: AbortSignal): Promise<void> {
    const { clock } = this.#parts
    while (!signal.aborted) {
      const body = await this.#get('/patroni', signal)
      const status = body === null ? null : this.#parseStatus(body)
      if (!status) break
      this.#status = status
      // A primary that is not the cached leader may just have been promoted, so `/cluster` is read again at once.
      if (
        !this.#cluster ||
        isPrimaryWithoutLock(status, this.#cluster.leader) ||
        elapsedMs(this.#clusterAt, clock.now()) > CLUSTER_REFRESH_MS
      )
        await this.#readCluster(signal)
      this.#endAnnouncement(status)
      const routingState = this.#cluster && routingDocumentOf(status, this.#cluster, this.#announced?.handover ?? null)
      if (routingState) this.#onRoutingState(routingState)
      const isQuick = this.#announced !== null || this.#parts.areClientsWaiting()
      await this.#news.next(isQuick ? QUICK_POLL_MS : POLL_MS, signal)
    }
    this.#status = null
    this.#announced = null
  }

  /** Polls at once. */
  wake(): void {
    this.#news.notifyAll()
  }

  /**
   * Announces that this member's server is about to stop.
   * @returns the outcome of the hold, or `null` if the server is not the primary or no answer came in time
   */
  async announce(limitMs: number): Promise<HoldAnswer | null> {
    const status = this.#status
    if (status?.server !== 'writable') return null
    const { clock } = this.#parts
    this.#announcements += 1
    const id = `${status.member}-announced-${this.#announcements}`
    const limit = clock.deadline(later(clock.now(), limitMs))
    try {
      return await new Promise<HoldAnswer | null>((answer) => {
        const handover: Handover = { id, because: 'shutdown', limitMs }
        this.#announced = { handover, startedAt: status.startedAt, at: clock.now(), answer }
        limit.signal.addEventListener('abort', () => answer(null), { once: true })
        this.wake()
      })
    } finally {
      limit.done()
    }
  }

  /**
   * Passes the router's answer that it holds its clients to the `before_stop` script that waits for it.
   * @returns whether `answer` belongs to the stop that this member has announced
   */
  acceptHoldAnswer(answer: HoldAnswer): boolean {
    if (this.#announced?.handover.id !== answer.handover) return false
    this.#announced.answer(answer)
    return true
  }

  /** Ends the announcement once the stop has begun, is already over, or has been called off. */
  #endAnnouncement({ server, startedAt }: PatroniStatus): void {
    if (!this.#announced) return
    const { at, handover, startedAt: before, answer } = this.#announced
    const isLate = elapsedMs(at, this.#parts.clock.now()) > handover.limitMs + CALLED_OFF_MS
    if (server === 'writable' && startedAt === before && !isLate) return
    this.#announced = null
    answer(null)
  }

  async #readCluster(signal: AbortSignal): Promise<void> {
    const body = await this.#get('/cluster', signal)
    const found = body === null ? null : parsePatroniCluster(body)
    if (!found) return
    this.#cluster = found
    this.#clusterAt = this.#parts.clock.now()
  }

  #parseStatus(body: string): PatroniStatus | null {
    const status = parsePatroniStatus(body)
    const { scope } = this.#parts
    return status && (scope === null || status.scope === scope) ? status : null
  }

  async #get(path: string, signal: AbortSignal): Promise<string | null> {
    const { http, clock } = this.#parts
    const answer = await http.request(
      { method: 'GET', url: new URL(path, this.#url) },
      { deadline: later(clock.now(), ANSWER_MS), connectMs: CONNECT_MS, signal, maxBodyBytes: BODY_MAX },
    )
    return answer.kind === 'response' ? answer.body : null
  }
}
