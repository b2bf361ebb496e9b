import { errorText } from '../cluster/text/error-text.ts'
import { backoff } from '../cluster/time.ts'
import type { Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'

/** The first retry comes after this time, if a proxy cannot be reached or a file cannot be written. */
const AGAIN_MS = 500
const AGAIN_MAX_MS = 5000
const NEVER = new AbortController().signal

/**
 * Runs the router's commands (orders) to one PgBouncer or HAProxy in sequence. The latest is retried until it succeeds, because clients would
 * otherwise stay on a former primary.
 */
export class RetryingQueue {
  readonly #parts: { readonly clock: Clock; readonly log: Log }
  /** How the proxy is named in the log. */
  readonly #proxy: string
  /** Counts the orders, because a new order ends the retries of earlier ones. */
  #orders = 0
  /** The queue of attempts, which run one at a time. */
  #attempts: Promise<unknown> = Promise.resolve()
  #lastError = ''

  constructor(proxy: string, parts: { readonly clock: Clock; readonly log: Log }) {
    this.#proxy = proxy
    this.#parts = parts
  }

  /** The last attempt at an order has failed. */
  get isFailing(): boolean {
    return this.#lastError !== ''
  }

  /**
   * Resolves after the first attempt. Retries follow in the background until one succeeds.
   * @returns whether the first attempt succeeded
   */
  async runWithRetries(work: () => Promise<void>): Promise<boolean> {
    this.#orders += 1
    const order = this.#orders
    if (await this.#enqueue(() => this.#attempt(work))) return true
    void this.#retry(work, order)
    return false
  }

  /**
   * Runs an order once, without retries.
   * @throws what `work` throws
   */
  runOnce<T>(work: () => Promise<T>): Promise<T> {
    this.#orders += 1
    return this.#enqueue(work)
  }

  /** Ends the retries. */
  close(): void {
    this.#orders += 1
  }

  #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const attempt = this.#attempts.then(work)
    this.#attempts = attempt.catch(() => undefined)
    return attempt
  }

  async #retry(work: () => Promise<void>, order: number): Promise<void> {
    const isSuperseded = (): boolean => order !== this.#orders
    for (let failures = 0; ; failures += 1) {
      await this.#parts.clock.sleep(backoff(AGAIN_MS, AGAIN_MAX_MS, failures), NEVER)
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

  /** Logs an error only if it differs from the last one. An empty `complaint` means success, which is logged after an error. */
  #logChange(complaint: string): void {
    if (complaint === this.#lastError) return
    this.#lastError = complaint
    const { log } = this.#parts
    if (complaint === '') log.info(`${this.#proxy}: clients are led again`)
    else log.error(`${this.#proxy}: clients are not led to the primary: ${complaint}`)
  }
}
