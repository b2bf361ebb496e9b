/**
 * The WAL that a stopped primary had not archived. pg_rewind deletes it, and a standby recycles it without archiving it.
 *
 * Invariant: a segment loses its `.ready` mark only when the archive has it, or when a synced copy outside the data directory has the
 * mark instead. That copy is deleted only when the archive has it.
 */
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdir, rename, rm, stat, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { bytesText } from '../../cluster/quantities.ts'
import { later } from '../../cluster/time.ts'
import { checkOwnFolder, ownFolder } from '../../files/own-folder.ts'
import { withBudget } from '../../ports/clock.ts'
import type { ConfigurationFiles } from '../configuration/configuration-files.ts'
import { valueOf } from '../configuration/parameters.ts'
import type { Context } from '../context.ts'
import { peekClusterState, peekSystemIdentifier } from '../control-data.ts'
import { type LocalDataDirectory, walDirectory } from '../data-directory.ts'
import { copyDurably, saveLimit } from '../diverged/saved-wal.ts'
import { errorText, exists, syncDirectory } from '../files.ts'
import { fetchFromArchive } from '../restore-command/fetch.ts'
import type { WatchedServer } from '../watched-server.ts'
import { archiveCommand, archiveReadySegments, archiveSegment, readySegments } from './archive.ts'

export interface BacklogParts extends Pick<Context, 'config' | 'commands' | 'clock' | 'log' | 'problems'> {
  readonly server: Pick<WatchedServer, 'role' | 'state' | 'life'>
  readonly files: Pick<ConfigurationFiles, 'inForce'>
  readonly dataDirectory: Pick<LocalDataDirectory, 'path' | 'hasBackupLabel'>
}

/** The server stays down meanwhile, and the cluster may need it. */
const BEFORE_START_MS = 5000
/** For one file, while the server is down. */
export const ARCHIVE_FILE_MS = 60_000
/** For one copy. Nothing waits for it. */
const COPY_ARCHIVE_MS = 300_000
/** One segment that the archive refuses must not hold up the others. */
const FAILURES_IN_ONE_PASS = 3
const LOOK_MS = 1000
const LONGEST_PAUSE_MS = 60_000
/** Nothing here learns of the backup that makes a gap harmless. */
const GAP_REPORT_MS = 24 * 3_600_000

const mark = (wal: string, name: string, as: 'ready' | 'done'): string => join(wal, 'archive_status', `${name}.${as}`)
const range = (names: readonly string[]): string =>
  names.length > 1 ? `${names[0]} to ${names.at(-1)}` : `${names[0]}`

export class ArchiveBacklog {
  readonly #parts: BacklogParts
  #isArchivingCopies = false
  #hasNewCopies = false
  /** The texts of the one problem: about segments that are only in `pg_wal`, and about the copies. */
  #unsaved: { readonly text: string } | null = null
  #waiting: string | null = null

  constructor(parts: BacklogParts) {
    this.#parts = parts
  }

  get #wal(): string {
    return walDirectory(this.#parts.dataDirectory.path)
  }

  /** Before the server starts as a standby. The marks in a copy of the primary, or after a rewind, are another server's. */
  async beforeFollowing(signal: AbortSignal): Promise<void> {
    const { dataDirectory } = this.#parts
    const state = await peekClusterState(dataDirectory.path)
    if (state === null || state === 'in archive recovery' || state === 'shut down in recovery') return
    if (!(await dataDirectory.hasBackupLabel())) await this.secure(signal)
  }

  /** Archives the backlog of the stopped server, or copies it for later. @returns why some of it is still only in `pg_wal` */
  async secure(signal: AbortSignal): Promise<string | null> {
    const { log } = this.#parts
    const left = await this.#archiveFor(BEFORE_START_MS, signal)
    if (left.length === 0) return null
    if (signal.aborted) return 'the archiving of its WAL was cancelled'
    try {
      await this.#copy(left, signal)
      return null
    } catch (error) {
      const rest = await this.#inWal()
      const reason = `WAL is neither archived nor saved (${range(rest)}): ${errorText(error)}`
      const text = `${reason}. Repair archive_command. If PostgreSQL recycles it first, the archive has a gap: take a new backup`
      if (this.#unsaved?.text !== text) log.error(text)
      if (rest[0] !== undefined) void this.#reportUnsaved(rest[0], text)
      return reason
    } finally {
      void this.archiveCopies()
    }
  }

  /** As `secure`, with more time for a slow archive: the rewind that follows destroys what is left. */
  async beforeRewind(signal: AbortSignal): Promise<string | null> {
    const reason = await this.secure(signal)
    return reason !== null && (await this.#archiveFor(ARCHIVE_FILE_MS, signal)).length > 0 ? reason : null
  }

  /** @returns the segments that are left */
  async #archiveFor(limitMs: number, signal: AbortSignal): Promise<readonly string[]> {
    const ready = await this.#inWal()
    if (ready.length > 0 && (await archiveCommand(this.#parts, signal)) === null && !signal.aborted) return []
    if (ready.length > 0) this.#parts.log.info(`Archiving the WAL that the stopped server had not: ${range(ready)}`)
    await withBudget(this.#parts.clock, limitMs, signal, (budget) =>
      archiveReadySegments(this.#parts, budget.signal, (hasFailed) => !hasFailed),
    )
    const left = await this.#inWal()
    if (left.length === 0 && ready.length > 0) this.#endUnsaved()
    return left
  }

  async #inWal(): Promise<readonly string[]> {
    const ready = await readySegments(this.#wal)
    const isThere = await Promise.all(ready.map((name) => exists(join(this.#wal, name))))
    return ready.filter((_, i) => isThere[i])
  }

  /** It looks like `pg_wal`: pgBackRest's asynchronous mode and WAL-G read the marks beside a segment. */
  async #copies(): Promise<string | null> {
    const { config, dataDirectory } = this.#parts
    const system = await peekSystemIdentifier(dataDirectory.path)
    return system && join(config().divergedWal.dir, `unarchived-${system}`)
  }

  async #copy(names: readonly string[], signal: AbortSignal): Promise<void> {
    const { config, log } = this.#parts
    const copies = await this.#copies()
    if (copies === null) throw new Error('the control file cannot be read')
    await mkdir(config().divergedWal.dir, { recursive: true, mode: 0o700 })
    await ownFolder(join(await ownFolder(copies, 'write'), 'archive_status'), 'write')
    await syncDirectory(config().divergedWal.dir)
    const { bavail, bsize } = await statfs(copies)
    const { size } = await stat(join(this.#wal, names[0] ?? ''))
    if (names.length * size > saveLimit(Number.POSITIVE_INFINITY, bavail * bsize).bytes)
      throw new Error(`the disk of diverged_wal.dir has only ${bytesText(bavail * bsize)} free`)
    log.warning(`archive_command fails or is slow: copying ${range(names)} to ${copies}, to archive it from there`)
    for (const name of names) {
      await copyDurably(join(this.#wal, name), join(copies, name), signal)
      await syncDirectory(copies)
      await writeFile(mark(copies, name, 'ready'), '')
      await syncDirectory(join(copies, 'archive_status'))
      await rename(mark(this.#wal, name, 'ready'), mark(this.#wal, name, 'done'))
    }
    this.#endUnsaved()
  }

  /** Until no copy is left, also of an earlier agent. Never throws. */
  async archiveCopies(): Promise<void> {
    const { clock, server, log } = this.#parts
    this.#hasNewCopies = true
    if (this.#isArchivingCopies) return
    this.#isArchivingCopies = true
    for (let pauseMs = LOOK_MS; !server.life.aborted; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
      this.#hasNewCopies = false
      const isDone = await this.#archiveCopiesOnce(server.life).catch((error: unknown) => {
        log.warning(`The saved WAL cannot be archived: ${errorText(error)}`)
        return false
      })
      if (isDone && !this.#hasNewCopies) break
      await clock.sleep(pauseMs, server.life)
    }
    this.#isArchivingCopies = false
  }

  /** @returns whether none is left */
  async #archiveCopiesOnce(signal: AbortSignal): Promise<boolean> {
    const copies = await this.#copies()
    // The data directory is being made anew.
    if (copies === null) return !(await exists(this.#parts.config().divergedWal.dir))
    const names = await readySegments(copies)
    const text = `the archive lacks ${range(names)}, and PITR cannot pass that gap. archive_command fails or is slow; the agent keeps trying with the copies in ${copies}`
    this.#report(names.length === 0 ? null : text)
    if (names.length === 0) return true
    await checkOwnFolder(copies, 'write')
    const command = await archiveCommand(this.#parts, signal)
    if (command === null) return false
    let failures = 0
    for (const name of names)
      if (!(await this.#archiveCopy(command, copies, name, signal)) && ++failures >= FAILURES_IN_ONE_PASS) break
    if (failures > 0) return false
    this.#parts.log.info(`Archived the saved WAL: ${range(names)}`)
    this.#report(null)
    return true
  }

  async #archiveCopy(command: string, copies: string, name: string, signal: AbortSignal): Promise<boolean> {
    const failure = await withBudget(this.#parts.clock, COPY_ARCHIVE_MS, signal, (budget) =>
      archiveSegment(this.#parts, command, name, budget.signal, copies),
    )
    if (failure !== null && !(await this.#isInArchive(copies, name, signal))) {
      this.#parts.log.warning(failure)
      return false
    }
    await rm(mark(copies, name, 'ready'), { force: true })
    await rm(join(copies, name), { force: true })
    return true
  }

  /** A call that was cut off may have delivered the file, and many an archive_command fails on a file that is there. */
  async #isInArchive(copies: string, name: string, signal: AbortSignal): Promise<boolean> {
    const { files, server } = this.#parts
    const command = server.state === 'running' ? valueOf(files.inForce.recoveryConf, 'restore_command') : null
    if (!command) return false
    const isSame = async (path: string): Promise<boolean> => (await digest(path)) === (await digest(join(copies, name)))
    const fetched = await fetchFromArchive(this.#parts, { command, name }, isSame, signal)
    return fetched.kind === 'delivered' && fetched.value
  }

  /** Until the oldest segment is archived, or a primary's archiver has it to do. Once it is gone, the gap is final. */
  async #reportUnsaved(oldest: string, text: string): Promise<void> {
    const { clock, server } = this.#parts
    const report = { text }
    this.#unsaved = report
    this.#report(this.#waiting)
    const end = later(clock.now(), GAP_REPORT_MS)
    while (this.#unsaved === report && clock.now() < end && !server.life.aborted) {
      const isPrimary = server.state === 'running' && server.role === 'primary'
      if (await exists(mark(this.#wal, oldest, 'done'))) break
      if (isPrimary && (await exists(mark(this.#wal, oldest, 'ready')))) break
      await clock.sleep(LOOK_MS, server.life)
    }
    if (this.#unsaved === report) this.#endUnsaved()
  }

  #endUnsaved(): void {
    this.#unsaved = null
    this.#report(this.#waiting)
  }

  #report(waiting: string | null): void {
    this.#waiting = waiting
    this.#parts.problems.report('wal_not_archived', this.#unsaved?.text ?? waiting)
  }
}

async function digest(path: string): Promise<string> {
  const hash = createHash('sha256')
  for await (const chunk of createReadStream(path)) hash.update(chunk as Buffer)
  return hash.digest('hex')
}
