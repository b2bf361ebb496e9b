import { AsyncLocalStorage } from 'node:async_hooks'
import { setTimeout as sleep } from 'node:timers/promises'

/** The polling interval. The processes under test send no event when a condition comes true. */
const LOOK_EVERY_MS = 30
const PAUSE_MAX_MS = 500
const PROGRAM_PAUSE_MAX_MS = 2000

/**
 * A probe that logs in at several servers would take most of a CPU from the cluster that it waits for. So a slow probe is followed by a longer
 * pause, which delays the end of a wait by a tenth at most.
 */
function pauseMs(probeMs: number, waitedMs: number): number {
  return Math.max(LOOK_EVERY_MS, Math.min(10 * probeMs, waitedMs / 10, PAUSE_MAX_MS))
}

/** A run of matriarchctl costs as much CPU as an idle cluster uses in two seconds, so a probe that starts a program is repeated less often. */
function pauseAfterProgramMs(waitedMs: number): number {
  return Math.max(PAUSE_MAX_MS, Math.min(waitedMs / 3, PROGRAM_PAUSE_MAX_MS))
}

let programs = 0

/** Tells `until` that its probe has started a program. */
export function countProgram(): void {
  programs += 1
}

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
  const startedAt = performance.now()
  let last: unknown
  for (;;) {
    const signal = cancellation.getStore()
    if (signal?.aborted) throw new Error(`${String(signal.reason)}, while it waited until ${what}`)
    const [askedAt, programsBefore] = [performance.now(), programs]
    try {
      const answer = await probe()
      if (answer !== null && answer !== undefined && answer !== false) return answer
      last = answer
    } catch (error) {
      last = error
    }
    const now = performance.now()
    if (now - startedAt > limitMs) {
      throw new Error(
        `not within ${limitMs / 1000} s: ${what} (last: ${last instanceof Error ? last.message : String(last)})`,
      )
    }
    const waitedMs = now - startedAt
    await sleep(programs === programsBefore ? pauseMs(now - askedAt, waitedMs) : pauseAfterProgramMs(waitedMs))
  }
}

export { sleep }
