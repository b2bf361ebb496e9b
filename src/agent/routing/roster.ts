import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'

/** Routers beyond this number are not recorded, and no stop waits for them. */
const ROUTERS_MAX = 64
/** A router that has just got an answer asks again at once, so it still counts as present for this long. */
const AWAY_MS = 1000

interface Visit {
  open: number
  answeredAt: Instant
}

/** The routers that are connected now. A router is present while it has a request open, so there is no registration that could go stale. */
export class RouterRoster {
  readonly #visits = new Map<string, Visit>()
  readonly #clock: Clock

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records a request, and returns the function to call at its end. `answered` is true if the router was still there to get the answer. */
  enter(router: string): (answered: boolean) => void {
    const visit = this.#visits.get(router) ?? { open: 0, answeredAt: LONG_AGO }
    if (this.present().length >= ROUTERS_MAX && !this.#isPresent(visit)) return () => {}
    visit.open += 1
    this.#visits.set(router, visit)
    return (answered) => {
      visit.open -= 1
      if (answered) visit.answeredAt = this.#clock.now()
      if (!this.#isPresent(visit)) this.#visits.delete(router)
    }
  }

  present(): readonly string[] {
    for (const [router, visit] of this.#visits) if (!this.#isPresent(visit)) this.#visits.delete(router)
    return [...this.#visits.keys()]
  }

  #isPresent({ open, answeredAt }: Visit): boolean {
    return open > 0 || elapsedMs(answeredAt, this.#clock.now()) < AWAY_MS
  }
}
