import {
  type Amount,
  ProgressMeter,
  parseBaseBackupLine,
  progressText,
  type RunningWork,
} from '../../cluster/reports/work-progress.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'

/** A long copy logs its progress at this interval. */
const LOG_EVERY_MS = 30_000

/** Tracks the progress of the base backup that creates this replica, for the REST API and the log. */
export class BackupProgress {
  readonly #log: Log
  readonly #clock: Clock
  readonly #meter: ProgressMeter
  #loggedAt: Instant

  constructor(clock: Clock, log: Log) {
    this.#clock = clock
    this.#log = log
    this.#meter = new ProgressMeter(clock)
    this.#loggedAt = clock.now()
  }

  get current(): Amount | null {
    return this.#meter.current?.amount ?? null
  }

  get running(): RunningWork | null {
    const progress = this.#meter.current
    return progress && { operation: 'creating replica', ...progress }
  }

  begin(method: string): void {
    this.#meter.end()
    this.#meter.report(method)
    this.#loggedAt = this.#clock.now()
  }

  end(): void {
    this.#meter.end()
  }

  /** @returns false if the line is not a progress report */
  read(line: string): boolean {
    const amount = parseBaseBackupLine(line)
    if (amount) this.report(amount)
    return amount !== null
  }

  report(amount: Amount): void {
    const step = this.#meter.current?.step
    if (step === undefined) return
    this.#meter.report(step, amount)
    const [now, progress] = [this.#clock.now(), this.#meter.current]
    if (!progress || elapsedMs(this.#loggedAt, now) < LOG_EVERY_MS) return
    this.#loggedAt = now
    this.#log.info(`${step}: ${progressText(progress)}`)
  }
}
