import { isDeepStrictEqual } from 'node:util'
import { type Budget, budgetOf } from '../../ports/clock.ts'
import { type ClusterEvent, eventObject, statusEvents } from '../core/events.ts'
import type { ClusterStatus } from '../core/kinds/status.ts'
import { type Cluster, fullName, nameOf, referenceOf, referenceTo } from '../core/kubernetes.ts'
import { printMoment } from '../core/moments.ts'
import type { ReconcileScope } from './reconcile-scope.ts'

type Scope = Pick<ReconcileScope, 'api' | 'clock' | 'log' | 'budget'>

/** The write has its own deadline, because the failed step that it reports may have used up that of the reconcile. */
const WRITE_MS = 15_000

/** Tells the users of one cluster what goes on: in the status of its object, in events, and in the log. */
export class Report {
  readonly #scope: Scope
  readonly #cluster: Cluster
  #status: ClusterStatus

  constructor(scope: Scope, cluster: Cluster) {
    this.#scope = scope
    this.#cluster = cluster
    this.#status = cluster.status ?? {}
  }

  /** Returns the status as it was read, with the changes of every `writeStatus` since, including those whose write failed. */
  get status(): ClusterStatus {
    return this.#status
  }

  /**
   * Writes the status if it has changed. Fields that `make` does not name stay.
   * @param step what the operator is about to do; it causes one Event, however often it is tried
   * @returns `false` if this call's write failed. A status whose write failed is remembered all the same, so a repeated call with that status writes
   * nothing and returns `true`
   */
  async writeStatus(
    make: (previous: ClusterStatus, nowIso: string) => ClusterStatus,
    step: ClusterEvent | null = null,
  ): Promise<boolean> {
    const { api, clock, log } = this.#scope
    const budget = budgetOf(clock, WRITE_MS, this.#scope.budget.signal)
    const reference = referenceTo('postgresql', referenceOf(this.#cluster), nameOf(this.#cluster))
    const previous = this.#status
    const status = make(previous, printMoment(clock.wallMs()))
    if (
      Object.entries(status).every(([key, value]) =>
        isDeepStrictEqual(previous[key as keyof ClusterStatus] ?? null, value),
      )
    )
      return true
    const outcome = await api.merge(reference, { status }, budget, 'status')
    if ('reason' in outcome) log.warning(`${fullName(reference)}: the status cannot be written: ${outcome.reason}`)
    this.#status = { ...previous, ...status }
    for (const event of statusEvents(previous, this.#status, step)) await this.createEvent(event, budget)
    return !('reason' in outcome)
  }

  async createEvent(event: ClusterEvent, budget: Budget): Promise<void> {
    const { api, clock, log } = this.#scope
    log[event.type === 'Warning' ? 'warning' : 'info'](`${fullName(referenceOf(this.#cluster))}: ${event.message}`)
    await api.create(eventObject(this.#cluster, event, clock.wallMs()), budget)
  }
}
