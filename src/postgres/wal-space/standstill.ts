import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { WalUsers } from './wal-users.ts'

/** Since a slot last moved forward: the time that has passed, and the WAL that was written. */
export interface Standstill {
  readonly ms: number
  readonly bytes: number
}

/** A slot's position, with the time and the end of the WAL when it last moved forward. */
interface Mark {
  readonly position: number
  readonly at: Instant
  readonly end: number
}

/** Measures for how long each slot has not advanced, which tells a member that is stalled from one that only lags. */
export class Standstills {
  #marks = new Map<string, Mark>()

  sample({ slots, end }: WalUsers, now: Instant): ReadonlyMap<string, Standstill> {
    const marks = slots.map(({ name, position, isActive }): [string, Mark] => {
      const before = this.#marks.get(name)
      // For an inactive slot, all WAL beyond its position counts as written during the standstill.
      if (!before) return [name, { position, at: now, end: isActive ? end : position }]
      // A standby that asks for removed WAL pulls its slot backwards: that is no progress.
      return [name, position > before.position ? { position, at: now, end } : { ...before, position }]
    })
    this.#marks = new Map(marks)
    return new Map(marks.map(([name, mark]) => [name, { ms: elapsedMs(mark.at, now), bytes: end - mark.end }]))
  }

  /** Notes that the agent has advanced the slot, which is no progress of its consumer. */
  recordAgentAdvance(name: string, position: number): void {
    const mark = this.#marks.get(name)
    if (mark) this.#marks.set(name, { ...mark, position })
  }

  clear(): void {
    this.#marks.clear()
  }
}
