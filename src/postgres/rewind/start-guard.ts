import { join } from 'node:path'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { emptyPlaces } from '../clone/outside-places.ts'
import type { Context } from '../context.ts'
import { moveDataDirectoryAside } from '../data-change/move-aside.ts'
import { removeDataDirectory } from '../data-change/remove.ts'
import { errorText, exists } from '../files.ts'
import { signalProcess } from '../processes/process-table.ts'
import { orphanedTools, rewindState } from '../unfinished-work.ts'

/** How long a half-rewound directory waits for a second rewind before it is given up in favour of a copy. */
const PATIENCE_MS = 60_000
const ORPHAN_LIMIT_MS = 10_000
const ORPHAN_POLL_MS = 50

type GuardContext = Pick<Context, 'config' | 'note' | 'clock' | 'log' | 'problems'>

/** Keeps a data directory from being started that a killed agent left unfinished. */
export class StartGuard {
  readonly #context: GuardContext
  #refusedSince: Instant | null = null

  constructor(context: GuardContext) {
    this.#context = context
  }

  get #dataDir(): string {
    return this.#context.config().postgresql.dataDir
  }

  /**
   * Sees to what an earlier agent left behind: ends its tools, removes a partial copy, clears the note of a rewind that
   * has not written anything. Cheap when there is nothing. @throws where a step fails; the note then stays
   */
  async tidyUp(): Promise<void> {
    const { log, note } = this.#context
    const dataDir = this.#dataDir
    const work = await note().read()
    if (!work) return
    await this.#endOrphans()
    if (work.kind === 'copy') {
      log.warning(`${dataDir} was never finished, or not removed to the end`)
      await note().confirm()
      await this.#clearAway()
      await emptyPlaces(work.places ?? [], log)
      await note().remove()
    } else if ((await rewindState(dataDir, work)) === 'untouched') {
      log.info(`pg_rewind was cut off before it changed anything in ${dataDir}`)
      await note().remove()
    }
  }

  /** Makes room for a copy. @throws where the data stay, and their note with them */
  async giveUpRewind(): Promise<void> {
    await this.#context.note().confirm()
    await this.#moveAside('half rewound')
    await this.#context.note().remove()
    this.#refusedSince = null
  }

  async #moveAside(what: string): Promise<void> {
    const { log, problems } = this.#context
    await moveDataDirectoryAside(this.#dataDir, log).catch((error: unknown) => {
      const text = `${this.#dataDir} is ${what}, and cannot be moved aside: ${errorText(error)}. Nothing was deleted. Once another member leads, matriarchctl reinit replaces it`
      problems.report('cannot_start', `PostgreSQL cannot be started: ${text}`)
      throw new Error(text)
    })
    problems.report('cannot_start', null)
  }

  /**
   * Why the server must not be started now; `null`: it may.
   * @param following there is somebody to follow, so a copy could be made instead
   */
  async startForbidden(following: boolean): Promise<string | null> {
    const { clock, note, problems } = this.#context
    const dataDir = this.#dataDir
    const before = await note().read()
    if (!before) {
      this.#refusedSince = null
      return null
    }
    await this.tidyUp()
    if (before.kind === 'copy') return `${dataDir} was not started: it was never finished`
    if (!(await note().read())) return null
    this.#refusedSince ??= clock.now()
    const refusal = `${dataDir} was not started: pg_rewind was cut off while it was changing it`
    const mayResume =
      elapsedMs(this.#refusedSince, clock.now()) < PATIENCE_MS && (await rewindState(dataDir, before)) === 'resumable'
    if (!following || mayResume) {
      problems.report('cannot_start', `${refusal}. It needs a leader to rewind or copy from`)
      return refusal
    }
    await this.giveUpRewind()
    return `${refusal}; it was moved aside to make room for a copy`
  }

  async #endOrphans(): Promise<void> {
    const { clock, log } = this.#context
    const deadline = clock.now() + ORPHAN_LIMIT_MS
    for (;;) {
      const orphans = orphanedTools(this.#dataDir)
      if (orphans.length === 0) return
      for (const pid of orphans) {
        log.warning(`Ending process ${pid}, which an earlier agent left working on ${this.#dataDir}`)
        signalProcess(pid, 'SIGKILL')
      }
      if (clock.now() > deadline) throw new Error(`processes ${orphans.join(', ')} cannot be ended`)
      await clock.sleep(ORPHAN_POLL_MS, new AbortController().signal)
    }
  }

  /**
   * What is unfinished has no pg_control: copies get it last, removals take it first. Where there is one, somebody may
   * have put a good data directory in the place of ours, and it is not for us to delete.
   */
  async #clearAway(): Promise<void> {
    const isWhole = await exists(join(this.#dataDir, 'global', 'pg_control'))
    await (isWhole ? this.#moveAside('an unfinished copy') : removeDataDirectory(this.#dataDir, this.#context.log))
  }
}
