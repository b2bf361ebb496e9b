import type { Observed } from '../../cluster/reports/member-problem.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'

/** A shorter presence or absence is ignored, such as that of `router check` or of a router that restarts. */
const SETTLED_MS = 5000
/** A missing router is reported only for this long, because a router that was removed on purpose may not have signed off. */
const REMEMBERED_MS = 900_000

/**
 * Detects when clients no longer follow the primary because the last router has gone. The loss of one among
 * several is not reported, because routers get new names with each rollout.
 */
export class RouterWatch {
  #presentSince: Instant | null = null
  /** The last routers that were present for long enough to count, and since when none has been. */
  #last: { readonly names: readonly string[]; readonly goneSince: Instant | null } | null = null
  readonly #leaving = new Set<string>()

  /** Called with each request of a router. A router that has signed off is not reported as missing. */
  setLeaving(router: string, isLeaving: boolean): void {
    if (isLeaving) this.#leaving.add(router)
    else this.#leaving.delete(router)
  }

  /** Takes the routers that are connected now. Returns the problem if all have gone, and otherwise `null`. */
  checkPresence(present: readonly string[], now: Instant): Observed<'router_fails'> | null {
    for (const router of this.#leaving)
      if (!present.includes(router) && !this.#last?.names.includes(router)) this.#leaving.delete(router)
    this.#presentSince = present.length === 0 ? null : (this.#presentSince ?? now)
    if (this.#presentSince !== null) {
      if (elapsedMs(this.#presentSince, now) >= SETTLED_MS) this.#last = { names: present, goneSince: null }
      return null
    }
    if (this.#last === null) return null
    const goneSince = this.#last.goneSince ?? now
    this.#last = { ...this.#last, goneSince }
    const awayMs = elapsedMs(goneSince, now)
    const missed = this.#last.names.filter((router) => !this.#leaving.has(router))
    if (missed.length === 0 || awayMs < SETTLED_MS || awayMs > REMEMBERED_MS) return null
    return { case: 'absent', routers: missed }
  }
}
