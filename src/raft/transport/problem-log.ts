import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'

/** An unchanged problem is logged again after this time. */
const AGAIN_AFTER_MS = 60_000
const SUBJECTS_MAX = 200

interface LoggedProblem {
  readonly text: string
  readonly at: Instant
  readonly isWarning: boolean
  /** When the problem began, even if its text has changed since. */
  readonly since: Instant
}

/** Logs a problem when it begins and once a minute while it lasts, instead of at every occurrence. */
export class ThrottledProblemLog {
  readonly #clock: Pick<Clock, 'now'>
  readonly #log: Log
  readonly #logged = new Map<string, LoggedProblem>()

  constructor(clock: Pick<Clock, 'now'>, log: Log) {
    this.#clock = clock
    this.#log = log
  }

  /** @param patienceMs until the problem has lasted this long, it is logged as info and not as a warning */
  report(subject: string, text: string, patienceMs = 0): void {
    const now = this.#clock.now()
    const last = this.#logged.get(subject)
    const since = last?.since ?? now
    const isWarning = elapsedMs(since, now) >= patienceMs
    if (last && last.text === text && last.isWarning === isWarning && elapsedMs(last.at, now) < AGAIN_AFTER_MS) return
    if (this.#logged.size >= SUBJECTS_MAX) this.#logged.clear()
    this.#logged.set(subject, { text, at: now, isWarning, since })
    if (isWarning) this.#log.warning(text)
    else this.#log.info(text)
  }

  /** Ends the problem. `text` is logged only if the problem was. */
  resolve(subject: string, text: string): void {
    if (this.#logged.delete(subject)) this.#log.info(text)
  }
}
