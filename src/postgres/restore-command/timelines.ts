/**
 * PostgreSQL asks the archive for a free timeline ID at the moment of a promotion, when the archive may not answer. So a standby asks
 * ahead of time, and a primary checks afterwards that the archive has its own history under its ID.
 */
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseTimelineHistory, type Timeline, timeline, timelineHex } from '../../cluster/timeline.ts'
import { historyFiles } from '../../pg-tools/history-files.ts'
import type { ConfigurationFiles } from '../configuration/configuration-files.ts'
import { valueOf } from '../configuration/parameters.ts'
import type { Context } from '../context.ts'
import { walDirectory } from '../data-directory.ts'
import { errorText } from '../files.ts'
import { passedOverFiles } from '../lifecycle/passed-timelines.ts'
import { markOf } from '../rewind/archive.ts'
import type { WatchedServer } from '../watched-server.ts'
import { type FetchParts, fetchFromArchive } from './fetch.ts'

export interface TimelineParts extends FetchParts, Pick<Context, 'settings' | 'log' | 'problems'> {
  readonly server: Pick<WatchedServer, 'role' | 'state'>
  readonly files: Pick<ConfigurationFiles, 'inForce'>
}

const CYCLES_BETWEEN_LOOKS = 10
const FILES_IN_ONE_LOOK = 8

const historyFile = (id: Timeline): string => `${timelineHex(id)}.history`
const textOf = (path: string): Promise<string> => readFile(path, 'utf8')

export class ArchivedTimelines {
  readonly #parts: TimelineParts
  #newest: Timeline | null = null
  /** The archive has this server's own history of it. */
  #confirmed: Timeline | null = null

  constructor(parts: TimelineParts) {
    this.#parts = parts
  }

  get newest(): Timeline | null {
    return this.#newest
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, settings, log } = this.#parts
    for (;;) {
      await clock.sleep(CYCLES_BETWEEN_LOOKS * Math.max(1000, settings().loopWaitMs), signal)
      if (signal.aborted) return
      await this.#look(signal).catch((error: unknown) =>
        log.warning(`The timelines in the archive cannot be checked: ${errorText(error)}`),
      )
    }
  }

  async #look(signal: AbortSignal): Promise<void> {
    const { server, files, config, problems } = this.#parts
    if (server.state !== 'running') return
    const command = valueOf(files.inForce.recoveryConf, 'restore_command')
    if (!command) return
    const wal = walDirectory(config().postgresql.dataDir)
    const own = timeline(Number.parseInt((await historyFiles(wal)).at(-1) ?? '1', 16))
    if (server.role === 'primary') return this.#compare(command, wal, own, signal)
    problems.report('timeline_collision', null)
    const from = Math.max(own, this.#newest ?? 0) + 1
    for (let id = from; id < from + FILES_IN_ONE_LOOK; id++) {
      if ((await this.#history(command, timeline(id), signal)) === null) return
      this.#newest = timeline(id)
    }
  }

  async #compare(command: string, wal: string, own: Timeline, signal: AbortSignal): Promise<void> {
    if (own === 1 || own === this.#confirmed) return
    const { problems, log } = this.#parts
    const archived = await this.#history(command, own, signal)
    if (!archived) return
    if (archived === switchPoints(await textOf(join(wal, historyFile(own))))) {
      problems.report('timeline_collision', null)
      if (await this.#archivePassedOver(command, wal, signal)) this.#confirmed = own
      return
    }
    const text = `another server has archived its own timeline ${own}: ${historyFile(own)} differs from this primary's. A restore or a replica may replay that server's WAL. Move its files out of the archive, and take a new backup`
    if (problems.report('timeline_collision', text)) log.error(text)
  }

  /**
   * A recovery to the `latest` timeline ends its search at the first number without a file. The marks go into the archive only after
   * this timeline's history, or a recovery would take one for the latest; and only where the archive has no file of that name.
   * @returns whether it has one for each
   */
  async #archivePassedOver(command: string, wal: string, signal: AbortSignal): Promise<boolean> {
    let isComplete = true
    for (const name of await passedOverFiles(wal)) {
      const { kind } = await fetchFromArchive(this.#parts, { command, name }, textOf, signal)
      // The archiver would stop for good at a file that the archive has got from elsewhere and refuses.
      await (kind === 'absent'
        ? writeFile(markOf(wal, name, 'ready'), '', { mode: 0o600 })
        : rm(markOf(wal, name, 'ready'), { force: true }))
      isComplete &&= kind === 'delivered'
    }
    return isComplete
  }

  /** @returns `null`: the archive delivers none; empty: its file marks a number as passed over */
  async #history(command: string, id: Timeline, signal: AbortSignal): Promise<string | null> {
    const fetched = await fetchFromArchive(this.#parts, { command, name: historyFile(id) }, textOf, signal)
    return fetched.kind === 'delivered' ? switchPoints(fetched.value) : null
  }
}

function switchPoints(history: string): string {
  return parseTimelineHistory(history)
    .map((one) => `${one.timeline} ${one.switchpoint}`)
    .join()
}
