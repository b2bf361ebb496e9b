import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'

/** Routers beyond this number are not recorded, and no stop waits for them. */
const ROUTERS_MAX = 64
/** A router that has just got an answer asks again at once, so it still counts as present for this long. */
const BETWEEN_REQUESTS_MS = 1000

interface RouterRequests {
  open: number
  answeredAt: Instant
}

/**
 * The routers (`matriarch router`) that follow this member. A primary that stops waits until they hold their clients. A router polls with long
 * requests, and counts as present while it has one open, so there is no registration that could go stale.
 */
export class RouterRoster {
  readonly #routers = new Map<string, RouterRequests>()
  readonly #clock: Clock

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records a request, and returns the function to call at its end. `answered` is true if the router was still there to get the answer. */
  enter(router: string): (answered: boolean) => void {
    const requests = this.#routers.get(router) ?? { open: 0, answeredAt: LONG_AGO }
    if (this.present().length >= ROUTERS_MAX && !this.#isPresent(requests)) return () => {}
    requests.open += 1
    this.#routers.set(router, requests)
    return (answered) => {
      requests.open -= 1
      if (answered) requests.answeredAt = this.#clock.now()
      if (!this.#isPresent(requests)) this.#routers.delete(router)
    }
  }

  present(): readonly string[] {
    for (const [router, requests] of this.#routers) if (!this.#isPresent(requests)) this.#routers.delete(router)
    return [...this.#routers.keys()]
  }

  #isPresent({ open, answeredAt }: RouterRequests): boolean {
    return open > 0 || elapsedMs(answeredAt, this.#clock.now()) < BETWEEN_REQUESTS_MS
  }
}
