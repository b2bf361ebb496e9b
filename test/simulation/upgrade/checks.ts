import { otherSide, type Side } from '../../../src/upgrade/core/record.ts'
import type { Database } from './database.ts'

export const SIDES = ['old', 'new'] as const
export const LOOP_WAIT_MS = 10_000
/** How long both clusters may refuse clients after the cutover command dies: 10 s plus `loop_wait` (docs/upgrade.md), and 1 s for message delays. */
const AFTER_TOOL_MS = 10_000 + LOOP_WAIT_MS + 1000
const AFTER_FAULT_MS = AFTER_TOOL_MS + LOOP_WAIT_MS

/** The invariants that must hold after every event. */
export class Checks {
  readonly violations = new Set<string>()
  /** The longest time for which neither cluster accepted clients, counted from the start of the cutover or from the end of the last fault. */
  longestClosedMs = 0
  moves = 0
  readonly #sides: Readonly<Record<Side, Database>>
  #clients: Side = 'old'
  #closedSince: number | null = null
  #healedAt = Number.NEGATIVE_INFINITY
  #failoversBefore = 0

  constructor(sides: Readonly<Record<Side, Database>>) {
    this.#sides = sides
  }

  get failovers(): number {
    return this.#sides.old.failovers + this.#sides.new.failovers
  }

  /**
   * Records that an agent, a server or the DCS is faulty until `at`. A killed cutover command is not recorded, because the agents must recover
   * without it.
   */
  faultUntil(at: number): void {
    this.#healedAt = Math.max(this.#healedAt, at)
  }

  moveBegun(now: number): void {
    if (this.#closedSince === null) this.#failoversBefore = this.failovers
    if (this.#closedSince !== null) this.#closedSince = now
  }

  look(now: number): void {
    const [side, second] = SIDES.filter((one) => this.#sides[one].isUp && this.#sides[one].now.isOpen)
    if (second) this.violations.add('both sides are open')
    if (this.#closedSince !== null) {
      const closedMs = now - Math.max(this.#closedSince, this.#healedAt)
      this.longestClosedMs = Math.max(this.longestClosedMs, closedMs)
      const isAfterFault = this.#healedAt > this.#closedSince - LOOP_WAIT_MS
      if (closedMs > (isAfterFault ? AFTER_FAULT_MS : AFTER_TOOL_MS)) this.violations.add('no side is open in time')
    }
    this.#closedSince = side ? null : (this.#closedSince ?? now)
    if (side && side !== this.#clients) this.#arrive(side)
  }

  #arrive(side: Side): void {
    this.#clients = side
    this.moves += 1
    // Missing rows are excused after a failover during the cutover. Any failover loses the commits that an asynchronous standby lacks.
    if (this.failovers > this.#failoversBefore) return
    const here = new Set(this.#sides[side].rows)
    if (this.#sides[otherSide(side)].rows.some((row) => !here.has(row))) this.violations.add('rows are missing')
  }
}
