/**
 * The backlog is the WAL that a primary had not archived when it stopped. pg_rewind deletes it, and a standby recycles it without archiving it, so
 * PITR could not pass that point. The agent therefore archives it first, or copies it out of `pg_wal` and archives it from there (wal-copies.ts).
 *
 * Invariant: a segment in `pg_wal` loses its `.ready` mark only when the archive has it, or when a copy has the mark instead.
 *
 * The problem `wal_not_archived` is about WAL that this member can still deliver. WAL that it has lost is a gap. If the configuration has a `backup`
 * section, the leader reports gaps (`archive_gap`), because it reads the archive and sees the new backup that makes a gap harmless. Only without that
 * section are gaps reported here.
 */

import { readdir, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { type Wording } from '../../cluster/problems/wording.ts'
import { clusterSettings } from '../../cluster/settings/settings.ts'
import { isObject } from '../../cluster/text/json.ts'
import { inheritedSegments, type WalBacklog } from '../../cluster/wal/archiving.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import { pollUntil, withBudget } from '../../ports/clock.ts'
import type { Context } from '../context.ts'
import { peekClusterState } from '../control-data.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { errorText, exists } from '../files.ts'
import { archiveCommand, archiveReadySegments, archiveStatusPath, rangeText, readySegments } from './archive.ts'
import { type CopiesParts, type Unarchived, WalCopies } from './wal-copies.ts'

export interface BacklogParts extends CopiesParts, Pick<Context, 'problems'> {
  readonly dataDirectory: Pick<LocalDataDirectory, 'path' | 'hasBackupLabel'>
}

/** Archiving before a start gets little time, because the server stays down meanwhile and the cluster may need it. */
const BEFORE_START_MS = 5000
/** After this time the standby starts, and the copying goes on beside it. */
const COPY_BEFORE_START_MS = 10_000
/** The limit for one attempt to copy. The next attempt continues where this one ended. */
const COPY_MS = 600_000
/** The limit for archiving one file while the server is down. */
export const ARCHIVE_FILE_MS = 60_000
const POLL_MS = 1000
/** The report of a gap expires after this time. A new backup ends a gap, but the agent does not learn of backups that other tools take. */
const GAP_REPORT_MS = 24 * 3_600_000
/** These tools succeed for a file that the archive already has with the same content. */
const ACCEPTS_DUPLICATES = /pgbackrest|wal-g/

/**
 * Looks after the backlog at three moments: before a former primary starts as a standby (`beforeFollowing`), before its rewind (`beforeRewind`), and
 * at the promotion of its successor, which *inherits* the backlog (`archiveFormerPrimaryWal`). A segment is *unsaved* if it is neither archived nor
 * copied.
 */
export class ArchiveBacklog {
  readonly copies: WalCopies
  readonly #parts: BacklogParts
  /** The two possible texts of `wal_not_archived`: one about segments that could not be copied, and one about the copies. */
  #unsaved: { readonly text: string } | null = null
  #copiesText: Wording | null = null
  /**
   * The segment in which this member's WAL ended (`backlog.unfinished`) at the last call of `archiveFormerPrimaryWal`. A repeated promotion at that
   * position archives nothing again.
   */
  #lastInherited: string | null = null
  #copying: { readonly abort: AbortController; readonly ended: Promise<unknown> } | null = null

  constructor(parts: BacklogParts) {
    this.#parts = parts
    this.copies = new WalCopies(parts, (remaining) => {
      this.#copiesText = unarchivedText(remaining, this.#reportsGaps)
      this.#report()
    })
  }

  get #wal(): string {
    return walFolder(this.#parts.dataDirectory.path)
  }

  /** Whether this member reports gaps itself, because the cluster has no `backup` section or is a standby cluster. */
  get #reportsGaps(): boolean {
    const { dynamic, timing } = this.#parts.config()
    return !isObject(dynamic['backup']) || Boolean(clusterSettings(dynamic, timing).standbyCluster)
  }

  /**
   * Archives or copies a former primary's unarchived WAL before it starts as a standby. Data from a base backup or a rewind are skipped, because
   * their `.ready` files are another server's.
   */
  async beforeFollowing(signal: AbortSignal, hasUpstream = true): Promise<void> {
    const { dataDirectory, clock, server, log } = this.#parts
    const state = await peekClusterState(dataDirectory.path)
    // A server that was last a standby has no backlog.
    if (state === null || state === 'in archive recovery' || state === 'shut down in recovery') return
    if (await dataDirectory.hasBackupLabel()) return
    const remaining = await this.#archiveWithin(BEFORE_START_MS, signal)
    if (remaining.length === 0 || signal.aborted) return
    // A standby recycles WAL only at its restartpoints, so the copying usually stays ahead.
    const abort = new AbortController()
    const ended = this.#copy(remaining, AbortSignal.any([abort.signal, server.watchSignal]))
    this.#copying = { abort, ended }
    // Without an upstream the start does not wait for the copying, because the cluster may need this member as its leader. After a clean shutdown it
    // has no WAL to replay or receive, so it recycles no segment meanwhile.
    if (!hasUpstream && state === 'shut down') return
    const isDone = await withBudget(clock, COPY_BEFORE_START_MS, signal, (budget) =>
      Promise.race([ended.then(() => true), clock.sleep(COPY_BEFORE_START_MS, budget.signal).then(() => false)]),
    )
    if (!isDone)
      log.warning(`The server starts while its unarchived WAL is still being copied: ${rangeText(remaining)}`)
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
      this.#clearUnsavedReport()
      return null
    } catch (error) {
      const unsaved = await this.#unarchivedInWal()
      const reason = `WAL is neither archived nor saved (${rangeText(unsaved)}): ${errorText(error)}`
      const text = `${reason}. Repair archive_command. If PostgreSQL recycles it first, the archive has a gap: take a new backup`
      void this.#reportUnsaved(text, unsaved[0])
      return reason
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
    if (this.#lastInherited === backlog.unfinished) return
    this.#lastInherited = backlog.unfinished
    try {
      const command = await archiveCommand(this.#parts, server.watchSignal)
      if (command === null) return
      // If no finished segment was waiting on the last primary, the archive has most of this WAL by now. It is not archived again if archive_command
      // may refuse duplicates and no restore_command can check for them, because such a refusal would look like a gap.
      if (!backlog.isWaiting && this.copies.restoreCommand === null && !ACCEPTS_DUPLICATES.test(command)) return
      await this.#saveInherited(backlog, server.watchSignal)
    } catch (error) {
      const text = `the archive may lack the former primary's WAL from ${backlog.oldest} on: ${errorText(error)}. Start that member, or take a new backup`
      void this.#reportUnsaved(text)
    }
    await this.copies.archive()
  }

  /** Copies the segments that the last primary may not have archived and this member has, and records the others as a possible gap. */
  async #saveInherited(backlog: WalBacklog, signal: AbortSignal): Promise<void> {
    const { present, missing } = inheritedSegments(backlog, await readdir(this.#wal))
    const unsaved = new Set(present)
    if (present.length > 0)
      await this.copies
        .save(present, signal, (name) => unsaved.delete(name))
        .catch((error: unknown) => {
          this.#parts.log.error(`The former primary's WAL cannot be saved for the archive: ${errorText(error)}`)
        })
    const lacking = [...missing, ...unsaved]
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
    if (remaining.length === 0) this.#clearUnsavedReport()
    return remaining
  }

  /** The segments that have a `.ready` mark and still exist. */
  async #unarchivedInWal(): Promise<readonly string[]> {
    const ready = await readySegments(this.#wal)
    const isThere = await Promise.all(ready.map((name) => exists(join(this.#wal, name))))
    return ready.filter((_, i) => isThere[i])
  }

  /**
   * Reports `wal_not_archived` about segments that could not be copied.
   * @param oldest the report ends when this segment is archived, or a primary's archiver has it queued. If the segment is gone, the gap is final, and
   * the report stays until it expires, unless the leader reports gaps instead.
   */
  async #reportUnsaved(text: string, oldest?: string): Promise<void> {
    const { clock, server } = this.#parts
    const report = { text }
    this.#unsaved = report
    this.#report()
    await pollUntil(clock, { everyMs: POLL_MS, limitMs: GAP_REPORT_MS, signal: server.watchSignal }, async () => {
      if (this.#unsaved !== report) return true
      // Without `oldest` the report is about a gap, and ends early only if the leader reports gaps instead.
      if (oldest === undefined) return !this.#reportsGaps
      const isPrimary = server.state === 'running' && server.role === 'primary'
      if (await exists(archiveStatusPath(this.#wal, oldest, 'done'))) return true
      if (isPrimary && (await exists(archiveStatusPath(this.#wal, oldest, 'ready')))) return true
      return !this.#reportsGaps && !(await exists(join(this.#wal, oldest)))
    })
    if (this.#unsaved === report) this.#clearUnsavedReport()
  }

  #clearUnsavedReport(): void {
    this.#unsaved = null
    this.#report()
  }

  #report(): void {
    const { problems, log } = this.#parts
    problems.report('wal_not_archived', this.#unsaved?.text ?? this.#copiesText, (text) => log.error(text))
  }
}

function unarchivedText({ folder, copies, missing }: Unarchived, reportsGaps: boolean): Wording | null {
  if (reportsGaps && missing.length > 0)
    return {
      headline: `the archive may lack ${rangeText(missing)}, and PITR cannot pass such a gap`,
      advice: `Start the former primary, or take a new backup and then delete ${folder}`,
    }
  if (copies.length === 0) return null
  return {
    headline: `archive_command has not taken ${rangeText(copies)}, and PITR cannot pass such a gap`,
    advice: `The agent keeps trying with the copies in ${folder}`,
  }
}
