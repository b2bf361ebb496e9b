/**
 * If a former primary's WAL cannot be archived at once, it is copied out of `pg_wal`, where a rewind or a standby would remove it, and is archived
 * later. The copies are in `<diverged_wal.dir>/unarchived-<system identifier>`. The folder looks like `pg_wal`, because pgBackRest's asynchronous
 * mode and WAL-G read the `archive_status` files beside a segment.
 *
 * Invariant: a file there has a `.ready` mark only once it is whole, and both are deleted only when the archive has the segment. A mark without a
 * copy stands for a segment that only another member may have.
 */
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdir, rename, rm, stat, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { bytesText } from '../../cluster/text/quantities.ts'
import { checkOwnFolder, ownFolder } from '../../files/own-folder.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import { withBudget } from '../../ports/clock.ts'
import type { ConfigurationFiles } from '../configuration/configuration-files.ts'
import type { Context } from '../context.ts'
import { peekSystemIdentifier } from '../control-data.ts'
import { copyDurably, saveLimit } from '../diverged/saved-wal.ts'
import { errorText, exists, syncDirectory } from '../files.ts'
import { valueOf } from '../parameters.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { fetchFromArchive } from '../restore-command/fetch.ts'
import { archiveCommand, archiveSegment, archiveStatusPath, rangeText, readySegments } from '../wal/archive.ts'

export interface CopiesParts extends Pick<Context, 'config' | 'commands' | 'clock' | 'log'> {
  readonly server: Pick<WatchedServer, 'role' | 'state' | 'watchSignal'>
  readonly files: Pick<ConfigurationFiles, 'inForce'>
}

/** The limit for one segment can be generous, because nothing waits for this archiving. */
const ARCHIVE_MS = 300_000
/** A pass ends after this many refusals, because the whole archive is probably down. The next pass begins with the segment after them. */
const FAILURES_IN_ONE_PASS = 3
const FIRST_PAUSE_MS = 1000
/** The copies are offered again after this pause at the latest, so that a repaired archive soon gets them. */
const LONGEST_PAUSE_MS = 60_000
/** The backlog is reported only after this time, because a working archive takes a few segments in less. */
const REPORT_AFTER_MS = 10_000

/** What the archive still lacks: segments with a copy in the folder, and those that this member does not have. */
export interface Unarchived {
  readonly folder: string
  readonly copies: readonly string[]
  readonly missing: readonly string[]
}

export class WalCopies {
  readonly #parts: CopiesParts
  readonly #report: (left: Unarchived) => void
  #isArchiving = false
  #isPassRequested = false
  #lastRefused = ''

  constructor(parts: CopiesParts, report: (left: Unarchived) => void) {
    this.#parts = parts
    this.#report = report
  }

  get restoreCommand(): string | null {
    return valueOf(this.#parts.files.inForce.recoveryConf, 'restore_command') || null
  }

  async #folder(): Promise<string | null> {
    const { postgresql, divergedWal } = this.#parts.config()
    const system = await peekSystemIdentifier(postgresql.dataDir)
    return system && join(divergedWal.dir, `unarchived-${system}`)
  }

  async #makeFolder(): Promise<string> {
    const { dir } = this.#parts.config().divergedWal
    const folder = await this.#folder()
    if (folder === null) throw new Error('the control file cannot be read')
    await mkdir(dir, { recursive: true, mode: 0o700 })
    await ownFolder(join(await ownFolder(folder, 'write'), 'archive_status'), 'write')
    await syncDirectory(dir)
    return folder
  }

  /**
   * Copies segments out of `pg_wal`, oldest first. @param onSaved is called for each one once its `.ready` mark is written
   * @throws where there is no room for all, or one cannot be copied
   */
  async save(names: readonly string[], signal: AbortSignal, onSaved: (name: string) => unknown): Promise<void> {
    const wal = walFolder(this.#parts.config().postgresql.dataDir)
    const folder = await this.#makeFolder()
    const { bavail, bsize } = await statfs(folder)
    const { size } = await stat(join(wal, names.at(-1) ?? ''))
    if (names.length * size > saveLimit(Number.POSITIVE_INFINITY, bavail * bsize).bytes)
      throw new Error(`the disk of diverged_wal.dir has only ${bytesText(bavail * bsize)} free`)
    this.#parts.log.info(`Copying ${rangeText(names)} to ${folder}, to archive it from there`)
    for (const name of names) {
      const copy = join(folder, name)
      if (!((await exists(copy)) && (await exists(archiveStatusPath(folder, name, 'ready'))))) {
        await copyDurably(join(wal, name), `${copy}.new`, signal)
        // A running server renames a segment before it recycles it. So the copy is intact only if the segment still has its name.
        await ((await exists(join(wal, name))) ? rename(`${copy}.new`, copy) : rm(`${copy}.new`))
        await this.#writeReadyMark(folder, name)
      }
      await onSaved(name)
    }
  }

  /** Saves a segment that PostgreSQL no longer needs by renaming it, which takes no room. @throws if `pg_wal` is on another file system */
  async move(name: string): Promise<void> {
    const wal = walFolder(this.#parts.config().postgresql.dataDir)
    const folder = await this.#makeFolder()
    // The mark comes first, so that a crash leaves no segment without one.
    await this.#writeReadyMark(folder, name)
    await rename(join(wal, name), join(folder, name))
    await syncDirectory(folder)
    await rm(archiveStatusPath(wal, name, 'ready'), { force: true })
  }

  /** Writes a `.ready` mark without a copy for segments that this member does not have. They are reported until they appear in the archive. */
  async markMissing(names: readonly string[]): Promise<void> {
    for (const name of names) await this.#writeReadyMark(await this.#makeFolder(), name)
  }

  async #writeReadyMark(folder: string, name: string): Promise<void> {
    await syncDirectory(folder)
    await writeFile(archiveStatusPath(folder, name, 'ready'), '')
    await syncDirectory(join(folder, 'archive_status'))
  }

  /** Archives copies until none is left, including those of an earlier agent. Never throws. */
  async archive(): Promise<void> {
    const { clock, server, log } = this.#parts
    this.#isPassRequested = true
    if (this.#isArchiving) return
    this.#isArchiving = true
    for (let pauseMs = FIRST_PAUSE_MS; !server.watchSignal.aborted; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
      this.#isPassRequested = false
      const isDone = await this.#archiveOnce(server.watchSignal).catch((error: unknown) => {
        log.warning(`The saved WAL cannot be archived: ${errorText(error)}`)
        return false
      })
      if (isDone && !this.#isPassRequested) break
      await clock.sleep(pauseMs, server.watchSignal)
    }
    this.#isArchiving = false
  }

  /** @returns whether nothing is left */
  async #archiveOnce(signal: AbortSignal): Promise<boolean> {
    const { clock, config } = this.#parts
    const folder = await this.#folder()
    // The folder's name needs the system identifier, which is unknown while the data directory is being made anew. Copies may exist all the same,
    // unless `diverged_wal.dir` itself is missing.
    if (folder === null) return !(await exists(config().divergedWal.dir))
    const names = await readySegments(folder)
    const passEnded = new AbortController()
    try {
      if (names.length === 0) return true
      void clock
        .sleep(REPORT_AFTER_MS, passEnded.signal)
        .then(() => (passEnded.signal.aborted ? undefined : this.#reportRemaining(folder)))
      await checkOwnFolder(folder, 'write')
      const command = await archiveCommand(this.#parts, signal)
      let failures = 0
      const isAfterRefused = (name: string): boolean => name > this.#lastRefused
      for (const name of [...names.filter(isAfterRefused), ...names.filter((one) => !isAfterRefused(one))]) {
        const hasCopy = await exists(join(folder, name))
        if (await this.#archiveOrFind(hasCopy ? command : null, folder, name, signal)) continue
        if (!hasCopy || ++failures < FAILURES_IN_ONE_PASS) continue
        this.#lastRefused = name
        break
      }
      return (await readySegments(folder)).length === 0
    } finally {
      passEnded.abort()
      await this.#reportRemaining(folder)
    }
  }

  async #reportRemaining(folder: string): Promise<void> {
    const names = await readySegments(folder)
    const hasCopy = await Promise.all(names.map((name) => exists(join(folder, name))))
    this.#report({ folder, copies: names.filter((_, i) => hasCopy[i]), missing: names.filter((_, i) => !hasCopy[i]) })
  }

  /**
   * Archives one segment, or else looks for it in the archive. Once it is there, its mark and its copy are deleted.
   * @param command `null`: the segment is not archived, only looked for
   * @returns whether the archive has the segment
   */
  async #archiveOrFind(command: string | null, folder: string, name: string, signal: AbortSignal): Promise<boolean> {
    const { clock, log } = this.#parts
    const failure =
      command &&
      (await withBudget(clock, ARCHIVE_MS, signal, (budget) =>
        archiveSegment(this.#parts, command, name, budget.signal, folder),
      ))
    if ((command === null || failure !== null) && !(await this.#isInArchive(folder, name, signal))) {
      if (failure) log.warning(failure)
      return false
    }
    await rm(archiveStatusPath(folder, name, 'ready'), { force: true })
    await rm(join(folder, name), { force: true })
    log.info(`The archive has WAL segment ${name} now`)
    return true
  }

  /** Another member, or a call that was cut off, may have archived the segment already, and many archive commands fail for a file that exists. */
  async #isInArchive(folder: string, name: string, signal: AbortSignal): Promise<boolean> {
    const command = this.#parts.server.state === 'running' ? this.restoreCommand : null
    if (command === null) return false
    const copy = join(folder, name)
    const matchesCopy = async (path: string): Promise<boolean> =>
      !(await exists(copy)) || (await digest(path)) === (await digest(copy))
    const fetched = await fetchFromArchive(this.#parts, { command, name }, matchesCopy, signal)
    return fetched.kind === 'delivered' && fetched.value
  }
}

async function digest(path: string): Promise<string> {
  const hash = createHash('sha256')
  for await (const chunk of createReadStream(path)) hash.update(chunk as Buffer)
  return hash.digest('hex')
}
