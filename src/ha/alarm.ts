import type { Instant } from '../cluster/time.ts'

/** The latest moment at which the next cycle must begin. Each cycle clears the alarm, and sets it again for whatever is still due. */
export class Alarm {
  #at: Instant | null = null

  get at(): Instant | null {
    return this.#at
  }

  /** Of several moments the earliest counts. */
  set(at: Instant): void {
    if (this.#at === null || at < this.#at) this.#at = at
  }

  forget(): void {
    this.#at = null
  }
}
