import type { ClusterView } from '../cluster/keys/view.ts'
import { leaderMember } from '../cluster/keys/view.ts'
import { printWorkerEvent, type WorkerEventType } from '../cluster/keys/worker-event.ts'
import type { ClusterSettings } from '../cluster/settings/settings.ts'
import { printJson } from '../cluster/text/json.ts'
import type { Coordinator } from '../ports/citus.ts'
import { type Budget, type Clock, withBudget } from '../ports/clock.ts'
import type { StoreOutcome } from '../ports/dcs.ts'
import type { Insight } from '../ports/insight.ts'
import type { Log } from '../ports/log.ts'

export interface WorkerParts {
  readonly clock: Clock
  readonly log: Log
  readonly name: string
  readonly group: number
  readonly settings: () => Pick<ClusterSettings, 'ttlMs' | 'retryTimeoutMs'>
  /** Reads the coordinator's group from the DCS. */
  readonly coordinator: (budget: Budget) => Promise<StoreOutcome<ClusterView>>
  readonly ask: Insight['ask']
}

/** The timeout for a notification that the worker does not wait for. It is short, because such a notification must not arrive late. */
const NOTIFY_LIMIT_MS = 2000

/**
 * Notifies the coordinator's leader of what happens to this worker group's primary. A demotion or promotion goes ahead even if its notification is
 * lost, because the coordinator later finds the change in the DCS.
 */
export class CoordinatorNotifier implements Coordinator {
  /** This member belongs to a worker group, so it has a coordinator. */
  readonly isWorker = true
  readonly #parts: WorkerParts
  /** The event that was sent or queued last. It is `null` if that has failed. */
  #lastEvent: WorkerEventType | null = null
  /** The last failure that was logged, or `null` if the last event arrived. */
  #failure: string | null = null
  /** Events are chained, so that they arrive in their order. */
  #queue: Promise<void> = Promise.resolve()

  constructor(parts: WorkerParts) {
    this.#parts = parts
  }

  /** Asks the coordinator to hold back the queries to this group, because this primary is about to stop. */
  hold(limitMs: number, signal: AbortSignal): Promise<void> {
    return this.#notify('before_demote', limitMs, signal)
  }

  announcePromotion(): void {
    void this.#notify('before_promote', NOTIFY_LIMIT_MS, new AbortController().signal)
  }

  /** Tells the coordinator that this primary takes queries. The cycle calls this repeatedly, and it sends nothing once the event has arrived. */
  announcePrimary(): void {
    if (this.#lastEvent !== 'after_promote')
      void this.#notify('after_promote', NOTIFY_LIMIT_MS, new AbortController().signal)
  }

  #notify(type: WorkerEventType, limitMs: number, signal: AbortSignal): Promise<void> {
    this.#lastEvent = type
    const turn = this.#queue.then(async () => {
      const { clock, log } = this.#parts
      const failure = await withBudget(clock, limitMs, signal, (budget) => this.#send(type, budget))
      if (failure !== null && failure !== this.#failure) log.warning(failure)
      this.#failure = failure
      // Queries on the coordinator may be waiting for this notification, so after a failure the next cycle sends it again.
      if (failure !== null && this.#lastEvent === type) this.#lastEvent = null
    })
    this.#queue = turn.catch((error: unknown) => this.#parts.log.error('The coordinator could not be notified', error))
    return this.#queue
  }

  /** @returns why the event did not arrive, or `null` */
  async #send(type: WorkerEventType, budget: Budget): Promise<string | null> {
    const { ask, coordinator, group, log, name, settings } = this.#parts
    const read = await coordinator(budget)
    const apiUrl = read.kind === 'done' ? leaderMember(read.value)?.data.apiUrl : null
    if (!apiUrl) {
      const because = read.kind === 'done' ? 'it has no leader' : read.reason
      return `The coordinator is not notified of ${type}: ${because}`
    }
    const { ttlMs, retryTimeoutMs } = settings()
    // The coordinator holds queries for at most `timeoutMs`, and after `cooldownMs` terminates transactions that block its update of the node.
    const event = { type, group, leader: name, timeoutMs: ttlMs, cooldownMs: retryTimeoutMs }
    const request = { method: 'POST', endpoint: 'citus', body: printJson(printWorkerEvent(event)) } as const
    const answer = await ask(apiUrl, request, budget)
    if (answer.kind === 'answered' && answer.status === 200) {
      log.info(`Notified the coordinator at ${apiUrl}: ${type}`)
      return null
    }
    const because = answer.kind === 'answered' ? `it answered ${answer.status}` : answer.reason
    return `The coordinator at ${apiUrl} was not notified of ${type}: ${because}`
  }
}
