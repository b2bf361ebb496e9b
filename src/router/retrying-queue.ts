import { errorText } from '../cluster/text/error-text.ts'
import { backoff } from '../cluster/time.ts'
import type { Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'

const FIRST_RETRY_MS = 500
const RETRY_MAX_MS = 5000
const NEVER = new AbortController().signal

/**
 * Runs the router's commands to one PgBouncer or HAProxy in sequence. The latest is retried until it succeeds, because clients would
 * otherwise stay on a former primary.
 */
export class RetryingQueue {
  readonly #parts: { readonly clock: Clock; readonly log: Log }
  /** How the proxy is named in the log. */
  readonly #proxy: string
  /** A new command ends the retries of earlier ones. */
  #commandCount = 0
  /** The queue of attempts, which run one at a time. */
  #attempts: Promise<unknown> = Promise.resolve()
  #lastError = ''

  constructor(proxy: string, parts: { readonly clock: Clock; readonly log: Log }) {
    this.#proxy = proxy
    this.#parts = parts
  }

  /** The last attempt at a command has failed. */
  get isFailing(): boolean {
    return this.#lastError !== ''
  }

  /**
   * Resolves after the first attempt. Retries follow in the background until one succeeds.
   * @returns whether the first attempt succeeded
   */
  async runWithRetries(work: () => Promise<void>): Promise<boolean> {
    this.#commandCount += 1
    const commandNumber = this.#commandCount
    if (await this.#enqueue(() => this.#attempt(work))) return true
    void this.#retry(work, commandNumber)
    return false
  }

  /**
   * Runs a command once, without retries.
   * @throws what `work` throws
   */
  runOnce<T>(work: () => Promise<T>): Promise<T> {
    this.#commandCount += 1
    return this.#enqueue(work)
  }

  /** Ends the retries. */
  close(): void {
    this.#commandCount += 1
  }

  #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const attempt = this.#attempts.then(work)
    this.#attempts = attempt.catch(() => undefined)
    return attempt
  }

  async #retry(work: () => Promise<void>, commandNumber: number): Promise<void> {
    const isSuperseded = (): boolean => commandNumber !== this.#commandCount
    for (let failures = 0; ; failures += 1) {
      await this.#parts.clock.sleep(backoff(FIRST_RETRY_MS, RETRY_MAX_MS, failures), NEVER)
      if (await this.#enqueue(async () => isSuperseded() || (await this.#attempt(work)))) return
    }
  }

  async #attempt(work: () => Promise<void>): Promise<boolean> {
    try {
      await work()
      this.#logChange('')
      return true
    } catch (error) {
      this.#logChange(errorText(error))
      return false
    }
  }

  /** Logs an error only if it differs from the last one. An empty `error` means success, which is logged after an error. */
  #logChange(error: string): void {
    if (error === this.#lastError) return
    this.#lastError = error
    const { log } = this.#parts
    if (error === '') log.info(`${this.#proxy}: clients are led again`)
    else log.error(`${this.#proxy}: clients are not led to the primary: ${error}`)
  }
}
