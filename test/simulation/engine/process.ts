import type { Scheduler, Timer } from './scheduler.ts'

/**
 * A process of the operating system, which runs, is frozen (SIGSTOP, a swapped-out host), or is dead. Every event reaches it through
 * `deliver`: the event waits while the process is frozen, and is lost after its death. So a frozen agent sees its timeouts and answers only
 * when it thaws, and a killed one never does.
 */
export class Process {
  readonly #scheduler: Scheduler
  readonly #wakesCode: boolean
  #dead = false
  /** How many causes keep it frozen, such as its own SIGSTOP and a frozen host. */
  #freezes = 0
  readonly #backlog: { readonly run: () => void; readonly timer: boolean }[] = []
  /** Every event reaches the process this much later, as if it got little CPU time. */
  slowMs = 0

  /** @param options.wakesCode whether promises of the code under test wait for this process */
  constructor(scheduler: Scheduler, options: { readonly wakesCode: boolean }) {
    this.#scheduler = scheduler
    this.#wakesCode = options.wakesCode
  }

  get isAlive(): boolean {
    return !this.#dead
  }

  get isRunning(): boolean {
    return !this.#dead && this.#freezes === 0
  }

  get isFrozen(): boolean {
    return !this.#dead && this.#freezes > 0
  }

  deliver(run: () => void): void {
    if (this.#dead) return
    if (this.slowMs > 0) this.#scheduler.after(this.slowMs, () => this.#enter(run, false))
    else this.#enter(run, false)
  }

  after(ms: number, run: () => void): Timer {
    return this.#scheduler.after(ms + this.slowMs, () => this.#enter(run, true))
  }

  freeze(): void {
    this.#freezes++
  }

  /** Delivers the events that have waited, either in the order of their arrival or with the timers first, as an event loop may. */
  thaw(options: { readonly timersFirst: boolean }): void {
    this.#freezes--
    if (this.#dead || this.#freezes > 0) return
    const waiting = this.#backlog.splice(0)
    const ordered = options.timersFirst
      ? [...waiting.filter((one) => one.timer), ...waiting.filter((one) => !one.timer)]
      : waiting
    for (const { run, timer } of ordered) this.#scheduler.after(0, () => this.#enter(run, timer))
  }

  kill(): void {
    this.#dead = true
    this.#backlog.length = 0
  }

  #enter(run: () => void, timer: boolean): void {
    if (this.#dead) return
    if (this.#freezes > 0) {
      this.#backlog.push({ run, timer })
      return
    }
    if (this.#wakesCode) this.#scheduler.touch()
    run()
  }
}
