import { ProgressMeter, progressText, shareDone, type WorkProgress } from '../../cluster/reports/work-progress.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Session, Terminal } from '../session.ts'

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

const BAR_WIDTH = 10
const REDRAW_MS = 500
/** A pipe or a log file gets one line at this interval. */
const LOG_EVERY_MS = 10_000

/**
 * The progress of a long operation, on standard error: one line that changes on a terminal, a line now and then in a pipe.
 * The time left needs a known total, which pg_basebackup, pgBackRest backups, restored files and some steps of pg_upgrade have.
 */
export class ProgressDisplay {
  readonly #session: Pick<Session, 'terminal' | 'clock'>
  readonly #line: LiveLine
  readonly #meter: ProgressMeter
  #loggedAt: Instant
  #turn = 0

  constructor(session: Pick<Session, 'terminal' | 'clock'>) {
    this.#session = session
    this.#line = new LiveLine(session.terminal)
    this.#meter = new ProgressMeter(session.clock)
    this.#loggedAt = session.clock.now()
  }

  /** Reports the progress of work in this process, which `during` shows. */
  get report(): ProgressMeter['report'] {
    return this.#meter.report
  }

  /** Shows the reported progress while `work` runs. @param detail what the step is working on */
  async during<T>(work: () => Promise<T>, detail = ''): Promise<T> {
    const finished = new AbortController()
    const redraw = async (): Promise<void> => {
      for (; !finished.signal.aborted; await this.#session.clock.sleep(REDRAW_MS, finished.signal)) {
        const progress = this.#meter.current
        if (progress) this.showProgress(progress, detail)
      }
    }
    const shown = redraw()
    try {
      return await work()
    } finally {
      finished.abort()
      await shown
      this.clear()
    }
  }

  showProgress(progress: WorkProgress, detail = ''): void {
    const share = this.#session.terminal.showsProgress ? shareDone(progress) : null
    const bar = share === null ? '' : `[${'#'.repeat(Math.floor(share * BAR_WIDTH)).padEnd(BAR_WIDTH, '-')}] `
    this.show([`${bar}${progress.step}: ${progressText(progress)}${detail === '' ? '' : `; ${detail}`}`])
  }

  /** @param texts one for each member; on a narrow terminal they take turns */
  show(texts: readonly string[]): void {
    const { terminal, clock } = this.#session
    if (terminal.showsProgress) {
      // A line that wraps cannot be cleared.
      const width = (terminal.width || 80) - 1
      const all = texts.join('; ')
      this.#turn += 1
      this.#line.show((all.length <= width ? all : (texts[this.#turn % texts.length] ?? '')).slice(0, width))
    } else if (elapsedMs(this.#loggedAt, clock.now()) >= LOG_EVERY_MS) {
      this.#loggedAt = clock.now()
      terminal.writeError(texts.map((text) => `${text}\n`).join(''))
    }
  }

  /** Must be called before anything else is printed. */
  clear(): void {
    this.#line.clear()
  }
}
