import { type ClusterView, lockOwner } from '../../cluster/keys/view.ts'
import { withBudget } from '../../ports/clock.ts'
import type { KeyTreeId } from '../dcs/reading.ts'
import { messageOf } from '../errors.ts'
import type { Session } from '../session.ts'

const READ_MS = 5000
const EVERY_MS = 500

/** Follows the DCS during a drill, for the leader lock and for addresses that change. */
export class StoreWatch {
  /** The last view that could be read. */
  view: ClusterView
  /** Why the last read failed, or `null` if it succeeded. */
  failure: string | null = null
  readonly #session: Session
  readonly #place: KeyTreeId
  readonly #reportEvent: (event: string) => void

  constructor(session: Session, place: KeyTreeId, view: ClusterView, reportEvent: (event: string) => void) {
    this.#session = session
    this.#place = place
    this.view = view
    this.#reportEvent = reportEvent
  }

  async follow(signal: AbortSignal, seen: (view: ClusterView) => void): Promise<void> {
    for (; !signal.aborted; await this.#session.clock.sleep(EVERY_MS, signal)) {
      const [before, wasUnreachable] = [this.view, this.failure !== null]
      await this.read(signal)
      if (signal.aborted) return
      const { view, failure } = this
      if (wasUnreachable !== (failure !== null))
        this.#reportEvent(wasUnreachable ? 'The DCS answers again.' : 'The DCS does not answer the drill.')
      if (lockOwner(view) !== lockOwner(before))
        this.#reportEvent(`${lockOwner(view) ?? 'No member'} holds the leader lock.`)
      const voters = view.sync.voters.join(', ')
      if (voters !== before.sync.voters.join(', ')) this.#reportEvent(`Synchronous standbys: ${voters || 'none'}.`)
      seen(view)
    }
  }

  /** @returns the present view, or `null` if the DCS does not answer */
  async read(signal: AbortSignal): Promise<ClusterView | null> {
    const { clock, stores } = this.#session
    const outcome = await withBudget(clock, READ_MS, signal, async (budget) =>
      (await stores.open(this.#place.cluster, this.#place.group, budget)).load(budget),
    ).catch((error: unknown) => ({ kind: 'unknown', reason: messageOf(error) }) as const)
    this.failure = outcome.kind === 'done' ? null : outcome.reason
    if (outcome.kind !== 'done') return null
    this.view = outcome.value
    return outcome.value
  }
}
