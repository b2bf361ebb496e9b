import * as v from 'valibot'
import type { Json, JsonObject } from '../text/json.ts'
import { bytesText, spanText } from '../text/quantities.ts'
import * as s from '../text/schema.ts'
import { elapsedMs, type Instant } from '../time.ts'

/** A measurement of one step of a long operation. */
export interface Amount {
  readonly doneBytes: number
  /** Usually an estimate; `null`: unknown. */
  readonly totalBytes: number | null
  /** Set for a step whose duration depends on the number of files, not on their size. `doneBytes`, `totalBytes` and the rate then count files. */
  readonly unit?: 'files'
}

/** Called when a step begins, and with each measurement of it. */
export type ReportProgress = (step: string, amount?: Amount) => void

/** How far the current step of a long operation is. */
export interface WorkProgress {
  readonly step: string
  readonly elapsedMs: number
  /** `null`: nothing measures this step. */
  readonly amount: Amount | null
  /** `null`: too few measurements so far. */
  readonly bytesPerSecond: number | null
}

/** An operation that a member is running. */
export interface RunningWork extends WorkProgress {
  /** A name such as `reinitialization` or `full backup`. */
  readonly operation: string
}

/** The rate covers this much of the past, so that it follows a change of speed. */
const WINDOW_MS = 30_000
const SAMPLE_EVERY_MS = 1000
/**
 * The rate uses at least this many samples. A tool that reports only whole files can be silent for long, and with fewer samples its rate would jump
 * between 0 and a peak.
 */
const SAMPLES_MIN = 5

/** Turns the measurements of an operation into a rate. */
export class ProgressMeter {
  readonly #clock: { now(): Instant }
  #step: { readonly name: string; readonly since: Instant } | null = null
  #amount: Amount | null = null
  #samples: { readonly at: Instant; readonly doneBytes: number }[] = []

  constructor(clock: { now(): Instant }) {
    this.#clock = clock
  }

  readonly report: ReportProgress = (step, amount) => {
    const now = this.#clock.now()
    if (this.#step?.name !== step) {
      this.end()
      this.#step = { name: step, since: now }
    }
    if (!amount) return
    const { doneBytes, totalBytes } = amount
    // If the count has fallen, the step was retried from the beginning, and the earlier samples no longer apply.
    if (doneBytes < (this.#amount?.doneBytes ?? 0)) this.#samples = []
    // Once the estimated total has been exceeded, the total counts as unknown.
    this.#amount = { ...amount, totalBytes: totalBytes && doneBytes <= totalBytes ? totalBytes : null }
    const last = this.#samples.at(-1)
    if (!last || (doneBytes > last.doneBytes && elapsedMs(last.at, now) >= SAMPLE_EVERY_MS))
      this.#samples.push({ at: now, doneBytes })
    while (this.#samples.length > SAMPLES_MIN && elapsedMs(this.#samples[0]?.at ?? now, now) > WINDOW_MS)
      this.#samples.shift()
  }

  end(): void {
    this.#step = null
    this.#amount = null
    this.#samples = []
  }

  /** `null`: no step is running. The rate falls while no measurement advances. */
  get current(): WorkProgress | null {
    if (!this.#step) return null
    const now = this.#clock.now()
    const [first] = this.#samples
    const ms = first ? elapsedMs(first.at, now) : 0
    const gained = (this.#amount?.doneBytes ?? 0) - (first?.doneBytes ?? 0)
    return {
      step: this.#step.name,
      elapsedMs: Math.round(elapsedMs(this.#step.since, now)),
      amount: this.#amount,
      bytesPerSecond: ms < SAMPLE_EVERY_MS ? null : Math.round((gained / ms) * 1000),
    }
  }
}

/** The finished share of the step, from 0 to 1; `null`: the total is unknown. */
export function shareDone({ amount }: WorkProgress): number | null {
  return amount?.totalBytes ? Math.min(1, amount.doneBytes / amount.totalBytes) : null
}

function leftMs({ amount, bytesPerSecond }: WorkProgress): number | null {
  if (!amount?.totalBytes || !bytesPerSecond) return null
  return (Math.max(0, amount.totalBytes - amount.doneBytes) / bytesPerSecond) * 1000
}

/** Gives a text such as `1.2 GB of 4.8 GB (25%), 80 MB/s, 45 s left`, `1.2 GB, total unknown, 80 MB/s` or `12 s so far, total unknown`. */
export function progressText(progress: WorkProgress): string {
  const { amount, bytesPerSecond } = progress
  if (!amount) return `${spanText(progress.elapsedMs)} so far, total unknown`
  const [share, left] = [shareDone(progress), leftMs(progress)]
  const text = amount.unit ? (count: number): string => `${count} file${count === 1 ? '' : 's'}` : bytesText
  const of = share === null ? ', total unknown' : ` of ${text(amount.totalBytes ?? 0)} (${Math.floor(share * 100)}%)`
  const rate = bytesPerSecond === null ? '' : `, ${text(bytesPerSecond)}/s`
  return `${text(amount.doneBytes)}${of}${rate}${left === null ? '' : `, ${spanText(left)} left`}`
}

/** The schema `WorkProgress` of the REST API. */
export function progressDocument(progress: WorkProgress): JsonObject {
  const left = leftMs(progress)
  const unit = progress.amount?.unit ?? 'bytes'
  return {
    step: progress.step,
    elapsed_ms: progress.elapsedMs,
    // The fields for bytes are always present. The computed keys below overwrite them, or add the fields for files.
    done_bytes: null,
    total_bytes: null,
    bytes_per_second: null,
    [`done_${unit}`]: progress.amount?.doneBytes ?? null,
    [`total_${unit}`]: progress.amount?.totalBytes ?? null,
    [`${unit}_per_second`]: progress.bytesPerSecond,
    seconds_left: left === null ? null : Math.round(left / 1000),
  }
}

const figure = () => s.orNull(v.pipe(s.finite, v.minValue(0)))
const amountOf = (doneBytes: number | null, totalBytes: number | null): Amount | null =>
  doneBytes === null ? null : { doneBytes, totalBytes: totalBytes || null }

/** What `progressDocument` writes. */
export const WorkProgress = s.lazy(() =>
  v.pipe(
    s.snakeCase({
      step: s.line(200),
      elapsedMs: figure(),
      doneBytes: figure(),
      totalBytes: figure(),
      bytesPerSecond: figure(),
      doneFiles: figure(),
      totalFiles: figure(),
      filesPerSecond: figure(),
    }),
    v.transform((given): WorkProgress => {
      const files = amountOf(given.doneFiles, given.totalFiles)
      return {
        step: given.step,
        elapsedMs: given.elapsedMs ?? 0,
        amount: files ? { ...files, unit: 'files' } : amountOf(given.doneBytes, given.totalBytes),
        bytesPerSecond: files ? given.filesPerSecond : given.bytesPerSecond,
      }
    }),
  ),
)

export const RunningWork = s.lazy(() =>
  v.intersect([s.object({ operation: s.line(1000, s.nonEmptyText) }), WorkProgress]),
)

export const parseWorkProgress = s.reader(WorkProgress)

export function parseAmount(document: Json | undefined): Amount | null {
  const { doneBytes, totalBytes } = s.readFields(s.snakeCase({ doneBytes: figure(), totalBytes: figure() }), document)
  return amountOf(doneBytes, totalBytes)
}

/** A line of `pg_basebackup --progress`: `  2048/40960 kB (5%), 0/1 tablespace`. `null`: another line. */
export function parseBaseBackupLine(line: string): Amount | null {
  const found = /^\s*(\d+)\/(\d+) kB \(\d+%\), \d+\/\d+ tablespaces?/.exec(line)
  if (!found) return null
  const [doneBytes, total] = found.slice(1).map((kilobytes) => Number(kilobytes) * 1024) as [number, number]
  // The total is an estimate from before the copy, and the database may grow meanwhile. It is 0 if no estimate was made.
  return { doneBytes, totalBytes: total === 0 ? null : Math.max(total, doneBytes) }
}
