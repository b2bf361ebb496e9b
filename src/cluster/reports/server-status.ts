import type { InstanceState, Role } from '../instance.ts'
import type { Instant } from '../time.ts'

const STARTING: readonly InstanceState[] = ['starting', 'starting after custom bootstrap']

/**
 * States that follow from certain others only. A server that was stopped while it restarted is no failed restart, and one
 * that did not run has not crashed: there the state stays what it is.
 */
const ONLY_AFTER: Readonly<Partial<Record<InstanceState, readonly InstanceState[]>>> = {
  'start failed': STARTING,
  'restart failed': ['restarting', 'start failed'],
  crashed: ['running', ...STARTING],
}

/**
 * The one place that keeps role and state of the server beside this agent. An agent knows nothing of its server when it
 * begins: it has none, and that one is stopped (spec postgres.md 1.2).
 */
export abstract class ServerStatus {
  readonly #now: () => Instant
  #role: Role = 'uninitialized'
  #state: InstanceState = 'stopped'
  #stateSince: Instant
  readonly #onChange: (() => void) | undefined

  /** @param onChange called after each change of role or state */
  constructor(now: () => Instant, onChange?: () => void) {
    this.#onChange = onChange
    this.#now = now
    this.#stateSince = now()
  }

  get role(): Role {
    return this.#role
  }

  get state(): InstanceState {
    return this.#state
  }

  get stateSince(): Instant {
    return this.#stateSince
  }

  abstract isAlive(): boolean

  becomes(role: Role): void {
    if (role === this.#role) return
    this.#role = role
    this.#onChange?.()
  }

  /** Something begins with the server, or has come to its end. */
  enters(state: InstanceState): void {
    if (state === this.#state || ONLY_AFTER[state]?.includes(this.#state) === false) return
    this.#state = state
    this.#stateSince = this.#now()
    this.#onChange?.()
  }

  /** Takes the state from whether the server lives: nobody here has started or ended it. */
  settle(ended: 'stopped' | 'crashed'): void {
    this.enters(this.isAlive() ? 'running' : ended)
  }
}
