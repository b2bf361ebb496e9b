import { type LogRecord, threadOf } from './record.ts'

const isLockOwner = (message: string): boolean => message.startsWith('Lock owner: ')
const isNoAction = (message: string): boolean =>
  message.startsWith('no action. ') || message.startsWith('PAUSE: no action')

/**
 * Leaves out the lines that a healthy cycle repeats (spec configuration.md 13.5). It drops `Lock owner: …` directly before a
 * `no action` line and, with `deduplicate_heartbeat_logs`, a `no action` line that equals the one before.
 */
export class NoActionFilter {
  /** Holds back each thread's `Lock owner` record until the next record shows whether to print it. */
  readonly #held = new Map<string, LogRecord>()
  #lastNoAction: string | null = null

  /** @returns the records to print now, in order */
  pass(record: LogRecord, deduplicate: boolean): readonly LogRecord[] {
    const thread = threadOf(record.name)
    const held = this.#held.get(thread)
    this.#held.delete(thread)
    if (isLockOwner(record.message)) {
      this.#held.set(thread, record)
      return held ? [held] : []
    }
    if (isNoAction(record.message)) {
      const repeated = deduplicate && this.#lastNoAction === record.message
      this.#lastNoAction = record.message
      return repeated ? [] : [record]
    }
    if (thread === 'MainThread') this.#lastNoAction = null
    return held ? [held, record] : [record]
  }

  /** Returns the records that are held back, so that they are printed before the program exits or the level changes. */
  release(): readonly LogRecord[] {
    const held = [...this.#held.values()]
    this.#held.clear()
    this.#lastNoAction = null
    return held
  }
}
