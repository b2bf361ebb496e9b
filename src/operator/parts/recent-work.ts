import { createHash } from 'node:crypto'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'

const VALID_MS = 60_000

/** During a change the operator reconciles a cluster about every second. This class lets it skip work that has just succeeded. */
export class RecentWork {
  readonly #clock: Pick<Clock, 'now'>
  /** The oldest entry comes first. */
  readonly #done = new Map<string, { readonly digest: string; readonly at: Instant }>()

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  /** The next run under this key is not skipped. */
  forget(key: string): void {
    this.#done.delete(key)
  }

  /** Does the work, unless its last run under this key had the same input and succeeded within a minute. @returns what went wrong */
  async unlessDone(key: string, input: unknown, work: () => Promise<string | null>): Promise<string | null> {
    for (const [old, { at }] of this.#done) {
      if (elapsedMs(at, this.#clock.now()) < VALID_MS) break
      this.#done.delete(old)
    }
    const digest = createHash('sha256').update(JSON.stringify(input)).digest('base64')
    if (this.#done.get(key)?.digest === digest) return null
    this.#done.delete(key)
    const failure = await work()
    if (failure === null) this.#done.set(key, { digest, at: this.#clock.now() })
    return failure
  }
}
