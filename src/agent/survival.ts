import type { Instant } from '../cluster/time.ts'
import { elapsedMs } from '../cluster/time.ts'
import type { Log } from '../ports/log.ts'

/** A repetition of an error within this time is counted, but not logged. */
const QUIET_MS = 60_000
/** At most this many different errors are remembered. */
const KINDS_MAX = 100

interface Logged {
  readonly at: Instant
  /** How often the error has recurred since without being logged. */
  silent: number
}

/**
 * Returns the handler for uncaught exceptions and rejections, which logs them and lets the agent go on. An exit would be worse, because the
 * lease would no longer be renewed and the guard would kill a healthy primary. Going on is safe, because only the lock decides who may
 * write. Whatever state the error left, a cycle that cannot renew the lock still stops the primary. Errors of a cycle never arrive here,
 * because the cycle catches its own.
 */
export function uncaughtErrorHandler(log: Log, now: () => Instant): (error: unknown) => void {
  const logged = new Map<string, Logged>()
  return (error) => {
    const cause = causeOf(error)
    const at = now()
    const before = logged.get(cause)
    if (before && elapsedMs(before.at, at) < QUIET_MS) {
      before.silent += 1
      return
    }
    if (logged.size >= KINDS_MAX) logged.clear()
    logged.set(cause, { at, silent: 0 })
    const again = before && before.silent > 0 ? `, ${before.silent} more times since it was last logged` : ''
    log.error(`Unexpected exception, the agent goes on: ${cause}${again}`, error)
  }
}

/** Turns any thrown value into one short line. */
function causeOf(error: unknown): string {
  let text: string
  try {
    text = error instanceof Error ? `${error.name}: ${error.message}` : String(error)
  } catch {
    text = `a ${typeof error} that can not be printed`
  }
  return text.replaceAll(/\s+/g, ' ').slice(0, 300)
}
