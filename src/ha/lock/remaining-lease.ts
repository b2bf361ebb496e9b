/**
 * One failed renewal need not cost the primary, because its lease still runs and the DCS may be back in a moment. But a primary that retries for
 * too long is stopped by the fence, without a clean shutdown. This file divides the rest of the lease between the retries and that shutdown.
 */
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import { withBudget } from '../../ports/clock.ts'
import type { OwnLease } from '../memory.ts'
import { freshCycle, type StoreReader } from '../view-loading.ts'
import { type Cycle, holdsLock } from '../world.ts'
import { renewLock } from './lock.ts'

/** The share of the lease that is kept for a clean shutdown, in which the replicas get the last WAL. */
const SHUTDOWN_SHARE = 0.25
/**
 * The shutdown begins at least this long before the fence would fire. The fence is switched off only when the clients are disconnected, and a
 * watchdog that fired before then would reset the host.
 */
const BEFORE_FENCE_MS = 3000
const PAUSE_MS = 250
/** After the agent was starved of CPU or memory for this long, a timeout is no evidence against the DCS. */
const STARVED_MS = 1000
/** The last attempt of an agent that has lost time takes this share of the time until the fence fires, and leaves the rest to the shutdown. */
const LAST_ATTEMPT = { share: 0.25, maxMs: 2000 }

type RenewalScope = StoreReader & Pick<Cycle, 'signal' | 'fence' | 'log'>

/**
 * How much longer a primary may wait for the DCS before it begins to shut down.
 * @param firesAt when the fence, which is the lease guard or the watchdog, would stop the server. `null`: no fence would end a shutdown that hangs,
 * so the shutdown gets all the time that is left
 */
export function timeToRetryMs({ until, termMs }: OwnLease, firesAt: Instant | null, now: Instant): number {
  if (firesAt === null) return 0
  const limits = [later(until, -termMs * SHUTDOWN_SHARE), later(firesAt, -BEFORE_FENCE_MS)]
  return Math.max(0, Math.min(...limits.map((limit) => elapsedMs(now, limit))))
}

/** How long a primary may still ask the DCS when its time for retries has passed while it could not use it. */
function lastAttemptMs({ until }: OwnLease, firesAt: Instant | null, now: Instant): number {
  if (firesAt === null) return 0
  const leftMs = Math.min(elapsedMs(now, until), elapsedMs(now, firesAt))
  return Math.max(0, Math.min(LAST_ATTEMPT.maxMs, leftMs * LAST_ATTEMPT.share))
}

/**
 * Tries to renew the lock for as long as the lease allows. All attempts run in this cycle and under one deadline, because another cycle
 * could wait for `retry_timeout` several times. An agent that has lost some of that time then gets one more short attempt.
 * @param hasLostTime it has lost time otherwise than by starvation
 * @returns whether the lock was renewed
 */
export async function renewWithinLease(c: RenewalScope, hasLostTime = false): Promise<boolean> {
  const { clock, memory, fence } = c
  if (await renewFor(c, timeToRetryMs(memory.lease, fence.firesAt ?? null, clock.now()))) return true
  // The lease is read again. If the DCS has refused the renewal, the lease has ended, and `lastAttemptMs` gives 0.
  const { lease } = memory
  // This is for how long the agent was starved since the lease was last renewed.
  const starvedMs = clock.starvedMs?.(later(lease.until, -lease.termMs)) ?? 0
  if (!hasLostTime && starvedMs < STARVED_MS) return false
  return renewFor(c, lastAttemptMs(lease, fence.firesAt ?? null, clock.now()))
}

/** Reads the DCS and tries the renewal until it is done or refused, the lock is no longer this member's, or `limitMs` has passed. */
async function renewFor(c: RenewalScope, limitMs: number): Promise<boolean> {
  const { clock, log } = c
  if (limitMs === 0) return false
  log.warning(
    `The lease is still valid: staying primary and retrying the DCS for up to ${(limitMs / 1000).toFixed(1)} s`,
  )
  return withBudget(clock, limitMs, c.signal, async ({ signal }) => {
    while (!signal.aborted) {
      const fresh = await freshCycle(c, signal)
      if (fresh && !holdsLock(fresh)) return false
      const answer = fresh ? await renewLock(fresh) : 'unknown'
      if (answer !== 'unknown') return answer === 'done'
      await clock.sleep(PAUSE_MS, signal)
    }
    return false
  })
}
