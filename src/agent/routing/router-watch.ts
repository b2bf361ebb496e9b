import { elapsedMs, type Instant } from '../../cluster/time.ts'

/** `router check` visits for less than this, and a router that restarts is away for less. */
const SETTLED_MS = 5000
/** A router that was removed on purpose may not have signed off. */
const REMEMBERED_MS = 900_000
/** A new router starts before its PgBouncer. */
const POOLER_START_MS = 20_000

/** Notices that the last router of a cluster has gone. Names change with each rollout, so one that leaves among others is no news. */
export class RouterWatch {
  #presentSince: Instant | null = null
  #failingSince: ReadonlyMap<string, Instant> = new Map()
  #last: { readonly names: readonly string[]; readonly goneSince: Instant | null } | null = null
  readonly #leaving = new Set<string>()

  /** With each request of a router. One that has signed off is not missed. */
  noteLeaving(router: string, isLeaving: boolean): void {
    if (isLeaving) this.#leaving.add(router)
    else this.#leaving.delete(router)
  }

  /** @param failing the routers that cannot control a pooler now @returns those for which that has lasted */
  lasting(failing: readonly string[], now: Instant): readonly string[] {
    this.#failingSince = new Map(failing.map((router) => [router, this.#failingSince.get(router) ?? now]))
    return failing.filter((router) => elapsedMs(this.#failingSince.get(router) ?? now, now) >= POOLER_START_MS)
  }

  /** @returns the problem; `null`: there is none */
  see(present: readonly string[], now: Instant): string | null {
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
    return `no router is connected any more, so its clients do not follow the primary. Unless it was removed on purpose, start matriarch router on ${missed.join(', ')}`
  }
}
