import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { WalUsers } from './wal-users.ts'

/** Since a slot last moved forward: the time that has passed, and the WAL that was written. */
export interface Standstill {
  readonly ms: number
  readonly bytes: number
}

interface Mark {
  readonly position: number
  readonly at: Instant
  readonly end: number
}

/** For how long each slot has stood still. */
export class Standstills {
  #marks = new Map<string, Mark>()

  note({ slots, end }: WalUsers, now: Instant): ReadonlyMap<string, Standstill> {
    const marks = slots.map(({ name, position, isActive }): [string, Mark] => {
      const before = this.#marks.get(name)
      // An unused slot stopped where it stands.
      if (!before) return [name, { position, at: now, end: isActive ? end : position }]
      // A standby that asks for removed WAL pulls its slot backwards: that is no progress.
      return [name, position > before.position ? { position, at: now, end } : { ...before, position }]
    })
    this.#marks = new Map(marks)
    return new Map(marks.map(([name, mark]) => [name, { ms: elapsedMs(mark.at, now), bytes: end - mark.end }]))
  }

  /** The agent has moved the slot, not its user. */
  advanced(name: string, position: number): void {
    const mark = this.#marks.get(name)
    if (mark) this.#marks.set(name, { ...mark, position })
  }

  clear(): void {
    this.#marks.clear()
  }
}

const RATE_SPAN_MS = 300_000
const RATE_LEAST_MS = 2000

/** How fast the WAL that one holder retains has grown in the last minutes. */
export class Growth {
  #holder: string | null = null
  #samples: { readonly at: Instant; readonly bytes: number }[] = []

  /** @returns bytes per millisecond; `null`: it does not grow, or is not known long enough */
  note(holder: string | null, bytes: number, at: Instant): number | null {
    const recent = this.#samples.filter((one) => elapsedMs(one.at, at) <= RATE_SPAN_MS && one.bytes <= bytes)
    this.#samples = [...(holder === this.#holder ? recent : []), { at, bytes }]
    this.#holder = holder
    const [first = { at, bytes }] = this.#samples
    const ms = elapsedMs(first.at, at)
    return ms >= RATE_LEAST_MS && bytes > first.bytes ? (bytes - first.bytes) / ms : null
  }
}
