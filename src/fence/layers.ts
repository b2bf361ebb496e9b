import type { Instant } from '../cluster/time.ts'
import type { Fence } from '../ports/fence.ts'

type WatchdogLayer = Fence & { readonly isRequired: boolean }

/**
 * The watchdog and the lease guard, both armed. The watchdog normally fires first. The guard is the last resort for a device
 * that does not reset the host (`soft_noboot`, a hypervisor that ignores it).
 */
export class FenceLayers implements Fence {
  readonly #watchdog: WatchdogLayer
  readonly #guard: Fence
  #isActivated = false

  constructor(watchdog: WatchdogLayer, guard: Fence) {
    this.#watchdog = watchdog
    this.#guard = guard
  }

  /**
   * Whether the primary is protected by a fence. If a watchdog is required, the lease guard alone does not count, so that the next cycle activates
   * the watchdog or demotes the primary.
   */
  get isRunning(): boolean {
    return this.#watchdog.isRunning || (this.#guard.isRunning && !this.#watchdog.isRequired)
  }

  get firesAt(): Instant | null {
    const times = [this.#watchdog, this.#guard].flatMap(({ firesAt }) => firesAt ?? [])
    return times.sort((a, b) => a - b)[0] ?? null
  }

  get isHealthy(): boolean {
    return this.#watchdog.isHealthy && this.#guard.isHealthy
  }

  async activate(leaseEnd: Instant, termMs: number): Promise<boolean> {
    if (!(await this.#watchdog.activate(leaseEnd, termMs))) return false
    this.#isActivated = true
    return this.#guard.activate(leaseEnd, termMs)
  }

  /**
   * Feeds the watchdog and renews the guard's deadline. It also restarts a lease guard that has died. `activate` cannot be relied on for that: no
   * cycle calls it while a watchdog runs, during a long action or in failsafe mode.
   */
  async keepAlive(leaseEnd: Instant, termMs: number): Promise<void> {
    const isGuardMissing = this.#isActivated && !this.#guard.isRunning
    await Promise.all([
      this.#watchdog.keepAlive(leaseEnd, termMs),
      isGuardMissing ? this.#guard.activate(leaseEnd, termMs) : this.#guard.keepAlive(leaseEnd, termMs),
    ])
  }

  async endLostServer(): Promise<boolean> {
    return (await this.#guard.endLostServer?.()) ?? true
  }

  async disable(): Promise<void> {
    this.#isActivated = false
    // `endLostServer` kills a guarded server that the agent has lost track of. If that fails, only a reset of the host ends the server, so the
    // watchdog stays armed.
    if (!(await this.endLostServer())) return
    await this.#watchdog.disable()
    await this.#guard.disable()
  }
}

/** A fence that does nothing, so that only the agent itself stops a primary. */
export const noFence: Fence = {
  activate: async () => true,
  isRunning: false,
  isHealthy: true,
  keepAlive: async () => {},
  disable: async () => {},
}
