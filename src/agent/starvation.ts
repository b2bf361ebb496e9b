import { elapsedMs, type Instant, LONG_AGO, later } from '../cluster/time.ts'
import type { Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import { keepingOpen, type Read } from '../system/memory.ts'

const TICK_MS = 1000
const KEPT_MS = 120_000
/** The agent warns if it could not run for half of this time. */
const JUDGED_MS = 5000
/** The least time between two warnings. */
const QUIET_MS = 60_000

/**
 * A starved agent sees timeouts that look like a fault of the network, the disk or the DCS. Returns a clock that also measures for how long
 * the agent could not run. The kernel counts the main thread's waits for a CPU, however short. A late timer shows the long waits of other
 * kinds, such as for code that was paged out.
 */
export function withStarvation(
  clock: Clock,
  log: Pick<Log, 'warning'>,
  read: Read = keepingOpen(),
): Clock & Required<Pick<Clock, 'starvedMs'>> {
  const queuedMs = (): number => Number(read('/proc/self/schedstat')?.split(' ')[1]) / 1e6
  let last = { at: clock.now(), queuedMs: queuedMs() }
  const delays: { readonly endedAt: Instant; readonly ms: number }[] = []
  let warnedAt = LONG_AGO

  function starvedMs(since: Instant): number {
    const now = { at: clock.now(), queuedMs: queuedMs() }
    delays.push({
      endedAt: now.at,
      ms: Math.max(now.queuedMs - last.queuedMs || 0, elapsedMs(last.at, now.at) - TICK_MS),
    })
    while (delays[0] && elapsedMs(delays[0].endedAt, now.at) > KEPT_MS) delays.shift()
    last = now
    const recent = delays.slice(delays.findLastIndex(({ endedAt }) => endedAt <= since) + 1)
    return recent.reduce((sum, { endedAt, ms }) => sum + Math.max(0, Math.min(ms, elapsedMs(since, endedAt))), 0)
  }

  let tickedAt = last.at
  setInterval(() => {
    const spanMs = Math.max(JUDGED_MS, elapsedMs(tickedAt, clock.now()))
    tickedAt = clock.now()
    const ms = starvedMs(later(tickedAt, -spanMs))
    if (ms < spanMs / 2 || elapsedMs(warnedAt, tickedAt) < QUIET_MS) return
    warnedAt = tickedAt
    log.warning(
      `The agent was starved of CPU or memory, or was suspended: it could not run for ${(ms / 1000).toFixed(1)} of the last ${Math.round(spanMs / 1000)} s. Timeouts in that time do not show a fault of the network, the disk or the DCS`,
    )
  }, TICK_MS).unref()
  return { ...clock, starvedMs }
}
