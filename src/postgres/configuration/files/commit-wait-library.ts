/**
 * Loads matriarch_commit_wait into new sessions in the synchronous modes, so that a cancel cannot turn an unconfirmed commit into a success.
 *
 * PostgreSQL refuses every login if it cannot load an entry of `session_preload_libraries`. So the entry names a copy in the data directory, which
 * outlives the package, and only after one session has loaded that copy. The setting is in a file that no other server reads (running-server-file.ts).
 */
import { access, constants, readFile, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { syncMode } from '../../../cluster/settings/settings.ts'
import { elapsedMs, type Instant } from '../../../cluster/time.ts'
import { queryOnce, rowsOrThrow, textColumn } from '../../connection/sql.ts'
import type { Context } from '../../context.ts'
import { dataDirectoryModes, errorText, exists, readText, replaceFile } from '../../files.ts'
import type { SqlSessions } from '../../sessions/sql-sessions.ts'
import { dataDirectoryVersion } from '../../version.ts'
import { COMMIT_WAIT_FILE, COMMIT_WAIT_PATH, SESSION_LIBRARIES, withCommitWait } from '../wanted/preload-libraries.ts'
import { printSettings, settingsIn } from './layout.ts'
import { fileFingerprint, type ManagedFiles } from './managed-files.ts'
import { placeOf, temporaryFile, writeAt } from './running-server-file.ts'

const FILE = 'matriarch.libraries.conf'
const TRIAL_LIMIT_MS = 5000
const FIRST_RETRY_MS = 1000
const LAST_RETRY_MS = 300_000

/** The user's list in the files that postgresql.conf includes. A list of ALTER SYSTEM overrides the agent's, so it is not merged. */
const INCLUDED_LIST = `SELECT setting FROM pg_catalog.pg_file_settings
WHERE pg_catalog.lower(name) = '${SESSION_LIBRARIES}' AND sourcefile <> pg_catalog.current_setting('config_file')
  AND sourcefile NOT LIKE '/proc/self/%' AND sourcefile NOT LIKE '%/postgresql.auto.conf' ORDER BY seqno DESC LIMIT 1`

interface Parts extends Pick<Context, 'clock' | 'config' | 'connector' | 'extensionDir' | 'log' | 'settings'> {
  readonly dataDirectory: { readonly path: string }
  readonly sql: Pick<SqlSessions, 'rows' | 'superuserKeywords'>
  readonly server: { current(): { readonly pid: number } | null; reload(): boolean }
}

export class CommitWaitLibrary {
  readonly #parts: Parts
  readonly #managed: Pick<ManagedFiles, 'serialized'>
  /** `undefined`: this agent has not decided yet, so the running server keeps what an earlier agent gave it. */
  #isOn: boolean | undefined
  /** The result of `#presentCopy` with which a session has loaded the library. */
  #triedCopy: string | null = null
  /** The result of `INCLUDED_LIST`; `null`: it is unknown. */
  #includedList: string | null = null
  #failure: { readonly at: Instant; readonly retryMs: number; readonly text: string } | null = null
  #checkedFor = ''

  constructor(parts: Parts, managed: Pick<ManagedFiles, 'serialized'>) {
    this.#parts = parts
    this.#managed = managed
  }

  /** A server has the library from its first session on only if this agent has tried the same copy with the same programs. */
  async beforeStart(): Promise<void> {
    // A list in an included file may have lost an entry since the server last read it.
    this.#isOn = this.#isWanted && this.#includedList === '' && (await this.#isTried())
    this.#failure = null
    this.#checkedFor = ''
    await this.#removeSetting()
  }

  /**
   * Writes the file with the setting, for a postgresql.conf that has this list of the user's.
   * @returns the path that postgresql.conf is to include; `null`: none
   */
  async includeFor(configured: string | undefined): Promise<string | null> {
    try {
      return (await this.#writeSetting(configured)).path
    } catch (error) {
      // A start or a promotion must go on, also with a full disk.
      this.#parts.log.error(`${FILE} could not be written: ${errorText(error)}`)
      this.#checkedFor = ''
      return null
    }
  }

  /** Takes the library out of the setting if its copy can no longer be loaded. This needs no session, because logins fail then. */
  async withdrawIfBroken(): Promise<void> {
    const copy = await this.#presentCopy()
    if (copy !== null && (this.#triedCopy === null || copy === this.#triedCopy)) return
    this.#isOn = false
    this.#triedCopy = null
    this.#checkedFor = ''
    if (await this.#managed.serialized(() => this.#removeSetting())) this.#parts.server.reload()
  }

  /**
   * Tries the library if it is wanted, and brings the running server's setting up to date.
   * @param loadedAt when the server last read its files
   * @param main the agent's postgresql.conf. `rewrite` returns whether it was allowed to write that file.
   */
  async check(
    loadedAt: string,
    main: { readonly path: string; rewrite(): Promise<boolean> },
    signal: AbortSignal,
  ): Promise<void> {
    const { server, settings, sql } = this.#parts
    if (this.#isOn !== false) await this.withdrawIfBroken()
    if (!this.#isWanted) this.#isOn = false
    else if (this.#isOn !== true) await this.#tryWhenDue(signal)
    const facts = [loadedAt, this.#isOn, settings().paused].join()
    if (facts === this.#checkedFor) return
    if (this.#isOn !== false) {
      const rows = await sql.rows(INCLUDED_LIST, [], signal)
      if (!rows) return
      this.#includedList = rows[0] ? textColumn(rows[0], 'setting') : ''
    }
    this.#checkedFor = facts
    const { isChanged, isIncludeOutdated } = await this.#managed.serialized(async () => {
      const text = (await readText(main.path)) ?? ''
      const written = await this.#writeSetting(settingsIn(text).get(SESSION_LIBRARIES))
      return { ...written, isIncludeOutdated: written.path ? !text.includes(written.path) : text.includes(FILE) }
    })
    if ((isIncludeOutdated && (await main.rewrite())) || isChanged) server.reload()
  }

  get #isWanted(): boolean {
    return syncMode(this.#parts.settings()) !== 'off'
  }

  #inData(name: string): string {
    return join(this.#parts.dataDirectory.path, name)
  }

  /** Identifies the copy and the programs that load it; `null`: it is missing, or a mount option or a security policy forbids executing it. */
  async #presentCopy(): Promise<string | null> {
    const path = this.#inData(COMMIT_WAIT_FILE)
    return access(path, constants.R_OK | constants.X_OK).then(
      async () => `${await fileFingerprint(path)} ${this.#parts.config().postgresql.binDir}`,
      () => null,
    )
  }

  async #isTried(): Promise<boolean> {
    return this.#triedCopy !== null && this.#triedCopy === (await this.#presentCopy())
  }

  async #tryWhenDue(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#parts
    const last = this.#failure
    if (last && elapsedMs(last.at, clock.now()) < last.retryMs) return
    try {
      if (!(await this.#isTried())) await this.#install(signal)
      this.#isOn = true
      this.#failure = null
    } catch (error) {
      const text = errorText(error)
      this.#failure = {
        at: clock.now(),
        retryMs: last ? Math.min(2 * last.retryMs, LAST_RETRY_MS) : FIRST_RETRY_MS,
        text,
      }
      if (text !== last?.text)
        log.warning(`matriarch_commit_wait cannot be loaded, so a failover may lose a cancelled commit: ${text}`)
    }
  }

  /** Replaces the copy by this release's library, after one session has loaded that under another name. */
  async #install(signal: AbortSignal): Promise<void> {
    const { dataDirectory, extensionDir, sql } = this.#parts
    if (extensionDir === undefined) throw new Error('this program does not have it')
    const major = dataDirectoryVersion(dataDirectory.path) / 10000
    const library = await readFile(join(extensionDir, `linux-${process.arch}`, `${major}.so`))
    const [copy, fresh] = [this.#inData(COMMIT_WAIT_FILE), this.#inData(`${COMMIT_WAIT_FILE}.new`)]
    try {
      await replaceFile(fresh, library, (await dataDirectoryModes(dataDirectory.path)).file | 0o100)
      const trial = { sql: `LOAD '${COMMIT_WAIT_PATH}.new'`, limitMs: TRIAL_LIMIT_MS }
      rowsOrThrow(await queryOnce(this.#parts, sql.superuserKeywords, trial, signal))
      await rename(fresh, copy)
    } finally {
      await rm(fresh, { force: true })
    }
    this.#triedCopy = await this.#presentCopy()
    if (this.#triedCopy === null) throw new Error(`${copy} may not be executed`)
  }

  async #writeSetting(configured: string | undefined): Promise<{ path: string | null; isChanged: boolean }> {
    const place = await placeOf(FILE, this.#parts.server.current()?.pid)
    if (!(this.#isOn ?? (await exists(this.#inData(place.file)))))
      return { path: null, isChanged: await this.#removeSetting() }
    const list = configured ?? this.#includedList
    if (list === null) return { path: (await exists(this.#inData(place.file))) ? place.path : null, isChanged: false }
    const text = printSettings([{ name: SESSION_LIBRARIES, value: withCommitWait(list) }])
    return { path: place.path, isChanged: await writeAt(this.#parts.dataDirectory.path, place, text) }
  }

  /** The copy stays, because the server names it until it has reloaded. @returns whether there was a setting */
  async #removeSetting(): Promise<boolean> {
    let wasThere = false
    for (const path of [FILE, temporaryFile(FILE)].map((name) => this.#inData(name))) {
      if (!(await exists(path))) continue
      await rm(path, { force: true })
      wasThere = true
    }
    return wasThere
  }
}
