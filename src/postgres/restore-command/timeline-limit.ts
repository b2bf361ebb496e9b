/*
 * A standby runs with `recovery_target_timeline = latest`, because a fixed timeline ID could only be changed by a restart. But a restored copy of the
 * database may have archived a later timeline than the cluster's, which the standby must not follow. So this file writes the highest allowed timeline
 * ID to `LIMIT_FILE`. The wrapper, which is the shell code that the agent puts around restore_command (wrapper.ts), enforces that limit.
 *
 * Invariant: while a limit applies, the wrapper gives PostgreSQL no archived history file above it. The limit is the cluster's timeline, that
 * timeline's parent, or the timeline of a restored backup. A new leader's history file arrives by streaming, which the limit does not delay. During a
 * promotion the wrapper does ask the archive for higher IDs, but only so that PostgreSQL skips those that are taken.
 *
 * No limit applies in these cases:
 * - The file is missing, or holds `NO_LIMIT`, as in a standby cluster or when the DCS has an older timeline than the data.
 * - Before PostgreSQL 14, the user's restore_command is so long that the code for the limit does not fit beside it.
 * - The agent has neither started the server nor marked it with `MEMBER_LINK`, as in a DBA's own recovery.
 */
import { link, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import { controlTimeline, historyFileName, type Timeline } from '../../cluster/wal/timeline.ts'
import { historyFiles, walFolder } from '../../pg-tools/history-files.ts'
import type { ClusterTimelines } from '../../ports/archive-watch.ts'
import { nextTick, withBudget } from '../../ports/clock.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { dataDirectoryModes, errorText, exists, readText, updateFile } from '../files.ts'
import { valueOf } from '../parameters.ts'
import { argumentsOf, identityText } from '../processes/process-table.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { setForeignTimelinesAside } from '../wal/foreign-timeline.ts'
import { removeTrailingPlaceholders } from '../wal/passed-timelines.ts'
import { fetchFromArchive } from './fetch.ts'
import type { TimelineParts } from './timelines.ts'
import { LIMIT_FILE, MEMBER_LINK } from './wrapper.ts'

interface LimitParts extends TimelineParts {
  readonly server: WatchedServer
  readonly dataDirectory: LocalDataDirectory
}

const NO_LIMIT = 2 ** 31 - 1
const TICK_MS = 1000

/** Keeps a standby from following a timeline that its cluster never had. No method throws. */
export class TimelineLimit {
  readonly #parts: LimitParts
  /**
   * The cluster's timelines according to the DCS. `any`: every timeline may be followed, as in a standby cluster. `unknown`: the DCS cannot be read.
   */
  #clusterTimelines: () => ClusterTimelines = () => 'unknown'
  /** The cluster's timeline, once it is known that PostgreSQL can get its history file. */
  #timelineWithHistory: Timeline | null = null
  /** The timeline of a restored backup. The limit is never lower, because the backup needs that history file whatever the DCS says. */
  #backupTimeline = 0
  /** The queue of writes to the limit file, so that two never overlap. */
  #writing: Promise<void> = Promise.resolve()
  #lastLoggedError: string | null = null
  /** The postmaster for which `MEMBER_LINK` was made. */
  #linkedPostmaster: string | null = null

  constructor(parts: LimitParts) {
    this.#parts = parts
  }

  /** Keeps the limit file up to date while the server runs: when the cluster's timelines change, and otherwise once per `loop_wait`. */
  async run(cluster: () => ClusterTimelines, signal: AbortSignal): Promise<void> {
    const { clock, server, settings } = this.#parts
    this.#clusterTimelines = cluster
    let last: { readonly facts: string; readonly at: Instant } = { facts: '', at: LONG_AGO }
    while (!signal.aborted) {
      const facts = JSON.stringify(cluster())
      const isDue = facts !== last.facts || elapsedMs(last.at, clock.now()) >= settings().loopWaitMs
      const isUp = server.state === 'running' || server.state === 'starting'
      if (isUp && (await this.applyToRunningServer()) && isDue) {
        last = { facts, at: clock.now() }
        await this.#checkHistoryFile(signal)
          .then(() => this.#writeLimitFile())
          .catch((error: unknown) => this.#logOnce(error))
      }
      // A primary without restore_command has no limit file to maintain, and `beforeStart` writes one when it is demoted.
      const isIdle = server.role === 'primary' && !this.#restoreCommand
      await nextTick(clock, isIdle ? Math.max(TICK_MS, settings().loopWaitMs) : TICK_MS, signal)
    }
  }

  /**
   * Makes the timeline limit apply to a standby that this agent did not start, unless that server may be a DBA's own recovery. The wrapper recognizes
   * such a standby by `MEMBER_LINK`, a hard link to its postmaster.pid, which is created here. After an upgrade of the agent this has to come before
   * the server reloads its restore_command.
   * @returns whether the limit file is to be maintained: `false` if no server runs, or if it may be a DBA's own recovery
   */
  async applyToRunningServer(): Promise<boolean> {
    const { server, settings, dataDirectory } = this.#parts
    const postmaster = server.current()
    if (!postmaster) return false
    if (postmaster.isLaunchedHere || this.#linkedPostmaster === identityText(postmaster)) return true
    // The server is no recovery of a DBA's if the agent manages the cluster now, or if an agent has started it, as `--cluster_name` shows.
    const isManaged = this.#clusterTimelines() !== 'unknown' && !settings().paused
    const isOfEarlierAgent = argumentsOf(postmaster.pid).some((word) => word.startsWith('--cluster_name='))
    if (!isManaged && !isOfEarlierAgent) return false
    // Only a standby gets the link. A server without standby.signal is either a primary or a DBA's own recovery.
    if (!(await exists(join(dataDirectory.path, 'standby.signal')))) return server.role === 'primary'
    const [path, staged] = [join(dataDirectory.path, MEMBER_LINK), join(dataDirectory.path, `${MEMBER_LINK}.new`)]
    try {
      await rm(staged, { force: true })
      await link(join(dataDirectory.path, 'postmaster.pid'), staged)
      // If both names are already links to the same file, rename() does nothing, so the staged name has to be removed.
      await rename(staged, path).then(() => rm(staged, { force: true }))
      this.#linkedPostmaster = identityText(postmaster)
    } catch (error) {
      this.#logOnce(error)
    }
    return true
  }

  /**
   * Before a standby starts, writes the limit file and renames the files of higher timelines in `pg_wal`, which PostgreSQL would read without the
   * wrapper.
   */
  async beforeStart(signal: AbortSignal): Promise<void> {
    await this.#prepare(signal).catch((error: unknown) => this.#logOnce(error))
  }

  async #prepare(signal: AbortSignal): Promise<void> {
    const { clock, dataDirectory, log, server, settings } = this.#parts
    if (server.isAlive() || !(await dataDirectory.hasRecoverySignal())) return
    const backup = (await dataDirectory.hasBackupLabel()) ? await dataDirectory.controlData(signal) : null
    this.#backupTimeline = controlTimeline(backup)
    this.#timelineWithHistory = null
    // The search of the archive has the time limit of restore_command, if one is set. After the restore of a backup it has none.
    const limitMs = backup ? null : settings().restoreCommandTimeoutMs || null
    await withBudget(clock, limitMs, signal, (budget) => this.#checkHistoryFile(budget.signal))
    await this.#writeLimitFile()
    // A promotion that never happened may have left history files (the "placeholders" here), and the standby would take the highest of them for its
    // target.
    await removeTrailingPlaceholders(dataDirectory.path)
    const limit = await this.#limit()
    const wal = walFolder(dataDirectory.path)
    // Nothing has to be renamed if the highest history file in pg_wal, whose name is its timeline ID in hex, is within the limit.
    if (Number.parseInt((await historyFiles(wal)).at(-1) ?? '0', 16) <= (limit ?? NO_LIMIT)) return
    const control = await dataDirectory.controlData(signal)
    for (const name of control && limit ? await setForeignTimelinesAside(wal, limit, control) : [])
      log.warning(`${name} is not a timeline of this cluster: its files in pg_wal now end in .foreign`)
  }

  get #restoreCommand(): string | undefined {
    return valueOf(this.#parts.files.inForce.recoveryConf, 'restore_command')
  }

  /**
   * Checks that PostgreSQL can get the history file of the cluster's timeline. Until then the limit stays at the parent timeline.
   *
   * Suppose that the cluster went from timeline 3 to 5, because a restored copy had already archived 4. PostgreSQL tries the IDs upwards, and follows
   * the last one whose history file it finds. With a limit of 5 but no history file for 5, it would follow the copy's timeline 4.
   */
  async #checkHistoryFile(signal: AbortSignal): Promise<void> {
    const cluster = this.#clusterTimelines()
    if (typeof cluster === 'string' || cluster.current === this.#timelineWithHistory) return
    const [command, name] = [this.#restoreCommand, historyFileName(cluster.current)]
    // If no ID lies between the parent and the current timeline, there is no foreign timeline to follow, and the file is not looked for.
    const isAvailable =
      cluster.current <= cluster.parent + 1 ||
      (await exists(join(walFolder(this.#parts.dataDirectory.path), name))) ||
      (command && (await fetchFromArchive(this.#parts, { command, name }, exists, signal)).kind === 'delivered')
    if (isAvailable) this.#timelineWithHistory = cluster.current
  }

  /** The highest timeline that the standby may follow. While the DCS cannot be read, the limit in the file stays; `null`: the file has none. */
  async #limit(): Promise<number | null> {
    const written = Number(await readText(join(this.#parts.dataDirectory.path, LIMIT_FILE))) || null
    const cluster = this.#clusterTimelines()
    if (cluster === 'unknown') return written
    if (cluster === 'any') return NO_LIMIT
    // The DCS has an older timeline than these data, because the DCS or the data were restored, or this was a standby cluster. Until a primary has
    // published the cluster's timeline (`hasPrimary`), any later timeline may hold commits, so there is no limit.
    if (!cluster.hasPrimary && Math.max(written ?? 0, this.#backupTimeline) > cluster.current) return NO_LIMIT
    return Math.max(
      this.#backupTimeline,
      cluster.current === this.#timelineWithHistory ? cluster.current : cluster.parent,
    )
  }

  #writeLimitFile(): Promise<void> {
    const { path } = this.#parts.dataDirectory
    this.#writing = this.#writing
      .then(async () => {
        const limit = this.#restoreCommand ? await this.#limit() : null
        if (limit === null || !(await exists(join(path, 'pg_wal')))) return
        await updateFile(join(path, LIMIT_FILE), `${limit}\n`, (await dataDirectoryModes(path)).file)
      })
      .catch((error: unknown) => this.#logOnce(error))
    return this.#writing
  }

  #logOnce(error: unknown): void {
    const text = `The timelines that a standby follows cannot be limited: ${errorText(error)}`
    if (text !== this.#lastLoggedError) this.#parts.log.error(text)
    this.#lastLoggedError = text
  }
}
