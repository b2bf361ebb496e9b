/**
 * An extra configuration file for a value of `synchronous_standby_names` that applies to the running server only. That value is the placeholder, a
 * name that no standby has, which makes the commits of a standby wait from the first moment of its promotion. It must not block commits in a backup
 * or snapshot of that server (running-server-file.ts). To give the placeholder to one WAL sender only (`onlySender`), the path to the file has its PID.
 */
import { join } from 'node:path'
import { STRICT_PLACEHOLDER } from '../../../cluster/connections/standby-names.ts'
import { effectiveSyncNames, type SyncNamesFacts, standbySyncNames, usesStandbyNames } from '../../core/sync-names.ts'
import { exists } from '../../files.ts'
import { type Place, placeOf, temporaryFile, writeAt } from './running-server-file.ts'

const FILE = 'matriarch.standby.conf'
const TEMPORARY_FILE = temporaryFile(FILE)

/**
 * Empties the extra file and reloads the server at the end of recovery. Without strict mode, a standby that a DBA promotes must commit even if no
 * agent removes its placeholder. The agent's own promotions do not run this command, because postgresql.conf no longer includes the file by then.
 * A `recovery_end_command` in `postgresql.recovery_conf` takes the place of this one, so commits then wait until the DBA clears the placeholder.
 */
const RELEASE_COMMAND = `for f in ${FILE} ${TEMPORARY_FILE}; do test ! -e $f || echo >$f; done; read p <postmaster.pid; kill -HUP $p`

interface Include extends Place {
  readonly text: string
}

interface Parts {
  readonly dataDirectory: { readonly path: string }
  /** `onSyncNamesEmptied` discards the earlier evidence that commits wait for a standby. */
  readonly sql: { onSyncNamesEmptied(): void }
  readonly server: { current(): { readonly pid: number } | null }
}

export class StandbyNamesFile {
  readonly #parts: Parts
  /** The include path in the postgresql.conf that this agent wrote last; `null`: none. `undefined`: it has not written postgresql.conf yet. */
  #includedPath: string | null | undefined
  /**
   * The PID of the one WAL sender that is to read the placeholder. The agent is that sender's client, with the placeholder as its `application_name`,
   * and releases waiting commits by confirming their WAL (commit-release.ts).
   */
  onlySender: number | null = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Writes the file with the standby names, and then lets the caller write postgresql.conf with the path that it is to include. */
  async writeWith<T>(facts: SyncNamesFacts, writeMain: (path: string | null) => Promise<T>): Promise<T> {
    const include = await this.#wantedInclude(facts)
    if (include) await this.#write(include)
    const outcome = await writeMain(include?.path ?? null)
    this.#includedPath = include?.path ?? null
    if (effectiveSyncNames(facts) === '') this.#parts.sql.onSyncNamesEmptied()
    return outcome
  }

  /** Whether postgresql.conf has to be written again, although no parameter has changed. */
  async isIncludeOutdated(facts: SyncNamesFacts): Promise<boolean> {
    return this.#includedPath !== undefined && this.#includedPath !== ((await this.#wantedInclude(facts))?.path ?? null)
  }

  /**
   * Brings a standby's file with the standby names up to date. It does not touch postgresql.conf, which may still be that of an earlier agent.
   * @returns whether the file has changed
   */
  async update(facts: SyncNamesFacts): Promise<boolean> {
    // In a pause every standby's file is updated, which empties the value.
    if (!usesStandbyNames(facts) && !(facts.settings.paused && facts.role === 'replica')) return false
    const include = await this.#standbyInclude(facts)
    // The file is written only if postgresql.conf may include it. For an earlier agent's postgresql.conf, the existence of the file is the only sign.
    const mayBeRead =
      this.#includedPath === undefined
        ? await exists(join(this.#parts.dataDirectory.path, include.file))
        : this.#includedPath === include.path
    const hasChanged = mayBeRead && (await this.#write(include))
    // After any change of the file, the server may have run with an empty `synchronous_standby_names` in between: the crash of a backend deletes
    // temporary files, so a reload may have found the file missing.
    if (hasChanged) this.#parts.sql.onSyncNamesEmptied()
    return hasChanged
  }

  async #wantedInclude(facts: SyncNamesFacts): Promise<Include | null> {
    if (usesStandbyNames(facts)) return this.#standbyInclude(facts)
    if (this.onlySender === null) return null
    const path = `/proc/self/task/${this.onlySender}/cwd/${TEMPORARY_FILE}`
    return { path, file: TEMPORARY_FILE, text: namesLine(STRICT_PLACEHOLDER) }
  }

  async #standbyInclude({ settings }: SyncNamesFacts): Promise<Include> {
    const names = standbySyncNames(settings)
    const release = names && !settings.synchronousModeStrict ? `recovery_end_command = '${RELEASE_COMMAND}'\n` : ''
    return { ...(await placeOf(FILE, this.#parts.server.current()?.pid)), text: namesLine(names) + release }
  }

  #write(include: Include): Promise<boolean> {
    return writeAt(this.#parts.dataDirectory.path, include, include.text)
  }
}

function namesLine(names: string): string {
  return `synchronous_standby_names = '${names}'\n`
}
