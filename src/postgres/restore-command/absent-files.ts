import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'

/** An answer counts for this long after it was asked for. */
export const FRESH_MS = 5000
/** A question is repeated after this time, so that the new answer is there before the old one expires. */
const REPEAT_MS = 2000

interface Answer {
  askedAt: Instant
  isAsking: boolean
  /** When the question was asked that found the file absent; `null`: the last answer was another, or there is none yet. */
  absentAt: Instant | null
}

/**
 * A promotion asks the archive again and again for the same two files, one call after the other. The agent asks for each once, side by side and as
 * early as it can. Nothing waits for it: until it has the answers, PostgreSQL goes on asking by itself.
 */
export class AbsentFiles {
  readonly #clock: Pick<Clock, 'now'>
  readonly #isAbsent: (name: string) => Promise<boolean>
  readonly #onAnswer: () => void
  readonly #answers = new Map<string, Answer>()

  constructor(clock: Pick<Clock, 'now'>, isAbsent: (name: string) => Promise<boolean>, onAnswer: () => void) {
    this.#clock = clock
    this.#isAbsent = isAbsent
    this.#onAnswer = onAnswer
  }

  /** Asks in the background for those of the files that were not asked for just now. */
  ask(names: readonly string[]): void {
    const now = this.#clock.now()
    for (const [name, { isAsking, askedAt }] of this.#answers)
      if (!isAsking && elapsedMs(askedAt, now) >= FRESH_MS) this.#answers.delete(name)
    for (const name of names) {
      const known = this.#answers.get(name)
      if (known && (known.isAsking || elapsedMs(known.askedAt, now) < REPEAT_MS)) continue
      const answer: Answer = { askedAt: now, isAsking: true, absentAt: known?.absentAt ?? null }
      this.#answers.set(name, answer)
      void this.#isAbsent(name)
        .catch(() => false)
        .then((isAbsent) => {
          answer.isAsking = false
          answer.absentAt = isAbsent ? now : null
          this.#onAnswer()
        })
    }
  }

  areAbsent(names: readonly string[]): boolean {
    return names.every((name) => {
      const at = this.#answers.get(name)?.absentAt ?? null
      return at !== null && elapsedMs(at, this.#clock.now()) < FRESH_MS
    })
  }
}
