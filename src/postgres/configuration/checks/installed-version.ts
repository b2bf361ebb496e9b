import { elapsedMs, type Instant } from '../../../cluster/time.ts'
import { withBudget } from '../../../ports/clock.ts'
import type { PendingRestart } from '../../../ports/postgres-settings.ts'
import type { Context } from '../../context.ts'
import type { BinaryFacts } from '../../tools/binary-facts.ts'
import { majorOf, type ServerVersion, UNKNOWN_VERSION } from '../../version.ts'

const ASK_LIMIT_MS = 10_000
/** Without `bin_dir` each check runs `postgres`, so checks are this far apart. With `bin_dir` a check is one stat() until the file is replaced. */
const PATH_PAUSE_MS = 60_000

/** Notices a minor update of PostgreSQL, or the rollback of one, that the running server does not have yet. */
export class InstalledVersion {
  readonly #context: Pick<Context, 'clock' | 'config'>
  readonly #binary: Pick<BinaryFacts, 'version'>
  #version = UNKNOWN_VERSION
  /** The version that ran at the last check. A server that has been restarted into another one proves that check outdated. */
  #runningAtCheck = UNKNOWN_VERSION
  #askedAt: Instant | null = null
  #isAsking = false

  constructor(context: Pick<Context, 'clock' | 'config'>, binary: Pick<BinaryFacts, 'version'>) {
    this.#context = context
    this.#binary = binary
  }

  /** Another major version is no reason for a restart: it cannot start on this data directory. */
  pendingRestart(running: ServerVersion): PendingRestart {
    const installed = this.#version
    if (installed === running || running !== this.#runningAtCheck || majorOf(installed) !== majorOf(running)) return {}
    return { server_version: { old_value: printed(running), new_value: printed(installed) } }
  }

  /** The cycle does not await this call. */
  async refresh(running: ServerVersion, signal: AbortSignal): Promise<void> {
    const { clock, config } = this.#context
    const pauseMs = config().postgresql.binDir === '' && running === this.#runningAtCheck ? PATH_PAUSE_MS : 0
    if (this.#isAsking || (this.#askedAt !== null && elapsedMs(this.#askedAt, clock.now()) < pauseMs)) return
    this.#isAsking = true
    this.#askedAt = clock.now()
    try {
      this.#version = await withBudget(clock, ASK_LIMIT_MS, signal, (budget) => this.#binary.version(budget.signal))
      this.#runningAtCheck = running
    } finally {
      this.#isAsking = false
    }
  }
}

const printed = (version: ServerVersion): string => `${majorOf(version) / 10_000}.${version % 100}`
