import type { StoredValue, Version } from '../../../src/cluster/keys/stored.ts'
import { KEYS } from '../../../src/cluster/keys/view.ts'
import { type Instant, later } from '../../../src/cluster/time.ts'
import type { HostClock } from '../engine/clock.ts'
import type { Process } from '../engine/process.ts'
import type { Keys } from './tree.ts'

interface Deps {
  readonly clock: HostClock
  readonly process: Process
  /** The lock has run out: nobody else will tell. */
  readonly ended: () => void
}

/**
 * How a member of a store that ends no lock knows that one is over: its own clock has counted the ttl since it heard of the
 * last change of the leader key.
 */
export class LockObserver {
  readonly #deps: Deps
  ttlMs = 30_000
  #lock: { readonly version: Version; readonly until: Instant } | null = null

  constructor(deps: Deps) {
    this.#deps = deps
  }

  /** The leader key as it is now, or was when a watch told of it. */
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

  /** As `see`, from an answer that may be older than what is known. */
  hear(leader: StoredValue | undefined): void {
    if (leader && (!this.#lock || Number(leader.version) > Number(this.#lock.version))) this.see(leader)
  }

  /** `null`: it is another one than the last that was heard of. */
  isOver({ version }: StoredValue): boolean | null {
    return version === this.#lock?.version ? this.overVersion !== null : null
  }

  /** The lock that is over as far as this member knows. */
  get overVersion(): Version | null {
    return this.#lock && this.#lock.until <= this.#deps.clock.now() ? this.#lock.version : null
  }
}

/** The keys as they look to a member for which that lock is over. */
export function withoutLock(keys: Keys, over: Version | null): Keys {
  if (over === null || keys.get(KEYS.leader)?.version !== over) return keys
  return new Map([...keys].filter(([key]) => key !== KEYS.leader))
}
