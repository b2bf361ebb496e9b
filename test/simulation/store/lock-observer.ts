import type { StoredValue, Version } from '../../../src/cluster/keys/stored.ts'
import { KEYS } from '../../../src/cluster/keys/view.ts'
import { type Instant, later } from '../../../src/cluster/time.ts'
import type { HostClock } from '../engine/clock.ts'
import type { Process } from '../engine/process.ts'
import type { Keys } from './tree.ts'

interface Deps {
  readonly clock: HostClock
  readonly process: Process
  /** Is called when the lock has expired. The DCS sends no event for that. */
  readonly ended: () => void
}

/**
 * Decides when the leader lock counts as expired in a DCS that deletes no key by itself, such as Kubernetes. The member measures `ttl` on its own
 * clock, from the moment at which it learned of the last change of the leader key.
 */
export class LockObserver {
  readonly #deps: Deps
  ttlMs = 30_000
  #lock: { readonly version: Version; readonly until: Instant } | null = null

  constructor(deps: Deps) {
    this.#deps = deps
  }

  /** Records the leader key as it is now, or as a watch reported it. */
  see(leader: StoredValue | undefined): void {
    if (leader?.version === this.#lock?.version) return
    if (!leader) {
      this.#lock = null
      return
    }
    const { clock, process, ended } = this.#deps
    const lock = { version: leader.version, until: later(clock.now(), this.ttlMs) }
    this.#lock = lock
    process.after(clock.msUntil(lock.until), () => {
      if (this.#lock === lock) ended()
    })
  }

  /** Like `see`, for a value that may be stale. It is ignored unless its version is newer than the recorded one. */
  hear(leader: StoredValue | undefined): void {
    if (leader && (!this.#lock || Number(leader.version) > Number(this.#lock.version))) this.see(leader)
  }

  /** Whether this version of the lock has expired. `null`: it is not the version that this member saw last. */
  isOver({ version }: StoredValue): boolean | null {
    return version === this.#lock?.version ? this.overVersion !== null : null
  }

  /** The version of the lock that has expired, as far as this member knows. */
  get overVersion(): Version | null {
    return this.#lock && this.#lock.until <= this.#deps.clock.now() ? this.#lock.version : null
  }
}

/** Returns the keys without the leader key, if that key still has the expired version `over`. */
export function withoutLock(keys: Keys, over: Version | null): Keys {
  if (over === null || keys.get(KEYS.leader)?.version !== over) return keys
  return new Map([...keys].filter(([key]) => key !== KEYS.leader))
}
