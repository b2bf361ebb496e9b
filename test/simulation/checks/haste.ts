import { KEYS } from '../../../src/cluster/keys/view.ts'
import type { JournalEvent } from '../../../src/cluster/reports/journal-event.ts'
import type { Scheduler } from '../engine/scheduler.ts'
import type { StoreTree } from '../store/tree.ts'
import type { World } from '../world/world.ts'

const WINDOW_MS = 10_000
/**
 * How often an action may always begin within 10 s. A failed action is retried after 1, 2, 4 and 8 s, and the rest allows for several faults at once.
 */
const USUAL = 8
/**
 * An action may also begin once in each cycle, including the cycles that changes of DCS keys cause. This many more attempts are allowed for other
 * events that wake the loop.
 */
const BEYOND_CYCLES = 4

/** Checks that one agent does not begin an action over and over without a pause, whatever the action's result is. */
export class Haste {
  readonly #world: World
  readonly #host: string
  readonly #begun = new Map<string, readonly number[]>()

  constructor(world: World, host: string) {
    this.#world = world
    this.#host = host
  }

  get #loopWaitMs(): number {
    return Number(this.#world.options.dynamicConfig['loop_wait']) * 1000
  }

  step({ kind, what, detail }: JournalEvent): void {
    if (kind !== 'did' || what !== 'begin action') return
    const { action } = detail
    const { now } = this.#world.scheduler
    const times = [...recent(this.#begun.get(action) ?? [], now), now]
    this.#begun.set(action, times)
    const looks = WINDOW_MS / this.#loopWaitMs + this.#world.wakingChanges.recently + BEYOND_CYCLES
    if (times.length > Math.max(USUAL, looks))
      this.#world.violations.report('no haste', `${this.#host} began "${action}" ${times.length} times in 10 s`)
  }
}

/** A change of one of these wakes every member (src/ha/loop.ts). */
const WAKING: readonly string[] = [KEYS.leader, KEYS.config, KEYS.failover, KEYS.sync, KEYS.initialize]

/** Records when a key changed that wakes every member. */
export class WakingChanges {
  readonly #scheduler: Scheduler
  #times: readonly number[] = []

  constructor(tree: StoreTree, scheduler: Scheduler) {
    this.#scheduler = scheduler
    tree.onChange((key, kind) => {
      if (WAKING.includes(key) && kind !== 'renewed')
        this.#times = [...recent(this.#times, scheduler.now), scheduler.now]
    })
  }

  get recently(): number {
    return recent(this.#times, this.#scheduler.now).length
  }
}

function recent(times: readonly number[], now: number): readonly number[] {
  return times.filter((at) => at > now - WINDOW_MS)
}
