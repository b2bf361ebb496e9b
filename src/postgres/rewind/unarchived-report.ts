import { join } from 'node:path'
import type { Observed } from '../../cluster/reports/member-problem.ts'
import { clusterSettings } from '../../cluster/settings/settings.ts'
import { isObject } from '../../cluster/text/json.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import { pollUntil } from '../../ports/clock.ts'
import type { Context } from '../context.ts'
import { exists } from '../files.ts'
import { archiveStatusPath, rangeText } from '../wal/archive.ts'
import type { CopiesParts, Unarchived } from './wal-copies.ts'

const POLL_MS = 1000
/** A new backup makes a gap harmless, but the agent does not learn of backups that other tools take. */
const GAP_REPORT_MS = 24 * 3_600_000

type Problem = Observed<'wal_not_archived'>
type Parts = Pick<Context, 'clock' | 'config' | 'log' | 'problems'> & Pick<CopiesParts, 'server'>

/**
 * The one writer of the problem `wal_not_archived`. WAL that could not even be copied matters more than copies that
 * wait for the archive, so it comes first.
 *
 * A gap is WAL that this member can no longer deliver. With a `backup` section the leader reports gaps instead
 * (`archive_gap`), because it reads the archive and sees the new backup that makes a gap harmless.
 */
export class UnarchivedReport {
  readonly #parts: Parts
  #uncopied: Problem | null = null
  #copies: Problem | null = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  get #reportsGaps(): boolean {
    const { dynamic, timing } = this.#parts.config()
    return !isObject(dynamic['backup']) || Boolean(clusterSettings(dynamic, timing).standbyCluster)
  }

  showCopies(remaining: Unarchived): void {
    this.#copies = copiesProblem(remaining, this.#reportsGaps)
    this.#publish()
  }

  /**
   * Shows the problem until `clearUncopied`, or until the `oldest` of those segments is archived or queued for a primary's
   * archiver. Once that segment is gone, or without one, it is about a gap, and expires.
   */
  async showUncopied(shown: Problem, oldest?: string): Promise<void> {
    const { clock, server } = this.#parts
    this.#uncopied = shown
    this.#publish()
    const polling = { everyMs: POLL_MS, limitMs: GAP_REPORT_MS, signal: server.watchSignal }
    await pollUntil(clock, polling, () => this.#uncopied !== shown || this.#isSettled(oldest))
    if (this.#uncopied === shown) this.clearUncopied()
  }

  clearUncopied(): void {
    this.#uncopied = null
    this.#publish()
  }

  async #isSettled(oldest: string | undefined): Promise<boolean> {
    if (oldest === undefined) return !this.#reportsGaps
    const { config, server } = this.#parts
    const wal = walFolder(config().postgresql.dataDir)
    const isPrimary = server.state === 'running' && server.role === 'primary'
    if (await exists(archiveStatusPath(wal, oldest, 'done'))) return true
    if (isPrimary && (await exists(archiveStatusPath(wal, oldest, 'ready')))) return true
    return !this.#reportsGaps && !(await exists(join(wal, oldest)))
  }

  #publish(): void {
    const { problems, log } = this.#parts
    problems.report('wal_not_archived', this.#uncopied ?? this.#copies, (text) => log.error(text))
  }
}

function copiesProblem({ folder, copies, missing }: Unarchived, reportsGaps: boolean): Problem | null {
  if (reportsGaps && missing.length > 0) return { case: 'missing', range: rangeText(missing), folder }
  return copies.length === 0 ? null : { case: 'saved', range: rangeText(copies), folder }
}
