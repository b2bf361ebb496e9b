import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { LiveLine } from '../progress.ts'
import type { Session } from '../session.ts'

const BAR_WIDTH = 20
const REDRAW_MS = 200
/** A log file gets a line so often. */
const LOG_EVERY_MS = 10_000

/** How much of a known amount of work is done, on standard error. */
export class ProgressBar {
  readonly #session: Pick<Session, 'terminal' | 'clock' | 'signal'>
  readonly #line: LiveLine
  readonly #total: number
  readonly #began: Instant
  #shownAt: Instant
  #done = 0

  constructor(session: Pick<Session, 'terminal' | 'clock' | 'signal'>, total: number) {
    this.#session = session
    this.#line = new LiveLine(session.terminal)
    this.#total = total
    this.#began = session.clock.now()
    this.#shownAt = this.#began
  }

  /** @param work may say which part of its amount is done, from 0 to 1 */
  async during<T>(what: string, amount: number, work: (onProgress: (part: number) => void) => Promise<T>): Promise<T> {
    this.#session.signal.throwIfAborted()
    const before = this.#done
    const finished = new AbortController()
    const shown = this.#keepShowing(what, finished.signal)
    try {
      return await work((part) => {
        this.#done = Math.max(this.#done, before + part * amount)
      })
    } finally {
      finished.abort()
      await shown
      this.#done = before + amount
    }
  }

  clear(): void {
    this.#line.clear()
  }

  async #keepShowing(what: string, signal: AbortSignal): Promise<void> {
    const { terminal, clock } = this.#session
    for (; !signal.aborted; await clock.sleep(REDRAW_MS, signal)) {
      if (elapsedMs(this.#shownAt, clock.now()) < (terminal.showsProgress ? REDRAW_MS : LOG_EVERY_MS)) continue
      this.#shownAt = clock.now()
      const part = this.#done / this.#total
      const bar = '#'.repeat(Math.floor(part * BAR_WIDTH)).padEnd(BAR_WIDTH, '-')
      const text = `[${bar}] ${Math.floor(part * 100)}% ${Math.floor(elapsedMs(this.#began, clock.now()) / 1000)} s ${what}`
      // A line that wraps cannot be cleared.
      if (terminal.showsProgress) this.#line.show(text.slice(0, (terminal.width || 80) - 1))
      else terminal.writeError(`${text}\n`)
    }
  }
}
