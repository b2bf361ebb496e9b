import { withHint } from '../../cluster/connections/connection-hints.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import { type Budget, type Clock, withBudget } from '../../ports/clock.ts'
import type { DcsTiming } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import { LOG_WAITING_EVERY_MS, START_PAUSE_MS, type StartOutcome } from './store.ts'

/**
 * Connects again and again until it works, cannot work, or the signal ends it; logs `waiting on ...` every 5 s.
 * @param store the name of the DCS in the log, such as `etcd` or `consul`
 * @param connect makes one attempt; after `stopped` it is tried again
 */
export async function waitForStore(
  store: string,
  { clock, log, timing }: { readonly clock: Clock; readonly log: Log; readonly timing: DcsTiming },
  signal: AbortSignal,
  connect: (budget: Budget) => Promise<StartOutcome>,
): Promise<StartOutcome> {
  let loggedAt: Instant = LONG_AGO
  let last: StartOutcome | null = null
  for (;;) {
    const outcome = await withBudget(clock, timing.retryTimeoutMs, signal, connect)
    if (outcome.kind !== 'stopped') return outcome
    // A cancelled attempt says nothing about the DCS.
    if (signal.aborted && last) return last
    last = outcome
    if (elapsedMs(loggedAt, clock.now()) >= LOG_WAITING_EVERY_MS) {
      log.warning(`${store} cannot be used yet: ${withHint(outcome.reason, 'of the DCS')}`)
      log.info(`waiting on ${store}`)
      loggedAt = clock.now()
    }
    await clock.sleep(START_PAUSE_MS, signal)
    if (signal.aborted) return outcome
  }
}
