import type { Log } from '../../ports/log.ts'
import type { SlotFact } from '../../ports/postgres-sql.ts'

/** How far back the primary keeps catalogue rows for a slot. */
export interface Horizon {
  readonly type: 'physical' | 'logical'
  readonly catalogXmin: string | null
}

/** What the primary says about slots that matter for this node's copies, by name; those that it does not have are missing. */
export type PrimaryHorizons = ReadonlyMap<string, Horizon>

/**
 * Copies of logical slots that must not be used yet: they may point to catalogue rows that the primary has already
 * vacuumed away.
 */
export class CopyReadiness {
  readonly #log: Log
  /** By name: the primary's logical catalog_xmin when first seen. */
  readonly #queue = new Map<string, string | null>()
  #complained = ''

  constructor(log: Log) {
    this.#log = log
  }

  get unsafe(): readonly string[] {
    return [...this.#queue.keys()]
  }

  add(names: Iterable<string>): void {
    for (const name of names) this.#queue.set(name, null)
  }

  keepOnly(isWanted: (name: string) => boolean): void {
    for (const name of this.#queue.keys()) if (!isWanted(name)) this.#queue.delete(name)
  }

  clear(): void {
    this.#queue.clear()
  }

  /**
   * @param physicalName the slot through which our catalogue rows are held on the primary
   * @param lacksFeedback this standby should tell its upstream which rows it needs, and does not
   */
  judge(physicalName: string, horizons: PrimaryHorizons, local: readonly SlotFact[], lacksFeedback: boolean): void {
    const held = horizons.get(physicalName)
    if (!held) return this.#complain(`The primary has no slot ${physicalName}, which the logical slots here depend on`)
    if (held.catalogXmin === null) {
      if (lacksFeedback)
        this.#complain(
          'hot_standby_feedback is off, so the logical slots here may be unusable after a failover. Look for an ALTER SYSTEM that overrides it',
        )
      return
    }
    this.#complained = ''
    for (const [name, known] of this.#queue) {
      const own = horizons.get(name)
      const horizon = known ?? (own?.type === 'logical' ? own.catalogXmin : null)
      this.#queue.set(name, horizon)
      const slot = local.find((one) => one.name === name)
      if (slot && !isSafe(horizon, held.catalogXmin, slot.catalogXmin)) continue
      this.#queue.delete(name)
      if (slot) this.#log.info(`Logical slot ${name} is ready on this standby, and would survive a failover to it`)
    }
  }

  /** Once for each cause: the question is asked every cycle. */
  #complain(text: string): void {
    if (text !== this.#complained) this.#log.error(text)
    this.#complained = text
  }
}

/** `held` is that of the oldest slot here: it says nothing of how far this one is. */
function isSafe(onPrimary: string | null, held: string, local: string | null): boolean {
  return onPrimary !== null && local !== null && isNoLater(onPrimary, local) && isNoLater(held, local)
}

/** Transaction ids wrap around. */
function isNoLater(one: string, other: string): boolean {
  return ((Number(one) - Number(other)) | 0) <= 0
}
