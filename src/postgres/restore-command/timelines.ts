/**
 * Another server, such as a restored copy, may archive timelines to the cluster's archive, and a promotion must not reuse their IDs. PostgreSQL asks
 * the archive for a free ID only at the moment of a promotion, when the archive may not answer. So a standby asks ahead of time (`newest`), and a
 * primary checks afterwards that the archived history file of its timeline is its own (`timeline_collision`). Either reports a timeline in the
 * archive that is later than the cluster's (`foreign_timeline`).
 *
 * A promotion skips timeline IDs by writing a *placeholder* history file for each into `pg_wal`. The primary has those archived later.
 */
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import {
  asWritten,
  historyFileName,
  PLACEHOLDER_HISTORY,
  parseTimelineHistory,
  type Timeline,
  timeline,
} from '../../cluster/wal/timeline.ts'
import { historyFiles, walFolder } from '../../pg-tools/history-files.ts'
import type { ClusterTimelines } from '../../ports/archive-watch.ts'
import type { ConfigurationFiles } from '../configuration/configuration-files.ts'
import type { Context } from '../context.ts'
import { errorText, exists } from '../files.ts'
import { valueOf } from '../parameters.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { archiveStatusPath } from '../wal/archive.ts'
import { placeholderHistoryFiles } from '../wal/passed-timelines.ts'
import { type FetchParts, fetchFromArchive } from './fetch.ts'

export interface TimelineParts extends FetchParts, Pick<Context, 'settings' | 'log' | 'problems'> {
  readonly server: Pick<WatchedServer, 'role' | 'state' | 'identity'>
  readonly files: Pick<ConfigurationFiles, 'inForce'>
}

/** The number of cycles between two requests of a primary to the archive. */
const PRIMARY_CYCLES = 3
/** The number of cycles between two requests of a standby. */
const STANDBY_CYCLES = 10
const MAX_FILES_PER_CHECK = 8

const textOf = (path: string): Promise<string> => readFile(path, 'utf8')

export class ArchivedTimelines {
  readonly #parts: TimelineParts
  /** The highest timeline that was found in the archive beyond the cluster's own. */
  #newest: Timeline | null = null
  /** For this timeline, the archive is known to have this server's own history file and a file for each skipped ID, so that check is not repeated. */
  #confirmedTimeline: Timeline | null = null

  constructor(parts: TimelineParts) {
    this.#parts = parts
  }

  get newest(): Timeline | null {
    return this.#newest
  }

  /** Checks the archive until the signal aborts: every few cycles, and as soon as the server or the cluster's timelines have changed. */
  async run(cluster: () => ClusterTimelines, signal: AbortSignal): Promise<void> {
    const { clock, settings, log, server } = this.#parts
    let lastCheck = { facts: '', cycles: 0 }
    for (;;) {
      await clock.sleep(Math.max(1000, settings().loopWaitMs), signal)
      if (signal.aborted) return
      const facts = JSON.stringify([server.identity, server.state, server.role, cluster()])
      const cyclesBetweenChecks = server.role === 'primary' ? PRIMARY_CYCLES : STANDBY_CYCLES
      // The archive is asked only every few cycles, so `foreign_timeline` can take that long to appear.
      if (facts === lastCheck.facts && ++lastCheck.cycles < cyclesBetweenChecks) continue
      lastCheck = { facts, cycles: 0 }
      await this.#checkArchive(cluster, signal).catch((error: unknown) =>
        log.warning(`The timelines in the archive cannot be checked: ${errorText(error)}`),
      )
    }
  }

  async #checkArchive(cluster: () => ClusterTimelines, signal: AbortSignal): Promise<void> {
    const { server, files, config, problems, log } = this.#parts
    if (server.state !== 'running') return
    const command = valueOf(files.inForce.recoveryConf, 'restore_command')
    if (!command) return void problems.report('foreign_timeline', null)
    const wal = walFolder(config().postgresql.dataDir)
    // The server's own timeline is that of the newest history file in `pg_wal`. Timeline 1 has no such file.
    const own = timeline(Number.parseInt((await historyFiles(wal)).at(-1) ?? '1', 16))
    if (server.role === 'primary') await this.#checkOwnHistory(command, wal, own, signal)
    else problems.report('timeline_collision', null)
    const current = primaryTimeline(cluster())
    const later = await this.#findLaterTimeline(command, current ?? own, signal)
    // The cluster's timeline is read again, because a promotion in this cluster during the search may have archived the later one.
    const isForeign = later !== null && current !== null && current === primaryTimeline(cluster())
    const facts = isForeign ? { file: historyFileName(later), timeline: current } : null
    problems.report('foreign_timeline', facts, (text) => log.error(text))
  }

  /**
   * Asks the archive for the timeline after `known`. If it exists, a few more IDs are tried to raise `#newest`, from where the last search ended.
   * @returns the timeline after `known`, if the archive has it
   */
  async #findLaterTimeline(command: string, known: Timeline, signal: AbortSignal): Promise<Timeline | null> {
    const first = timeline(known + 1)
    if ((await this.#archivedSwitchPoints(command, first, signal)) === null) return null
    const from = timeline(Math.max(first, this.#newest ?? 0))
    this.#newest = from
    for (let id = from + 1; id < from + MAX_FILES_PER_CHECK; id++) {
      if ((await this.#archivedSwitchPoints(command, timeline(id), signal)) === null) break
      this.#newest = timeline(id)
    }
    return first
  }

  /** Reports `timeline_collision` if the archived history file of this primary's timeline differs from the one in `pg_wal`. */
  async #checkOwnHistory(command: string, wal: string, own: Timeline, signal: AbortSignal): Promise<void> {
    if (own === 1 || own === this.#confirmedTimeline) return
    const { problems, log } = this.#parts
    const archived = await this.#archivedSwitchPoints(command, own, signal)
    if (!archived) return this.#withdrawOldMarks(command, wal, signal)
    if (archived === switchPoints(await textOf(join(wal, historyFileName(own))))) {
      problems.report('timeline_collision', null)
      if (await this.#archivePlaceholders(command, wal, signal)) this.#confirmedTimeline = own
      return
    }
    problems.report('timeline_collision', { file: historyFileName(own), timeline: own }, (text) => log.error(text))
  }

  /**
   * Clears the archiver's way to this primary's own history file. The archiver takes the oldest history file first, and stops for good at one that
   * the archive already has and refuses. Such a mark remains from an earlier time as primary, or pg_rewind has copied it from the source.
   * A placeholder loses its mark in any case, because `#archivePlaceholders` marks it again if need be.
   */
  async #withdrawOldMarks(command: string, wal: string, signal: AbortSignal): Promise<void> {
    for (const name of (await historyFiles(wal)).slice(0, -1)) {
      const mark = archiveStatusPath(wal, name, 'ready')
      if (!(await exists(mark))) continue
      const text = await textOf(join(wal, name))
      const id = timeline(Number.parseInt(name, 16))
      if (
        text === PLACEHOLDER_HISTORY ||
        (await this.#archivedSwitchPoints(command, id, signal)) === switchPoints(text)
      )
        await rm(mark, { force: true })
    }
  }

  /**
   * Marks the placeholder history files as ready for the archiver, because a recovery to `latest` ends its search at the first ID without a file. A
   * placeholder is archived only after the history file of this primary's timeline, or a recovery would take the placeholder for the latest timeline.
   * It is not archived if the archive has a file of that name.
   * @returns whether the archive has a file for each skipped ID
   */
  async #archivePlaceholders(command: string, wal: string, signal: AbortSignal): Promise<boolean> {
    let isComplete = true
    for (const name of await placeholderHistoryFiles(wal)) {
      const { kind } = await fetchFromArchive(this.#parts, { command, name }, textOf, signal)
      // The file is marked for archiving only if the archive lacks it. The archiver would stop for good at a file that the archive already has
      // and refuses.
      await (kind === 'absent'
        ? writeFile(archiveStatusPath(wal, name, 'ready'), '', { mode: 0o600 })
        : rm(archiveStatusPath(wal, name, 'ready'), { force: true }))
      isComplete &&= kind === 'delivered'
    }
    return isComplete
  }

  /**
   * Fetches a timeline's history file and returns its switch points: `null` if it is not delivered, and an empty text for the placeholder of a
   * skipped ID.
   */
  async #archivedSwitchPoints(command: string, id: Timeline, signal: AbortSignal): Promise<string | null> {
    const fetched = await fetchFromArchive(this.#parts, { command, name: historyFileName(id) }, textOf, signal)
    return fetched.kind === 'delivered' ? switchPoints(fetched.value) : null
  }
}

/**
 * The timeline of the cluster's primary. It is `null` if a later timeline in the archive need not be a foreign one: a promotion may be under way,
 * another cluster may create the timelines (`cluster` is `any`), or the DCS cannot be read (`unknown`).
 */
function primaryTimeline(cluster: ClusterTimelines): Timeline | null {
  return typeof cluster !== 'string' && cluster.hasPrimary ? cluster.current : null
}

/** Reduces a history file to its timelines and switch LSNs, as one text by which two such files can be compared. */
function switchPoints(history: string): string {
  return asWritten(parseTimelineHistory(history))
    .map((one) => `${one.timeline} ${one.switchpoint}`)
    .join()
}
