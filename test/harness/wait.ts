import { AsyncLocalStorage } from 'node:async_hooks'
import { setTimeout as sleep } from 'node:timers/promises'

/** The polling interval. The processes under test send no event when a condition comes true. */
const LOOK_EVERY_MS = 30

const cancellation = new AsyncLocalStorage<AbortSignal>()

/** Once `signal` aborts, every `until` within `work` throws, so `work` stops acting on what others use next. */
export function cancellable<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
  return cancellation.run(signal, work)
}

/**
 * Waits until `probe` answers with something true, and returns it.
 * @param what named in the error, for example `n2 streams`
 * @throws when `limitMs` are over; the message holds the last answer or error
 */
export async function until<T>(
  what: string,
  limitMs: number,
  probe: () => Promise<T | null | undefined | false> | T | null | undefined | false,
): Promise<T> {
  const end = performance.now() + limitMs
  let last: unknown
  for (;;) {
    const signal = cancellation.getStore()
    if (signal?.aborted) throw new Error(`${String(signal.reason)}, while it waited until ${what}`)
    try {
      const answer = await probe()
      if (answer !== null && answer !== undefined && answer !== false) return answer
      last = answer
    } catch (error) {
      last = error
    }
    if (performance.now() > end) {
      throw new Error(
        `not within ${limitMs / 1000} s: ${what} (last: ${last instanceof Error ? last.message : String(last)})`,
      )
    }
    await sleep(LOOK_EVERY_MS)
  }
}

export { sleep }
