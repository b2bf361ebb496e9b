import { elapsedMs } from '../../cluster/time.ts'
import type { Session } from '../session.ts'
import type { Terminal } from './terminal.ts'

/** The progress line appears only once a wait has lasted this long. */
const SILENT_MS = 1500

/** A terminal line that changes in place and disappears in the end. A pipe gets nothing. */
export class LiveLine {
  readonly #terminal: Terminal
  #shown = false

  constructor(terminal: Terminal) {
    this.#terminal = terminal
  }

  show(text: string): void {
    if (!this.#terminal.showsProgress) return
    this.#terminal.clear('line')
    this.#terminal.writeError(text)
    this.#shown = true
  }

  clear(): void {
    if (this.#shown) this.#terminal.clear('line')
    this.#shown = false
  }
}

/** Shows on a terminal what the command waits for, with the elapsed time and the limit. */
export async function withProgress<T>(
  session: Pick<Session, 'terminal' | 'clock'>,
  what: string,
  limitMs: number,
  work: () => Promise<T>,
): Promise<T> {
  const { terminal, clock } = session
  if (!terminal.showsProgress) return work()
  const finished = new AbortController()
  const shown = showElapsed()
  try {
    return await work()
  } finally {
    finished.abort()
    await shown
  }

  async function showElapsed(): Promise<void> {
    const line = new LiveLine(terminal)
    const began = clock.now()
    await clock.sleep(SILENT_MS, finished.signal)
    while (!finished.signal.aborted) {
      const seconds = Math.round(elapsedMs(began, clock.now()) / 1000)
      line.show(`${what}, ${seconds} s of at most ${Math.round(limitMs / 1000)} s`)
      await clock.sleep(1000, finished.signal)
    }
    line.clear()
  }
}
