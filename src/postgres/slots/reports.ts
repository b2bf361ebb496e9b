import { problemText } from '../../cluster/reports/member-problem.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Context } from '../context.ts'
import { isOwnFailoverSlot, ownSlotFate } from './failover-slots.ts'
import { gapProblem } from './gaps.ts'
import type { PlanInput, SlotStep } from './plan.ts'

/** How long a slot copy may be unready before that is reported. A new copy of a failover slot takes up to a minute on a healthy cluster. */
const UNREADY_TOLERATED_MS = 300_000

type Parts = Pick<Context, 'clock' | 'log' | 'problems'>

/** Puts what is wrong with this server's slots into the log and into the member's problems. */
export class SlotReports {
  readonly #parts: Parts
  readonly #logged = new Set<string>()
  #unreadySince: Instant | null = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Reports a problem if this standby's logical slots stay unready for a failover. `shortfall` says what it lacks, or is `null`. */
  reportUnready(shortfall: string | null): void {
    const { clock, problems } = this.#parts
    const now = clock.now()
    this.#unreadySince = shortfall === null ? null : (this.#unreadySince ?? now)
    const isLasting = this.#unreadySince !== null && elapsedMs(this.#unreadySince, now) >= UNREADY_TOLERATED_MS
    problems.report('slot_not_ready', isLasting && shortfall !== null ? { shortfall } : null)
  }

  /**
   * Reports the gaps (changes that a consumer cannot get any more), and the slots that the plan has left in place although they are not wanted:
   * `leave-active` has a client, `leave-last` may be the last copy of a configured slot, and `leave-unmanaged` is not configured at all.
   * @param errors faults in the configuration of the slots
   * @param failures why wanted slots could not be created in this cycle
   */
  report(input: PlanInput, steps: readonly SlotStep[], errors: readonly string[], failures: readonly string[]): void {
    const { log, problems } = this.#parts
    const { observation, records } = input
    const slotsWithStep = (kind: 'leave-active' | 'leave-last' | 'leave-unmanaged'): readonly string[] =>
      steps.flatMap((step) => (step.kind === kind ? [step.name] : []))
    // These are the failover slots that this standby has and the primary lacks. They are kept, because no other copy may be left.
    const onlyCopies = observation.slots.filter(
      (slot) => observation.inRecovery && isOwnFailoverSlot(slot) && ownSlotFate(slot, input) === 'only-copy',
    )
    const faults = [
      ...failures.map((error) => ({ kind: 'failed', error }) as const),
      ...slotsWithStep('leave-last').map((slot) => ({ kind: 'unwanted', slot }) as const),
      ...onlyCopies.map(({ name }) => ({ kind: 'only_copy', slot: name }) as const),
    ]
    const unusable = faults.map((fault) => problemText('slot_unusable', { faults: [fault] }))
    const active = slotsWithStep('leave-active').map(
      (name) => `Slot '${name}' should be dropped, but stays while a client is connected to it`,
    )
    this.#logNewErrors([...errors, ...active, ...unusable])
    problems.report('slot_unusable', faults.length === 0 ? null : { faults })
    const slots = slotsWithStep('leave-unmanaged').toSorted()
    problems.report('slot_unmanaged', slots.length === 0 ? null : { slots }, (text) => log.warning(text))
    // Only the leader reports gaps, which in a standby cluster is in recovery too.
    const gap = observation.inRecovery && input.situation.role !== 'standby_leader' ? null : gapProblem(records)
    problems.report('slot_gap', gap, (text) => log.error(text))
  }

  /** Logs errors about slots. An error lasts for many cycles, and is logged only when it appears. */
  #logNewErrors(errors: readonly string[]): void {
    for (const text of errors) if (!this.#logged.has(text)) this.#parts.log.error(text)
    this.#logged.clear()
    for (const text of errors) this.#logged.add(text)
  }
}
