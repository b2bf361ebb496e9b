import type { InstanceState, Role } from '../instance.ts'
import type { Instant } from '../time.ts'

const STARTING: readonly InstanceState[] = ['starting', 'starting after custom bootstrap']

/**
 * The server can enter each of these states only from the states listed for it, and otherwise its state stays unchanged. For example, a server that
 * was deliberately stopped during its restart does not become `restart failed`, and a stopped server does not become `crashed`.
 */
const ONLY_AFTER: Readonly<Partial<Record<InstanceState, readonly InstanceState[]>>> = {
  'start failed': STARTING,
  'restart failed': ['restarting', 'start failed'],
  crashed: ['running', ...STARTING],
}

/**
 * Only this class keeps the role and the state of the local server. A new agent knows nothing about its server, so it begins with
 * `uninitialized` and `stopped` (spec postgres.md 1.2).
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

  setRole(role: Role): void {
    if (role === this.#role) return
    this.#role = role
    this.#onChange?.()
  }

  /** Changes the state, unless `ONLY_AFTER` forbids that transition. */
  setState(state: InstanceState): void {
    if (state === this.#state || ONLY_AFTER[state]?.includes(this.#state) === false) return
    this.#state = state
    this.#stateSince = this.#now()
    this.#onChange?.()
  }

  /** Derives the state from whether the postmaster runs, for a server that this agent has neither started nor stopped. */
  syncStateWithProcess(ended: 'stopped' | 'crashed'): void {
    this.setState(this.isAlive() ? 'running' : ended)
  }
}
