import type { Clock } from '../../ports/clock.ts'
import { fatalLine } from './fatal-line.ts'
import { collectorFiles, copiedStderr, readableFile, stderrOf, tailOf } from './log-files.ts'
import { type CopyFiles, copyFiles, prepareRelay, removeCopy, withRelay } from './stderr-copy.ts'

/** The relay and the logging collector write the last lines after the server has exited, so the agent reads the log several times. */
const DRAIN = { reads: 10, pauseMs: 100 }
const OWN_STDERR = stderrOf('self')

/**
 * Finds out why a start has failed, from what PostgreSQL has logged since that start: on its stderr, and in the files of its logging collector. If
 * the agent cannot read its own stderr back, as under systemd, a relay process keeps a copy of the server's (stderr-copy.ts).
 */
export class StartLog {
  readonly #dataDir: string
  readonly #sizesBefore: ReadonlyMap<string, number>
  /** `null`: the server needs no relay, because the agent's stderr is a file that it can read, or there is no place for a copy. */
  readonly #copy: CopyFiles | null

  private constructor(dataDir: string, sizesBefore: ReadonlyMap<string, number>, copy: CopyFiles | null) {
    this.#dataDir = dataDir
    this.#sizesBefore = sizesBefore
    this.#copy = copy
  }

  static async before(dataDir: string): Promise<StartLog> {
    const sizes = new Map<string, number>()
    for (const path of [OWN_STDERR, ...(await collectorFiles(dataDir).catch(() => [])).map((one) => one.path)]) {
      const found = await readableFile(path)
      if (found) sizes.set(path, found.size)
    }
    const copy = sizes.has(OWN_STDERR) ? null : await copyFiles(dataDir)
    if (copy) await prepareRelay(copy)
    return new StartLog(dataDir, sizes, copy)
  }

  /** @param launch spawns the server at once, with that stderr */
  attach<T>(launch: (stderr: number | 'inherit') => T): T {
    return this.#copy ? withRelay(this.#copy, launch) : launch('inherit')
  }

  /** Why the server has exited; `null`: it has not logged that where the agent can read it. */
  async failure(clock: Clock, signal: AbortSignal): Promise<string | null> {
    for (let reads = 0; reads < DRAIN.reads && !signal.aborted; reads++) {
      await clock.sleep(DRAIN.pauseMs, signal)
      const reason = await this.#reason().catch(() => null)
      if (reason !== null) return reason
    }
    return null
  }

  async #reason(): Promise<string | null> {
    const added = (path: string): Promise<string | null> => tailOf(path, this.#sizesBefore.get(path))
    for (const { format, path } of await collectorFiles(this.#dataDir).catch(() => [])) {
      const fatal = fatalLine((await added(path)) ?? '', format)
      if (fatal !== null) return fatal
    }
    const stderr = (this.#copy ? await copiedStderr(this.#dataDir) : await added(OWN_STDERR)) ?? ''
    // The postmaster's first checks of its parameters bypass the log, and have no severity.
    return fatalLine(stderr) ?? /^postgres: .{1,200}/m.exec(stderr)?.[0] ?? null
  }

  /** Removes the copy of stderr, which nobody needs after a clean shutdown. */
  async discard(): Promise<void> {
    if (this.#copy) await removeCopy(this.#copy)
  }
}
