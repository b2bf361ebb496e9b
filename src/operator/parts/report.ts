import { isDeepStrictEqual } from 'node:util'
import type { JsonObject } from '../../cluster/text/json.ts'
import { type Budget, budgetOf } from '../../ports/clock.ts'
import { type Reference, referenceOf } from '../api.ts'
import { type ClusterEvent, eventObject, statusEvents } from '../core/events.ts'
import { mapAt, textAt } from '../core/fields.ts'
import type { ReconcileScope } from './reconcile-scope.ts'

type Scope = Pick<ReconcileScope, 'api' | 'clock' | 'log' | 'budget'>

/** The write has its own deadline, because the failed step that it reports may have used up that of the reconcile. */
const WRITE_MS = 15_000

/** Tells the users of one cluster what goes on: in the status of its object, in events, and in the log. */
export class Report {
  readonly #scope: Scope
  readonly #about: Reference & { readonly uid: string }
  #status: JsonObject

  constructor(scope: Scope, object: JsonObject) {
    this.#scope = scope
    this.#about = { ...referenceOf(object), uid: textAt(object, 'metadata', 'uid') }
    this.#status = mapAt(object, 'status')
  }

  /** Returns the status as it was read, with the changes of every `writeStatus` since, including those whose write failed. */
  get status(): JsonObject {
    return this.#status
  }

  /**
   * Writes the status if it has changed. Fields that `make` does not name stay.
   * @param step what the operator is about to do; it causes one Event, however often it is tried
   * @returns `false` if this call's write failed. A status whose write failed is remembered all the same, so a repeated call with that status writes
   * nothing and returns `true`
   */
  async writeStatus(
    make: (previous: JsonObject, nowIso: string) => JsonObject,
    step: ClusterEvent | null = null,
  ): Promise<boolean> {
    const { api, clock, log } = this.#scope
    const budget = budgetOf(clock, WRITE_MS, this.#scope.budget.signal)
    const { namespace, name } = this.#about
    const previous = this.#status
    const status = make(previous, this.#nowIso())
    if (Object.entries(status).every(([key, value]) => isDeepStrictEqual(previous[key] ?? null, value))) return true
    const outcome = await api.merge(this.#about, { status }, budget, 'status')
    if ('reason' in outcome) log.warning(`${namespace}/${name}: the status cannot be written: ${outcome.reason}`)
    this.#status = { ...previous, ...status }
    for (const event of statusEvents(previous, this.#status, step)) await this.createEvent(event, budget)
    return !('reason' in outcome)
  }

  /** Creates an Event and logs it. */
  async createEvent(event: ClusterEvent, budget: Budget): Promise<void> {
    const { api, log } = this.#scope
    const { namespace, name } = this.#about
    log[event.type === 'Warning' ? 'warning' : 'info'](`${namespace}/${name}: ${event.message}`)
    await api.create(eventObject({ ...this.#about }, event, this.#nowIso()), budget)
  }

  #nowIso(): string {
    return new Date(this.#scope.clock.wallMs()).toISOString().replace(/\.\d+Z$/, 'Z')
  }
}
