import { elapsedMs, type Instant } from '../../../cluster/time.ts'
import { scratchDirectories, withScratchFolder } from '../../../files/scratch.ts'
import { inTime } from '../../../ports/clock.ts'
import type { Context } from '../../context.ts'
import type { Setting, SettingTrialResult } from '../../core/settings-plan.ts'
import { printSettings } from '../files/layout.ts'

/** After a trial without an answer, no other is started for this long. */
const RETRY_MS = 60_000

/**
 * One invalid line in postgresql.conf can keep a server from starting. So this tests settings by letting the program `postgres` read them before a
 * server gets them. The settings are passed in a separate file, so a fault in the user's files cannot change the answer, and no secret shows in the
 * process list.
 */
export class SettingTrials {
  readonly #parts: Pick<Context, 'clock' | 'commands'>
  readonly #matchesDataVersion: (signal: AbortSignal) => Promise<boolean>
  /** The answers of the `postgres` program. Each key consists of a setting's name and its value. */
  readonly #answers = new Map<string, SettingTrialResult>()
  #isTrialRunning = false
  /** When a trial last ended without an answer. */
  #failedAt: Instant | null = null

  /** @param matchesDataVersion whether the program has the major version of the data, without which its answers mean nothing */
  constructor(
    parts: Pick<Context, 'clock' | 'commands'>,
    matchesDataVersion: (signal: AbortSignal) => Promise<boolean>,
  ) {
    this.#matchesDataVersion = matchesDataVersion
    this.#parts = parts
  }

  /** Drops cached answers. They can become outdated, because they depend on the host, for example on its locales and on the installed version. */
  forget(which: 'all' | 'refusals'): void {
    this.#failedAt = null
    for (const [key, answer] of this.#answers) if (which === 'all' || answer !== 'accepted') this.#answers.delete(key)
  }

  /**
   * Returns the answers that are known for these settings, by lower-case name. Only the caller that starts a trial waits for it, for at most
   * `waitMs`. An answer that comes later is cached for the next call.
   */
  async resultsFor(
    settings: readonly Setting[],
    waitMs: number,
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, SettingTrialResult>> {
    const answerTo = (one: Setting): SettingTrialResult | undefined => this.#answers.get(keyOf(one))
    const untried = settings.filter((one) => answerTo(one) === undefined)
    const { clock } = this.#parts
    const isBackingOff = this.#failedAt !== null && elapsedMs(this.#failedAt, clock.now()) < RETRY_MS
    if (untried.length > 0 && !this.#isTrialRunning && !isBackingOff) {
      this.#isTrialRunning = true
      const accepted = settings.filter((one) => answerTo(one) === 'accepted')
      const asking = this.#matchesDataVersion(signal)
        .then((fits) => (fits ? this.#bisect(accepted, untried, signal) : undefined))
        // Without an answer, the built-in table of parameters decides alone.
        .catch(() => undefined)
        .finally(() => {
          this.#isTrialRunning = false
          if (untried.some((one) => answerTo(one) === undefined)) this.#failedAt = clock.now()
        })
      await inTime(clock, waitMs, asking)
    }
    const answers = new Map<string, SettingTrialResult>()
    for (const one of settings) {
      const answer = answerTo(one)
      if (answer) answers.set(one.name.toLowerCase(), answer)
    }
    return answers
  }

  /**
   * Finds the refused settings of `untried` by bisection, because not every error names its setting, and some values are refused only together.
   * @param accepted settings that the `postgres` program accepts together; the accepted ones of `untried` are appended
   */
  async #bisect(accepted: Setting[], untried: readonly Setting[], signal: AbortSignal): Promise<void> {
    const answer = await this.#runPostgresWith([...accepted, ...untried], signal)
    if (answer !== 'accepted' && untried.length > 1) {
      await this.#bisect(accepted, untried.slice(0, untried.length >> 1), signal)
      return this.#bisect(accepted, untried.slice(untried.length >> 1), signal)
    }
    // A refusal is blamed on the one untried setting only if `postgres` accepts the other settings without it.
    if (answer === 'accepted') accepted.push(...untried)
    else if ((await this.#runPostgresWith(accepted, signal)) !== 'accepted')
      throw new Error('postgres fails for another reason')
    for (const one of untried) this.#answers.set(keyOf(one), answer)
  }

  /** Lets `postgres -C` read a file with these settings. It exits with 1 if it refuses one, and any other failure is thrown. */
  async #runPostgresWith(settings: readonly Setting[], signal: AbortSignal): Promise<SettingTrialResult> {
    // `/dev/shm` is preferred, because the temporary directory may be on a disk that hangs.
    const places = ['/dev/shm', ...scratchDirectories()]
    const files = { 'postgresql.conf': printSettings(settings) }
    const { code, stderr } = await withScratchFolder({ prefix: 'matriarch-settings-', files, places }, (folder) =>
      this.#parts.commands.tool('postgres', ['-C', 'port', '-D', folder], { signal }),
    )
    if (code === 0) return 'accepted'
    if (code !== 1) throw new Error('postgres has not judged the settings')
    if (stderr.includes('unrecognized configuration parameter')) return 'unknown name'
    return stderr.includes('cannot be changed') ? 'read-only' : 'refused value'
  }
}

const keyOf = ({ name, value }: Setting): string => `${name.toLowerCase()}=${value}`
