import type { Observed } from '../cluster/reports/member-problem.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../cluster/time.ts'
import { type RecoveryWindow, unknownWindow } from '../cluster/wal/recovery-window.ts'
import type { Clock } from '../ports/clock.ts'
import type { ArchiveReader, ReadingHost, ReadingTool } from './archive-reader.ts'
import type { WalVerdict } from './core/due.ts'
import type { Repository } from './core/repository.ts'
import { soundBackups } from './core/sound.ts'
import { withoutEarlyArrivals } from './core/wal-archive.ts'
import { type PrimaryArchiveState, reachesEnd, recoveryWindow, type Span, spansOf } from './core/window.ts'

/**
 * After a change of primary, the members still archive the WAL that the former primary left unarchived. So a gap in the archive is reported only once
 * it has not shrunk for this long.
 */
export const GAP_PATIENCE_MS = 30_000
/** A gap in the archive stays reported for this long. A new backup may make it harmless within a minute, and the DBA must still learn of it. */
const GAP_REPORT_MS = 24 * 3_600_000
/**
 * After a slow listing of the archive, the pause before the next is about this many times its duration. So frequent requests cannot keep the agent
 * listing a large archive.
 */
const LISTING_PAUSE_FACTOR = 20
/** A listing that takes no longer than this causes no pause. */
const QUICK_MS = 1000
/** Only this many spans of unbroken WAL get an end time, because the first refresh after a start fetches a segment for each. */
const ENDS_READ_MAX = 50

/**
 * Keeps the leader's recovery window up to date: the times to which the cluster can be restored from its backups and archived WAL. It also notices
 * when a gap in the archive leaves new commits without a backup that leads to them.
 */
export class WindowWatch {
  readonly #clock: Clock
  readonly #reader: Pick<ArchiveReader, 'read' | 'lastCommit'>
  #window: RecoveryWindow | null = null
  #verdict: WalVerdict | null = null
  /** Set while no backup leads to the end of the archive: the last segment that one does lead to, and since when that has been so. */
  #gap: { readonly lastSegment: string; readonly since: Instant } | null = null
  /** While its inputs stay the same, the last listing of the archive is used until `goodUntil`. */
  #lastListing = { inputs: '', goodUntil: LONG_AGO }

  constructor(clock: Clock, reader: Pick<ArchiveReader, 'read' | 'lastCommit'>) {
    this.#clock = clock
    this.#reader = reader
  }

  /** It is `null` until the archive has been read. */
  get window(): RecoveryWindow | null {
    return this.#window
  }

  /** What the backup schedule needs to know: which backups can be restored, and since when none leads to the end of the archive. */
  get verdict(): WalVerdict | null {
    return this.#verdict
  }

  /** The next refresh is likely to change the window, because its newest interval is not open, that is, does not grow as the primary archives. */
  get isUnsettled(): boolean {
    return this.#verdict !== null && this.#window?.intervals.at(-1)?.isOpen !== true
  }

  get problem(): Observed<'archive_gap'> | null {
    const gaps = this.#window?.gaps ?? []
    const newest = gaps.at(-1)
    // No backup leads to the end of the archive. If a gap is the cause, it is the newest one, and has no end (`untilMs`) yet.
    if (this.#verdict?.brokenSinceMs != null)
      return newest?.untilMs === null ? { case: 'gap', ...newest } : { case: 'newest_backup' }
    const recent = gaps.findLast(({ untilMs }) => untilMs !== null && untilMs > this.#clock.wallMs() - GAP_REPORT_MS)
    return recent ? { case: 'gap', ...recent } : null
  }

  /** @param reason why the window is unknown, or `null` if this member does not watch it */
  forget(reason: string | null): void {
    this.#window = reason === null ? null : unknownWindow(reason)
    this.#verdict = null
    this.#gap = null
    this.#lastListing = { inputs: '', goodUntil: LONG_AGO }
  }

  /** Lists the archive, unless the last listing still holds, and computes the window from its spans (unbroken runs of WAL segments). */
  async refresh(
    tool: ReadingTool,
    repository: Repository,
    facts: PrimaryArchiveState & ReadingHost & { readonly unarchived?: string | undefined },
    signal: AbortSignal,
  ): Promise<void> {
    const { backups } = repository
    if (backups.length === 0) {
      this.forget(null)
      this.#window = recoveryWindow([], new Map())
      return
    }
    const began = this.#clock.now()
    const tests = backups.map(({ label, test }) => [label, test?.atMs])
    const inputs = JSON.stringify([tests, facts.timeline, facts.isArchiving])
    // While a gap is suspected, the archive is listed again without the usual pause. Nothing that is written now can be restored, and the backup
    // that repairs this starts only after a second listing has confirmed the gap.
    const unconfirmedGap = this.#verdict?.brokenSinceMs === null ? this.#gap : null
    const isUrgent = unconfirmedGap !== null && elapsedMs(unconfirmedGap.since, began) >= GAP_PATIENCE_MS
    if (inputs === this.#lastListing.inputs && began < this.#lastListing.goodUntil && !isUrgent) return
    const archive = await this.#reader.read(tool, repository, facts.timeline, signal)
    if (signal.aborted) return
    if (typeof archive === 'string') return this.forget(archive)
    const tookMs = elapsedMs(began, this.#clock.now())
    const spans = spansOf(withoutEarlyArrivals(archive, facts.unarchived), backups, facts)
    // A span ends at the time of its last commit. That is not read for a span that still grows (`open`), or after which retention has deleted the WAL
    // (`expired`).
    const commits = new Map<Span, number>()
    for (const span of spans.filter(({ end }) => end !== 'open' && end !== 'expired').slice(-ENDS_READ_MAX)) {
      const atMs = await this.#reader.lastCommit(tool, repository, span, facts, signal)
      if (atMs !== null) commits.set(span, atMs)
    }
    if (signal.aborted) return
    this.#lastListing = { inputs, goodUntil: later(began, Math.max(0, tookMs - QUICK_MS) * LISTING_PAUSE_FACTOR) }
    this.#window = recoveryWindow(spans, commits)
    const hasUsableBackup = soundBackups(backups).some(({ hasErrors }) => !hasErrors)
    this.#verdict = {
      restorable: new Set(spans.flatMap((span) => span.backups.map(({ label }) => label))),
      brokenSinceMs: this.#brokenSinceMs(hasUsableBackup && !reachesEnd(spans), spans, began),
    }
  }

  /** The wall-clock time since which no backup leads to the end of the archive. It is `null` until that has lasted for `GAP_PATIENCE_MS`. */
  #brokenSinceMs(isBroken: boolean, spans: readonly Span[], now: Instant): number | null {
    const lastSegment = spans.at(-1)?.lastSegments[0] ?? ''
    if (!isBroken) this.#gap = null
    else if (this.#gap?.lastSegment !== lastSegment) this.#gap = { lastSegment, since: now }
    const forMs = this.#gap ? elapsedMs(this.#gap.since, now) : 0
    return forMs >= GAP_PATIENCE_MS ? this.#clock.wallMs() - forMs : null
  }
}
