import { isShortTimeout } from '../../cluster/keys/peer-lease.ts'
import { type SilenceSummary, Silences, smallestSafeTimeoutMs } from '../../cluster/silences.ts'
import type { Instant } from '../../cluster/time.ts'
import type { NoteSilence } from './acknowledgements.ts'
import { GUARD_SHARE, peerTiming, timeoutAdvice } from './timing.ts'

const REPORTED_MS = 24 * 3_600_000
const RECENT_MINUTES = 5
/** A short timeout is armed only after so much observation. */
export const TRIAL_MS = 5000

/** What the primary has measured of its host and network, and whether that allows a short timeout. */
export class Evidence {
  #intervalMs = 0
  #reported = new Silences()
  #recent = new Silences()
  readonly #roundTrips = new Map<string, Silences>()
  /** How long the guard takes to suspend a server, or why that is unknown. */
  guard: number | string = 'it has not run yet'

  /** A silence includes the interval between two heartbeats, so another interval starts a new record. */
  recorder(timeoutMs: number): NoteSilence {
    const { intervalMs } = peerTiming(timeoutMs)
    if (intervalMs !== this.#intervalMs) {
      this.#intervalMs = intervalMs
      this.#reported = new Silences(REPORTED_MS)
      this.#recent = new Silences(RECENT_MINUTES * 60_000)
    }
    const records = [this.#reported, this.#recent]
    return (from, to) => {
      for (const record of records) record.note(from, to)
    }
  }

  /** @returns the longest recent one: advice from a single round trip would not hold on a network that varies */
  noteRoundTrip(voter: string, from: Instant, to: Instant): number {
    const record = this.#roundTrips.get(voter) ?? new Silences(RECENT_MINUTES * 60_000)
    this.#roundTrips.set(voter, record)
    record.note(from, to)
    return record.summary(to).longest[0]?.ms ?? 0
  }

  summary(now: Instant): SilenceSummary {
    return this.#reported.summary(now)
  }

  /** Why this timeout must not be armed, or stay armed; `null`: it may. */
  obstacle(timeoutMs: number, now: Instant): string | null {
    if (!isShortTimeout(timeoutMs)) return null
    const { intervalMs, silenceMs } = peerTiming(timeoutMs)
    const { observedMs, longest } = this.#recent.summary(now)
    const measuring = `the silences between heartbeats are being measured, for ${TRIAL_MS / 1000} s`
    if (intervalMs !== this.#intervalMs) return measuring
    const [silence = 0, guardMs] = [longest[0]?.ms, typeof this.guard === 'number' ? this.guard : 0]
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
    if (observedMs < TRIAL_MS) return measuring
    return typeof this.guard === 'string' ? `the lease guard cannot be timed: ${this.guard}` : null
  }
}
