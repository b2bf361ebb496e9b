/**
 * Records the longest gaps between the heartbeats of fast failover, called silences. They show an operator how short `fast_failover_timeout` can be
 * on this network without causing a needless failover.
 */
import { PEER_LEASE_MS } from './keys/peer-lease.ts'
import * as s from './text/schema.ts'
import { elapsedMs, type Instant } from './time.ts'

/** The time between two heartbeats that arrived. It includes the interval at which they are sent. */
export interface Silence {
  readonly ms: number
  readonly endedAt: Instant
}

export interface SilenceSummary {
  /** The time that the recorded silences cover. */
  readonly observedMs: number
  /** At most five, the longest first. */
  readonly longest: readonly Silence[]
}

/** A tenth of the time window. Old silences are forgotten one period at a time. */
interface Period {
  readonly begunAt: Instant
  observedMs: number
  longest: readonly Silence[]
}

const KEPT = 5
const PERIODS = 10
const STEP_MS = 100

/** The longest silences between heartbeats, in bounded memory. */
export class Silences {
  readonly #windowMs: number
  #periods: readonly Period[] = []
  #coveredUntil: Instant | null = null

  /** @param windowMs a silence is forgotten after this time, or up to a tenth of it earlier */
  constructor(windowMs: number = Number.POSITIVE_INFINITY) {
    this.#windowMs = windowMs
  }

  /** Records that no heartbeat arrived between `from` and `to`. Silences may overlap. Time that no recorded silence covers counts as not observed. */
  record(from: Instant, to: Instant): void {
    const ms = elapsedMs(from, to)
    if (ms <= 0) return
    const period = this.#periodAt(to)
    // Only the part that no earlier silence has covered adds to the observed time.
    const newMs = Math.min(ms, elapsedMs(this.#coveredUntil ?? from, to))
    if (newMs > 0) {
      period.observedMs += newMs
      this.#coveredUntil = to
    }
    if (ms > (period.longest[KEPT - 1]?.ms ?? 0)) period.longest = longestOf([...period.longest, { ms, endedAt: to }])
  }

  summary(now: Instant): SilenceSummary {
    const periods = this.#within(now)
    return {
      observedMs: periods.reduce((sum, { observedMs }) => sum + observedMs, 0),
      longest: longestOf(periods.flatMap(({ longest }) => longest)),
    }
  }

  #within(now: Instant): readonly Period[] {
    return this.#periods.filter(({ begunAt }) => elapsedMs(begunAt, now) < this.#windowMs)
  }

  #periodAt(now: Instant): Period {
    const last = this.#periods.at(-1)
    if (last && elapsedMs(last.begunAt, now) < this.#windowMs / PERIODS) return last
    const period: Period = { begunAt: now, observedMs: 0, longest: [] }
    this.#periods = [...this.#within(now), period]
    return period
  }
}

const longestOf = (all: readonly Silence[]): readonly Silence[] => [...all].sort((a, b) => b.ms - a.ms).slice(0, KEPT)

/**
 * Returns the smallest `fast_failover_timeout` that tolerates this silence: twice its length, rounded up to 0.1 s. The delay that caused the silence
 * is then at most 1/2 of the timeout, and the interval between heartbeats adds 1/5. The sum stays below the peer lease, which lasts 5/6 of the
 * timeout.
 * @returns `null`: no permitted timeout is long enough
 */
export function smallestSafeTimeoutMs(silenceMs: number): number | null {
  const timeoutMs = Math.max(PEER_LEASE_MS.min, Math.ceil((2 * silenceMs) / STEP_MS) * STEP_MS)
  return timeoutMs <= PEER_LEASE_MS.max ? timeoutMs : null
}

/** `heartbeat_silences` in the REST API, in seconds. */
export type SilenceReport = s.Output<typeof SilenceReport>
export const SilenceReport = s.lazy(() =>
  s.object({
    observed_seconds: s.number,
    longest_seconds: s.atMost(KEPT, s.goodItems(s.number)),
    /** `null`: no permitted timeout is long enough. */
    smallest_safe_timeout: s.orNull(s.number),
  }),
)

/** @returns `null`: nothing was observed */
export function silenceReport({ observedMs, longest }: SilenceSummary): SilenceReport | null {
  if (!longest[0]) return null
  const timeoutMs = smallestSafeTimeoutMs(longest[0].ms)
  return {
    observed_seconds: Math.floor(observedMs / 1000),
    longest_seconds: longest.map(({ ms }) => Math.ceil(ms) / 1000),
    smallest_safe_timeout: timeoutMs && timeoutMs / 1000,
  }
}
