/**
 * The backlog is the WAL that a primary had not archived when it stopped. pg_rewind deletes it, and a standby recycles it without archiving it, so
 * PITR could not pass that point. The agent therefore archives it first, or copies it out of `pg_wal` and archives it from there (wal-copies.ts).
 * What cannot be copied stays in `pg_wal` (keep-all.ts) until the standby no longer needs it, and is then moved.
 *
 * Invariant: a segment in `pg_wal` loses its `.ready` mark only when the archive has it, or when a copy has the mark instead.
 */

import { readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { LONG_AGO, later } from '../../cluster/time.ts'
import { inheritedSegments, type WalBacklog } from '../../cluster/wal/archiving.ts'
import { SEGMENT_NAME } from '../../cluster/wal/wal-segment.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Context } from '../context.ts'
import { peekClusterState } from '../control-data.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { errorText, exists } from '../files.ts'
import { archiveCommand, archiveReadySegments, archiveStatusPath, rangeText, readySegments } from '../wal/archive.ts'
import { setKeepsAllWal } from '../wal/keep-all.ts'
import { UnarchivedReport } from './unarchived-report.ts'
import { type CopiesParts, WalCopies } from './wal-copies.ts'

export interface BacklogParts extends CopiesParts, Pick<Context, 'problems'> {
  readonly dataDirectory: Pick<LocalDataDirectory, 'path' | 'hasBackupLabel'>
}

/** Archiving before a start gets little time, because the server stays down meanwhile and the cluster may need it. */
const BEFORE_START_MS = 5000
/** The start waits for the copying, because ALTER SYSTEM can override what keeps the WAL. After this time the copying goes on beside the standby. */
const COPY_BEFORE_START_MS = 10_000
/** The limit for one attempt to copy. The next attempt continues where this one ended. */
const COPY_MS = 600_000
const COPY_AGAIN_MS = 60_000
/** The limit for archiving one file while the server is down. */
export const ARCHIVE_FILE_MS = 60_000
/** These tools succeed for a file that the archive already has with the same content. */
const ACCEPTS_DUPLICATES = /pgbackrest|wal-g/

/**
 * Looks after the backlog at three moments: before a former primary starts as a standby (`beforeFollowing`), before
 * its rewind (`beforeRewind`), and on its successor, in case it never returns (`archiveFormerPrimaryWal`).
 */
export class ArchiveBacklog {
  readonly copies: WalCopies
  readonly #parts: BacklogParts
  readonly #report: UnarchivedReport
  /** A repeated promotion in the same WAL segment archives nothing again. */
  #segmentOfLastPromotion: string | null = null
  #copying: { readonly abort: AbortController; readonly ended: Promise<unknown> } | null = null
  #copyAgainAt = LONG_AGO

  constructor(parts: BacklogParts) {
    this.#parts = parts
    this.#report = new UnarchivedReport(parts)
    this.copies = new WalCopies(parts, (remaining) => this.#report.showCopies(remaining))
  }

  get #wal(): string {
    return walFolder(this.#parts.dataDirectory.path)
  }

  /**
   * Archives or copies a former primary's unarchived WAL before it starts as a standby. Data from a base backup or a rewind are skipped, because
   * their `.ready` files are another server's.
   */
  async beforeFollowing(signal: AbortSignal, hasUpstream = true): Promise<void> {
    const { dataDirectory, clock, log } = this.#parts
    const state = await peekClusterState(dataDirectory.path)
    // A server that was last a standby has no backlog.
    if (state === null || state === 'in archive recovery' || state === 'shut down in recovery') return
    if (await dataDirectory.hasBackupLabel()) return
    const remaining = await this.#archiveWithin(BEFORE_START_MS, signal)
    if (remaining.length === 0 || signal.aborted) return
    await setKeepsAllWal(this.#wal, true).catch((error: unknown) =>
      log.error(`PostgreSQL may recycle its unarchived WAL before that is saved: ${errorText(error)}`),
    )
    const ended = this.#beginCopy(remaining)
    // Without an upstream the start does not wait for the copying, because the cluster may need this member as its leader. After a clean shutdown it
    // has no WAL to replay or receive, so it recycles no segment meanwhile.
    if (!hasUpstream && state === 'shut down') return
    const isDone = await withBudget(clock, COPY_BEFORE_START_MS, signal, (budget) =>
      Promise.race([ended.then(() => true), clock.sleep(COPY_BEFORE_START_MS, budget.signal).then(() => false)]),
    )
    if (!isDone)
      log.warning(`The server starts while its unarchived WAL is still being copied: ${rangeText(remaining)}`)
  }

  #beginCopy(names: readonly string[]): Promise<unknown> {
    const { server, clock } = this.#parts
    const abort = new AbortController()
    const ended = this.#copy(names, AbortSignal.any([abort.signal, server.watchSignal])).finally(() => {
      this.#copying = null
      this.#copyAgainAt = later(clock.now(), COPY_AGAIN_MS)
    })
    this.#copying = { abort, ended }
    return ended
  }

  /**
   * Saves the backlog for which a running former primary keeps all WAL: by another attempt to copy it, or else by moving its obsolete segments.
   * The server keeps all WAL until none is left, or until a move fails, because its disk would then fill.
   * @param isDiskFull the archived segments that are obsolete are deleted too, because the server cannot reach another restartpoint
   */
  async releaseKeptWal(isObsolete: (name: string) => boolean, isDiskFull: boolean): Promise<void> {
    if (this.#copying) return
    const wal = this.#wal
    // A listing that fails must throw, or it would look as if all were archived.
    const [files, marks] = [await readdir(wal), new Set(await readdir(join(wal, 'archive_status')))]
    const marked = (as: 'ready' | 'done'): readonly string[] =>
      files.filter((name) => SEGMENT_NAME.test(name.replace(/\.partial$/, '')) && marks.has(`${name}.${as}`)).sort()
    const unarchived = marked('ready')
    if (unarchived.length > 0 && this.#parts.clock.now() >= this.#copyAgainAt) return void this.#beginCopy(unarchived)
    for (const name of isDiskFull ? marked('done').filter(isObsolete) : [])
      for (const path of [join(wal, name), archiveStatusPath(wal, name, 'done')]) await rm(path, { force: true })
    const obsolete = unarchived.filter(isObsolete)
    try {
      for (const name of obsolete) await this.copies.move(name)
      if (obsolete.length < unarchived.length) return
      this.#report.clearUncopied()
    } catch (error) {
      const uncopied = await this.#unarchivedInWal()
      const facts = { range: rangeText(uncopied), error: errorText(error) }
      void this.#report.showUncopied({ case: 'given_up', ...facts }, uncopied[0])
    } finally {
      if (obsolete.length > 0) void this.copies.archive()
    }
    await setKeepsAllWal(wal, false)
  }

  /** Archives the backlog of the stopped server, or copies it for later. @returns why some of the backlog is still only in `pg_wal` */
  async archiveOrCopy(signal: AbortSignal): Promise<string | null> {
    const remaining = await this.#archiveWithin(BEFORE_START_MS, signal)
    if (remaining.length === 0) return null
    return signal.aborted ? 'the archiving of its WAL was cancelled' : this.#copy(remaining, signal)
  }

  /**
   * Copies segments out of `pg_wal`, marks each as done there, and starts archiving the copies. Never throws.
   * @returns why some of the WAL is still only in `pg_wal`
   */
  async #copy(names: readonly string[], signal: AbortSignal): Promise<string | null> {
    const wal = this.#wal
    try {
      await withBudget(this.#parts.clock, COPY_MS, signal, (budget) =>
        this.copies.save(names, budget.signal, (name) =>
          rename(archiveStatusPath(wal, name, 'ready'), archiveStatusPath(wal, name, 'done')),
        ),
      )
      this.#report.clearUncopied()
      return null
    } catch (error) {
      const uncopied = await this.#unarchivedInWal()
      const facts = { range: rangeText(uncopied), error: errorText(error) }
      void this.#report.showUncopied({ case: 'unsaved', ...facts }, uncopied[0])
      return `WAL is neither archived nor saved (${facts.range}): ${facts.error}`
    } finally {
      void this.copies.archive()
    }
  }

  /** As `archiveOrCopy`, with more time for a slow archive: the rewind that follows destroys what is left. */
  async beforeRewind(signal: AbortSignal): Promise<string | null> {
    const reason = await this.archiveOrCopy(signal)
    return reason !== null && (await this.#archiveWithin(ARCHIVE_FILE_MS, signal)).length > 0 ? reason : null
  }

  /**
   * Runs during a promotion, and archives the WAL that the last primary may not have archived. This is not left to PostgreSQL's archiver, which
   * would stop for good at a segment that the archive already has and refuses. The promotion does not wait for it. Never throws.
   */
  async archiveFormerPrimaryWal(backlog: WalBacklog): Promise<void> {
    const { server } = this.#parts
    if (this.#segmentOfLastPromotion === backlog.unfinished) return
    this.#segmentOfLastPromotion = backlog.unfinished
    try {
      const command = await archiveCommand(this.#parts, server.watchSignal)
      if (command === null) return
      // If no finished segment was waiting on the last primary, the archive has most of this WAL by now. It is not archived again if archive_command
      // may refuse duplicates and no restore_command can check for them, because such a refusal would look like a gap.
      if (!backlog.isWaiting && this.copies.restoreCommand === null && !ACCEPTS_DUPLICATES.test(command)) return
      await this.#copyForFormerPrimary(backlog, server.watchSignal)
    } catch (error) {
      void this.#report.showUncopied({ case: 'of_former_primary', oldest: backlog.oldest, error: errorText(error) })
    }
    await this.copies.archive()
  }

  /** Copies the segments that the last primary may not have archived and this member has, and records the others as a possible gap. */
  async #copyForFormerPrimary(backlog: WalBacklog, signal: AbortSignal): Promise<void> {
    const { present, missing } = inheritedSegments(backlog, await readdir(this.#wal))
    const uncopied = new Set(present)
    if (present.length > 0)
      await this.copies
        .save(present, signal, (name) => uncopied.delete(name))
        .catch((error: unknown) => {
          this.#parts.log.error(`The former primary's WAL cannot be saved for the archive: ${errorText(error)}`)
        })
    const lacking = [...missing, ...uncopied]
    // Only the first and the last missing segment are recorded, because the report names a range.
    await this.copies.markMissing([...new Set([...lacking.slice(0, 1), ...lacking.slice(-1)])])
  }

  /**
   * Runs `archive_command` on the backlog for at most `limitMs`.
   * @returns the segments that are left; none if the server does not archive
   */
  async #archiveWithin(limitMs: number, signal: AbortSignal): Promise<readonly string[]> {
    // Two tasks must not work on the same `.ready` files, and a rewind must not change a segment that is being copied.
    this.#copying?.abort.abort()
    await this.#copying?.ended
    const ready = await this.#unarchivedInWal()
    if (ready.length === 0 || ((await archiveCommand(this.#parts, signal)) === null && !signal.aborted)) return []
    this.#parts.log.info(`Archiving the WAL that the stopped server had not: ${rangeText(ready)}`)
    await withBudget(this.#parts.clock, limitMs, signal, (budget) => archiveReadySegments(this.#parts, budget.signal))
    const remaining = await this.#unarchivedInWal()
    if (remaining.length === 0) this.#report.clearUncopied()
    return remaining
  }

  /** The segments that have a `.ready` mark and still exist. */
  async #unarchivedInWal(): Promise<readonly string[]> {
    const ready = await readySegments(this.#wal)
    const isThere = await Promise.all(ready.map((name) => exists(join(this.#wal, name))))
    return ready.filter((_, i) => isThere[i])
  }
}
