/**
 * A `fast_failover_timeout` below 1 s is safe only on a fast host and network. Elsewhere an ordinary delay could fail a healthy primary over. So the
 * primary measures its silences, the gaps in which too few replicas (voters) acknowledged its heartbeats, and uses the default timeout until they
 * allow the shorter one.
 */
import { type SilenceSummary, Silences, smallestSafeTimeoutMs } from '../../cluster/silences.ts'
import { type Instant, LONG_AGO } from '../../cluster/time.ts'
import type { SilenceRecorder } from './acknowledgements.ts'
import { GUARD_SHARE, peerTiming, timeoutAdvice } from './timing.ts'

/** Silences are reported for this long. The record is the leader's own, so a silence that caused a failover shows only in `matriarchctl why`. */
const REPORTED_MS = 24 * 3_600_000
/** For this long a silence counts against a short timeout, and a round trip counts for the recommended one. */
const RECENT_MINUTES = 5
/** The primary runs with the default timeout for this long before it changes to a shorter one. */
const TRIAL_MS = 5000

/**
 * What the primary has measured of its host and network, and whether that allows a short timeout. No recent silence may have exceeded half of the
 * timeout, and the lease guard (the process that suspends PostgreSQL when the lease ends) may need at most 1/`GUARD_SHARE` of it. If either stops
 * being true, the primary returns to the default. To change to a short timeout, it must also have measured for `TRIAL_MS`, and every voter must
 * answer in time.
 */
export class TimeoutEvidence {
  #intervalMs = 0
  /** When the heartbeat interval last changed. A silence that began earlier is not recorded. */
  #since: Instant = LONG_AGO
  #silencesOfDay = new Silences()
  #recentSilences = new Silences()
  /**
   * The round trips to each voter that took longer than the timeout allows; the caller records no others. `Silences` serves here only to keep the
   * longest recent ones.
   */
  readonly #roundTrips = new Map<string, Silences>()
  /**
   * How many milliseconds the lease guard takes to suspend a server, or why that is unknown. The owner of this object sets it after each measurement.
   */
  guard: number | string = 'it has not run yet'

  /** Sets the heartbeat interval. Each measured gap between acknowledgements includes that interval, so a change discards the measurements. */
  setHeartbeatInterval(intervalMs: number, now: Instant): void {
    if (intervalMs === this.#intervalMs) return
    this.#intervalMs = intervalMs
    this.#since = now
    this.#silencesOfDay = new Silences(REPORTED_MS)
    this.#recentSilences = new Silences(RECENT_MINUTES * 60_000)
  }

  readonly noteSilence: SilenceRecorder = (from, to) => {
    if (from >= this.#since) for (const record of [this.#silencesOfDay, this.#recentSilences]) record.record(from, to)
  }

  /** @returns the voter's longest recent round trip. The timeout recommended to the user is based on it, because round trips vary. */
  recordRoundTrip(voter: string, from: Instant, to: Instant): number {
    const record = this.#roundTrips.get(voter) ?? new Silences(RECENT_MINUTES * 60_000)
    this.#roundTrips.set(voter, record)
    record.record(from, to)
    return record.summary(to).longest[0]?.ms ?? 0
  }

  hadSlowRoundTrip(voter: string, now: Instant): boolean {
    return (this.#roundTrips.get(voter)?.summary(now).longest.length ?? 0) > 0
  }

  summary(now: Instant): SilenceSummary {
    return this.#silencesOfDay.summary(now)
  }

  /**
   * Returns why the primary must not change to this short timeout, or keep it; `null`: it may.
   * @param epoch the current peer lease. `announcedTimeoutMs` is the timeout that its heartbeats announce, and `silentFor` lists
   * the voters that have not answered for that long.
   * @param armedMs for how long the primary has held that lease
   */
  obstacle(
    timeoutMs: number,
    epoch: { readonly announcedTimeoutMs: number; silentFor(ms: number): readonly string[] },
    armedMs: number,
    now: Instant,
  ): string | null {
    const { intervalMs, roundTripMs, silenceMs } = peerTiming(timeoutMs)
    const silence = this.#recentSilences.summary(now).longest[0]?.ms ?? 0
    const { guard } = this
    const guardMs = typeof guard === 'number' ? guard : 0
    const findings: string[] = []
    if (silence > silenceMs)
      findings.push(
        `the longest silence between heartbeats in the last ${RECENT_MINUTES} minutes was ${Math.ceil(silence)} ms`,
      )
    if (guardMs * GUARD_SHARE > timeoutMs)
      findings.push(`the lease guard takes ${Math.ceil(guardMs)} ms to suspend PostgreSQL`)
    if (findings.length > 0) {
      const neededMs = Math.max(smallestSafeTimeoutMs(silence) ?? Number.POSITIVE_INFINITY, guardMs * GUARD_SHARE)
      return `${findings.join(', and ')}; ${timeoutAdvice(neededMs)}`
    }
    // The trial period and the round trips matter only for a change to the short timeout, not for keeping it.
    const isChanging = epoch.announcedTimeoutMs !== timeoutMs
    if (isChanging && armedMs < TRIAL_MS)
      return `the silences between heartbeats are being measured, for ${TRIAL_MS / 1000} s`
    if (isChanging && epoch.silentFor(intervalMs + roundTripMs).length > 0)
      return `the round trip to a replica exceeds the ${roundTripMs} ms that fast_failover_timeout ${timeoutMs / 1000} allows`
    return typeof guard === 'string' ? `the lease guard cannot be timed: ${guard}` : null
  }
}
