import { later } from '../../src/cluster/time.ts'
import type { Budget } from '../../src/ports/clock.ts'
import type { Log } from '../../src/ports/log.ts'
import { systemClock } from '../../src/system/clock.ts'
import { until } from '../harness/wait.ts'

export { systemClock } from '../../src/system/clock.ts'
export { systemRandom } from '../../src/system/random.ts'
export { Disk } from '../harness/disk.ts'
export { ask } from '../harness/http.ts'
export { freePorts } from '../harness/ports.ts'
export { until } from '../harness/wait.ts'

/** A budget on the real clock. Its timer does not keep the test process alive. */
export function budget(ms: number): Budget {
  return { deadline: later(systemClock.now(), ms), signal: AbortSignal.timeout(ms) }
}

/**
 * Starts a DCS adapter that is expected to fail, and aborts the start once its log matches `reason`. Unlike a short timeout, that works on a busy
 * machine too.
 */
export async function startUntilLogged<Outcome>(
  { store, log }: { readonly store: { start(signal: AbortSignal): Promise<Outcome> }; readonly log: LogBook },
  reason: RegExp,
): Promise<Outcome> {
  const end = new AbortController()
  const started = store.start(end.signal)
  try {
    await until(`the log has ${reason}`, 20_000, () => log.lines.some((line) => reason.test(line)))
  } finally {
    end.abort()
  }
  return started
}

/** Keeps every line, so that a test can look for what a user would see. */
export class LogBook implements Log {
  readonly lines: string[] = []

  debug(text: string): void {
    this.lines.push(`debug: ${text}`)
  }

  info(text: string): void {
    this.lines.push(`info: ${text}`)
  }

  warning(text: string): void {
    this.lines.push(`warning: ${text}`)
  }

  error(text: string): void {
    this.lines.push(`error: ${text}`)
  }

  critical(text: string): void {
    this.lines.push(`critical: ${text}`)
  }

  has(part: string): boolean {
    return this.lines.some((line) => line.includes(part))
  }
}
