import { elapsedMs, type Instant } from '../../cluster/time.ts'

const MINUTE_MS = 60_000

interface ForecastSettings {
  /** The least time between two samples. */
  readonly everyMs: number
  /** Samples over a shorter time give no forecast. */
  readonly leastMs: number
  /** Each span of recent samples gives one forecast, and the earliest forecast counts. */
  readonly spansMs: readonly number[]
  /** A forecast reaches at most this many times as far ahead as the samples reach back. */
  readonly maxAheadFactor: number
  /** If the free space fell within this many samples and has stayed level since, that was a single burst and gives no forecast. */
  readonly burstSamples?: number
}

/**
 * The settings of the forecast for a disk that fills steadily. The 30-minute span shows what fills the disk now, and the 6-hour span a slow trend.
 * `leastMs` and `burstSamples` make the forecast ignore a checkpoint, a sort or a backup. `maxAheadFactor` keeps a bulk load of ten minutes from predicting a
 * full disk tomorrow.
 */
const STEADY_GROWTH: ForecastSettings = {
  everyMs: MINUTE_MS,
  leastMs: 10 * MINUTE_MS,
  spansMs: [30 * MINUTE_MS, 360 * MINUTE_MS],
  maxAheadFactor: 24,
  burstSamples: 5,
}
/**
 * The settings of the forecast while a slot or the archiver, for example, retains WAL. It reacts within seconds, because such WAL is not freed by
 * itself and may fill a disk within a minute.
 */
export const RETAINED_WAL_FORECAST: ForecastSettings = {
  everyMs: 1000,
  leastMs: 2000,
  spansMs: [5 * MINUTE_MS],
  maxAheadFactor: Number.POSITIVE_INFINITY,
}

interface Sample {
  readonly at: Instant
  readonly freeBytes: number
  /** The space of files that grow only to a limit, such as pg_wal. Their growth is no trend. */
  readonly boundedBytes: number
}

/** Predicts when a disk will be full at the current rate. */
export class DiskTrend {
  readonly #samples: Sample[] = []
  readonly #settings: ForecastSettings

  constructor(settings = STEADY_GROWTH) {
    this.#settings = settings
  }

  addSample(at: Instant, freeBytes: number, boundedBytes = 0): void {
    const last = this.#samples.at(-1)
    if (last && elapsedMs(last.at, at) < this.#settings.everyMs) return
    this.#samples.push({ at, freeBytes, boundedBytes })
    const [first] = this.#samples
    if (first && elapsedMs(first.at, at) > Math.max(...this.#settings.spansMs)) this.#samples.shift()
  }

  /** Returns the time from the last sample until the disk is full, or `null` if it is not filling or the samples are too few. */
  fullInMs(): number | null {
    const last = this.#samples.at(-1)
    if (!last) return null
    const forecasts = this.#settings.spansMs.flatMap((spanMs) => {
      const recent = this.#samples.filter(({ at }) => elapsedMs(at, last.at) <= spanMs)
      return forecast(recent, last, this.#settings) ?? []
    })
    return forecasts.length === 0 ? null : Math.min(...forecasts)
  }
}

/** Extrapolates the least-squares line through the samples. Returns the time until the disk is full, or `null` if there is no credible trend. */
function forecast(
  samples: readonly Sample[],
  last: Sample,
  { leastMs, maxAheadFactor, burstSamples }: ForecastSettings,
): number | null {
  const [first] = samples
  const sampledMs = first ? elapsedMs(first.at, last.at) : 0
  if (!first || sampledMs < leastMs) return null
  const mean = (value: (sample: Sample) => number): number =>
    samples.reduce((sum, sample) => sum + value(sample), 0) / samples.length
  // A level is the free space as if the bounded files had not grown.
  const level = ({ freeBytes, boundedBytes }: Sample): number => freeBytes + boundedBytes
  const [at, meanLevel] = [mean((sample) => elapsedMs(first.at, sample.at)), mean(level)]
  const offset = (sample: Sample): number => elapsedMs(first.at, sample.at) - at
  const bytesPerMs =
    mean((sample) => offset(sample) * (level(sample) - meanLevel)) / mean((sample) => offset(sample) ** 2)
  const fullInMs = last.freeBytes / -bytesPerMs
  // If a disk was full for a while and has its space back, the fitted line may still fall. So the free space must really have fallen, from the first
  // sample to the last, by at least half of what the line says.
  const hasRecovered = level(first) - level(last) < (-bytesPerMs * sampledMs) / 2
  if (burstSamples && [isPastBurst, haveBurstsEnded].some((isOver) => isOver(samples.map(level), burstSamples)))
    return null
  return bytesPerMs < 0 && !hasRecovered && fullInMs < sampledMs * maxAheadFactor ? Math.round(fullInMs) : null
}

/**
 * Whether several bursts, as in an installation of packages, have ended: the free space has been steady for more than twice as long as between
 * any two of them. A burst is a drop of over 2 % of all the lost space between two samples.
 */
function haveBurstsEnded(levels: readonly number[], leastSamples: number): boolean {
  const lost = (levels[0] ?? 0) - (levels.at(-1) ?? 0)
  const drops = levels.flatMap((level, at) => ((levels[at - 1] ?? level) - level > lost / 50 ? [at] : []))
  const last = drops.at(-1)
  if (last === undefined || (levels[last] ?? 0) - (levels.at(-1) ?? 0) > lost / 50) return false
  const longestPause = Math.max(0, ...drops.slice(1).map((at, before) => at - (drops[before] ?? at)))
  return levels.length - 1 - last > Math.max(leastSamples, 2 * longestPause)
}

/** Whether nine tenths of the lost space went within `burstSamples` samples, as in an upgrade, and almost none in the last two samples. */
function isPastBurst(levels: readonly number[], burstSamples: number): boolean {
  const lost = (levels[0] ?? 0) - (levels.at(-1) ?? 0)
  const hasStopped = (levels.at(-3) ?? 0) - (levels.at(-1) ?? 0) < lost / 100
  const burst = levels.slice(burstSamples).some((level, i) => (levels[i] ?? level) - level >= 0.9 * lost)
  return hasStopped && burst
}
