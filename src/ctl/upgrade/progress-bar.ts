import type { Session } from '../session.ts'
import { ProgressDisplay } from '../term/progress-display.ts'

/** The progress through tables and indexes of known sizes. */
export class ProgressBar {
  readonly #signal: AbortSignal
  readonly #display: ProgressDisplay
  readonly #totalBytes: number
  #doneBytes = 0

  constructor(session: Pick<Session, 'terminal' | 'clock' | 'signal'>, totalBytes: number) {
    this.#signal = session.signal
    this.#display = new ProgressDisplay(session)
    this.#totalBytes = totalBytes
  }

  /** @param work may report the fraction of its bytes that is done, from 0 to 1 */
  async during<T>(what: string, bytes: number, work: (onProgress: (part: number) => void) => Promise<T>): Promise<T> {
    this.#signal.throwIfAborted()
    const before = this.#doneBytes
    const reach = (part: number): void => {
      this.#doneBytes = Math.max(this.#doneBytes, before + Math.round(Math.min(part, 1) * bytes))
      this.#display.report('verify', { doneBytes: this.#doneBytes, totalBytes: this.#totalBytes })
    }
    reach(0)
    return this.#display.during(() => work(reach), what).finally(() => reach(1))
  }
}
