/*
 * initdb or a restore leaves a database that PostgreSQL would start, although it lacks its roles and the work of `post_bootstrap`, and perhaps the
 * end of its recovery.
 *
 * Invariants:
 * - The marker of unfinished work (unfinished-work.ts) stays with such a database until its setup has succeeded, and until then only
 *   the agent that has made the database may start it.
 * - Only that agent deletes the database, and only if initdb has made it.
 */
import { join } from 'node:path'
import type { Context } from './context.ts'
import { linkedDirectories } from './data-change/move-aside.ts'
import { removeSynced } from './data-change/remove.ts'
import { entriesOf, errorText, inspectDataDirectory } from './files.ts'
import { controlIdentity } from './marked-data.ts'
import type { CopyWork } from './unfinished-work.ts'

/** The marker of the database that this agent's own bootstrap has made. */
export class BootstrapMarker {
  readonly #context: Pick<Context, 'config' | 'unfinishedMarker' | 'log'>
  /** The database that this agent has made. `work` is the content of its marker, in which `control` identifies its control file. */
  #ownDatabase: { readonly work: CopyWork; readonly isByInitdb: boolean } | null = null
  #isSettingUp = false

  constructor(context: Pick<Context, 'config' | 'unfinishedMarker' | 'log'>) {
    this.#context = context
  }

  get isSettingUp(): boolean {
    return this.#isSettingUp
  }

  /**
   * Writes the marker that says that the database awaits its setup. Call this once the data are complete and synced.
   * @throws if the marker cannot be written
   */
  async beginSetup(isByInitdb: boolean): Promise<void> {
    const { config, unfinishedMarker } = this.#context
    const control = await controlIdentity(config().postgresql.dataDir)
    const work = { kind: 'copy', by: 'bootstrap', awaitsSetup: true, ...(control === null ? {} : { control }) } as const
    await unfinishedMarker().write(work)
    this.#ownDatabase = { work, isByInitdb }
    this.#isSettingUp = true
  }

  /** Removes the marker. @returns false if that failed, in which case the cluster must not open */
  async endSetup(): Promise<boolean> {
    const { log, unfinishedMarker } = this.#context
    this.#isSettingUp = false
    try {
      await unfinishedMarker().remove()
      return true
    } catch (error) {
      log.error(`The bootstrap fails, because its marker cannot be removed: ${errorText(error)}`)
      return false
    }
  }

  /**
   * Handles the data of a failed bootstrap that could not be moved aside. They are deleted only if this agent's initdb has made them, they have not
   * been replaced since, and no server runs on them. Otherwise they stay, with the marker that keeps them from being started.
   */
  async abandon(isRunning: boolean): Promise<void> {
    const { config, log, unfinishedMarker } = this.#context
    const { dataDir } = config().postgresql
    const made = this.#ownDatabase
    this.#ownDatabase = null
    this.#isSettingUp = false
    if (!made || (await inspectDataDirectory(dataDir)).kind === 'empty') return
    try {
      // A bootstrap can also fail after its setup has removed the marker, so the marker is written again.
      await unfinishedMarker().write(made.work)
      const isOwn = made.work.control === (await controlIdentity(dataDir))
      if (made.isByInitdb && isOwn && !isRunning && (await this.#deleteInitdbFiles(dataDir)))
        return await unfinishedMarker().remove()
    } catch (error) {
      log.error(`The data in ${dataDir} could not be cleared away: ${errorText(error)}`)
    }
    log.error(`The data of the failed bootstrap stay in ${dataDir}, and this member stays out until you empty it`)
  }

  /** Deletes what initdb has made, but not the directories, which may be mount points or link targets. @returns whether `dataDir` is empty now */
  async #deleteInitdbFiles(dataDir: string): Promise<boolean> {
    const places = await linkedDirectories(dataDir)
    // The other directories were empty before initdb, but the directory of a tablespace may also hold files that the bootstrap did not make.
    if (places.some(({ link }) => link.startsWith(join(dataDir, 'pg_tblspc')))) return false
    this.#context.log.info(`Deleting what initdb has made in ${dataDir}, so that the next attempt can begin`)
    // The control file goes first, so that no server can start on half-deleted data.
    await removeSynced(join(dataDir, 'global', 'pg_control'))
    for (const directory of [...places.map(({ target }) => target), dataDir])
      for (const name of await entriesOf(directory)) await removeSynced(join(directory, name))
    return (await entriesOf(dataDir)).length === 0
  }
}
