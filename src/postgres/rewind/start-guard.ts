import { basename } from 'node:path'
import { problemText, problemWording } from '../../cluster/reports/member-problem.ts'
import type { MarkedWork, NewDataSource, UnfinishedData } from '../../ports/postgres-recovery.ts'
import { BootstrapMarker } from '../bootstrap-marker.ts'
import { oldDataSuffix, oldDirectories } from '../clone/old-data.ts'
import { emptyOutsideDirectories } from '../clone/outside-places.ts'
import type { Context } from '../context.ts'
import { type StartVerdict, startVerdict } from '../core/start-verdict.ts'
import { moveDataDirectoryAside, whyNotMovable } from '../data-change/move-aside.ts'
import { removeDataDirectory } from '../data-change/remove.ts'
import { errorText } from '../files.ts'
import { examineMarked } from '../marked-data.ts'
import { signalProcess } from '../processes/process-table.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { type Marker, orphanedTools, rewindState } from '../unfinished-work.ts'

const ORPHAN_LIMIT_MS = 10_000
const ORPHAN_POLL_MS = 50
/** A longer problem text is cut off, and an `rm` command must never be shown with half a path. */
const SHOWN_MAX = 300
const IN_USE: StartVerdict = { step: 'leave', because: 'a program is still writing to it' }

type GuardContext = Pick<Context, 'config' | 'unfinishedMarker' | 'clock' | 'log' | 'problems'>

/** The kind of interrupted work. `setup` is a bootstrap that has created the database, but has not finished its roles and `post_bootstrap`. */
function markedWork({ work }: Marker): MarkedWork {
  return work.kind === 'copy' && work.awaitsSetup ? 'setup' : work.kind
}

/**
 * Keeps the data of an interrupted copy, bootstrap or rewind from being started. Such data still have the marker of unfinished work.
 * `startVerdict` decides whether they stay, are moved aside or are deleted, and this class does that. Where a step fails, the marker stays.
 *
 * "Orphans" are tools such as pg_rewind or pg_basebackup that outlived an earlier agent, and still write to the directory.
 */
export class StartGuard implements UnfinishedData {
  readonly bootstrap: BootstrapMarker
  readonly #context: GuardContext
  readonly #server: Pick<WatchedServer, 'isAlive'>
  /** The last check found a running server and no marker. No copy or rewind begins while a server runs, so the marker need not be read again. */
  #runsUnmarked = false
  /** The last call of `#killOrphans` has left no orphan. A tool that has started since does not reset this. */
  #areOrphansGone = false
  #isReported = false

  constructor(context: GuardContext, server: Pick<WatchedServer, 'isAlive'>) {
    this.bootstrap = new BootstrapMarker(context)
    this.#context = context
    this.#server = server
  }

  get #dataDir(): string {
    return this.#context.config().postgresql.dataDir
  }

  async isMarked(): Promise<boolean> {
    const isAlive = this.#server.isAlive()
    if (isAlive && this.#runsUnmarked) return false
    const isMarked = (await this.#marker()) !== null
    this.#runsUnmarked = isAlive && !isMarked
    return isMarked
  }

  /**
   * Deals with marked data in an HA cycle.
   * @param available where new data could come from: a `leader`, a `backup` or `none`; `hands off`: nothing may be replaced, as in a pause
   * @returns the interrupted work that still keeps the server from starting; `null`: the cycle may go on
   */
  async cleanUp(available: NewDataSource): Promise<MarkedWork | null> {
    const marker = await this.#marker()
    if (!marker) return null
    // The data of a running server are never replaced.
    const replacements = this.#server.isAlive() ? 'hands off' : available
    // Tools that work on the data directory are not killed in a pause. Without a leader they are killed only the first time, because one that appears
    // later may be a DBA's restore.
    if (replacements === 'leader' || (replacements !== 'hands off' && !this.#areOrphansGone)) await this.#killOrphans()
    const isInUse = orphanedTools(this.#dataDir).length > 0
    const { step, because } = isInUse ? IN_USE : await this.#applyVerdict(marker, replacements, false)
    const work = markedWork(marker)
    // The cycle goes on if the data were dealt with, or are to be rewound again. It also goes on if a server already runs on them, unless that server
    // still lacks the setup of its bootstrap.
    if (step !== 'leave' || (this.#server.isAlive() && work !== 'setup')) return null
    await this.#report(marker, because)
    return work
  }

  /**
   * Clears the remains of an interrupted bootstrap before the member key is first published. Otherwise that key would show that this member has data,
   * and keep the other members from a bootstrap.
   */
  async clearBootstrap(): Promise<void> {
    const work = await this.#context.unfinishedMarker().read()
    if (work?.kind === 'copy' && work.by === 'bootstrap') await this.cleanUp('none')
  }

  /** Kills the orphans, and removes a marker that does not describe the data. */
  async cleanUpEarlierAgent(): Promise<void> {
    const marker = await this.#marker()
    if (!marker) return
    await this.#killOrphans()
    await this.#applyVerdict(marker, 'hands off', false)
  }

  async isHalfRewound(): Promise<boolean> {
    const work = await this.#context.unfinishedMarker().read()
    return work?.kind === 'rewind' && (await rewindState(this.#dataDir, work)) !== 'untouched'
  }

  /** Moves half-rewound data aside, to make room for a new copy. @returns whether that succeeded */
  async giveUpRewind(because: string): Promise<boolean> {
    const { log, unfinishedMarker } = this.#context
    log.warning(`${this.#dataDir} makes room for new data: ${because}`)
    try {
      await unfinishedMarker().proveRemovable()
      await this.#moveAside('half rewound')
      await unfinishedMarker().remove()
      return true
    } catch (error) {
      log.error(errorText(error))
      return false
    }
  }

  async #moveAside(what: 'half rewound' | 'an unfinished copy'): Promise<void> {
    const { log, problems } = this.#context
    await moveDataDirectoryAside(this.#dataDir, log).catch((error: unknown) => {
      const reasons = what === 'half rewound' ? (['half_rewound_immovable'] as const) : []
      const problem = { case: 'immovable', path: this.#dataDir, state: what, error: errorText(error), reasons } as const
      problems.report('cannot_start', problem)
      const { detail, advice } = problemWording('cannot_start', problem)
      throw new Error(`${detail}. ${advice}`)
    })
    problems.report('cannot_start', null)
  }

  /**
   * Deals with marked data before a start: it kills orphans and executes the verdict, which may move or delete the data. Returns why the server must
   * not be started now; `null`: it may.
   * @param following the start has an upstream. The HA cycle requests such a start only after it has called `cleanUp('leader')`
   */
  async startForbidden(following: boolean): Promise<string | null> {
    const marker = await this.#marker()
    // This agent's own bootstrap may start its server while the marker is still there.
    if (!marker || this.bootstrap.isSettingUp) return null
    await this.#killOrphans()
    const { step, because } = await this.#applyVerdict(marker, following ? 'leader' : 'hands off', true)
    if (step === 'forget the marker') return null
    if (step === 'leave' || step === 'rewind again') await this.#report(marker, because)
    const refusal = `${this.#dataDir} was not started: ${because}`
    return step === 'move aside' ? `${refusal}; it was moved aside to make room for a copy` : refusal
  }

  async #marker(): Promise<Marker | null> {
    const marker = await this.#context.unfinishedMarker().marker()
    if (!marker) this.#clearProblem()
    return marker
  }

  #clearProblem(): void {
    if (this.#isReported) this.#context.problems.report('cannot_start', null)
    this.#isReported = false
  }

  /**
   * Gets the verdict for the marked data and executes it. Unless the step is `leave` or `rewind again`, the marker is removed at the end. Before data
   * are deleted or moved, `proveRemovable` proves that the marker is writable, because a marker that stayed would condemn the next copy too.
   * @param replacements where new data could come from, as in `cleanUp`
   * @param isStartAsked the caller wants to start the server now, and does not leave it to the HA cycle to choose between a second rewind and a copy
   */
  async #applyVerdict(marker: Marker, replacements: NewDataSource, isStartAsked: boolean): Promise<StartVerdict> {
    const { log, unfinishedMarker } = this.#context
    const { work } = marker
    const found = await examineMarked(this.#dataDir, marker, this.#server.isAlive())
    const verdict = startVerdict({ ...found, replacements, isStartAsked })
    const { step, because } = verdict
    if (step === 'leave' || step === 'rewind again') return verdict
    const isSetup = markedWork(marker) === 'setup'
    const obstacle = isSetup && step === 'move aside' ? await this.#whyNotKept(replacements) : null
    if (obstacle !== null) return { step: 'leave', because: `${because}, and ${obstacle}` }
    if (step === 'forget the marker') log.info(`Removing the marker of ${this.#dataDir}: ${because}`)
    else {
      log.warning(`${this.#dataDir} makes room for new data: ${because}`)
      await unfinishedMarker().proveRemovable()
      if (step === 'delete') await removeDataDirectory(this.#dataDir, log)
      // A server may have run on these data for a long time without an agent. So they get a `.kept` suffix, and no later failure replaces them.
      else if (isSetup) await moveDataDirectoryAside(this.#dataDir, log, oldDataSuffix('kept', marker.writtenMs))
      else await this.#moveAside(work.kind === 'copy' ? 'an unfinished copy' : 'half rewound')
      // Without a leader the copy's outside directories stay, because they may belong to a database.
      if (work.kind === 'copy' && replacements === 'leader') await emptyOutsideDirectories(work.places ?? [], log)
    }
    await unfinishedMarker().remove()
    this.#clearProblem()
    return verdict
  }

  /**
   * Why the data of an interrupted bootstrap cannot be moved aside and kept; `null`: they can. No agent deletes a `.kept` directory, so repeated
   * interruptions would fill the disk. A second one is therefore made only if there is a leader, because then no further bootstrap follows.
   */
  async #whyNotKept(replacements: NewDataSource): Promise<string | null> {
    if ((await whyNotMovable(this.#dataDir)) !== null) return 'it cannot be renamed'
    const kept = (await oldDirectories(this.#dataDir)).find(({ suffix }) => suffix.startsWith('.kept'))
    return kept && replacements !== 'leader' ? `${basename(kept.path)} has earlier data` : null
  }

  /** Reports why the data are not started, with the `rm` command by which a DBA can remove the marker. */
  async #report(marker: Marker, because: string): Promise<void> {
    const { log, problems } = this.#context
    const whole = {
      case: 'unfinished_work',
      because,
      isBootstrap: markedWork(marker) === 'setup',
      markers: marker.paths,
    } as const
    const text = problemText('cannot_start', whole)
    this.#isReported = true
    problems.report('cannot_start', text.length <= SHOWN_MAX ? whole : { ...whole, markers: null }, () =>
      log.error(text),
    )
  }

  async #killOrphans(): Promise<void> {
    const { clock, log } = this.#context
    const deadline = clock.now() + ORPHAN_LIMIT_MS
    for (;;) {
      const orphans = orphanedTools(this.#dataDir)
      this.#areOrphansGone = orphans.length === 0
      if (this.#areOrphansGone) return
      for (const pid of orphans) {
        log.warning(`Ending process ${pid}, which an earlier agent left working on ${this.#dataDir}`)
        signalProcess(pid, 'SIGKILL')
      }
      if (clock.now() > deadline) throw new Error(`processes ${orphans.join(', ')} cannot be ended`)
      await clock.sleep(ORPHAN_POLL_MS, new AbortController().signal)
    }
  }
}
