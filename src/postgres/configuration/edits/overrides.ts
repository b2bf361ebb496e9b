import { roleClass } from '../../../cluster/instance.ts'
import { syncMode } from '../../../cluster/settings/settings.ts'
import { textColumn } from '../../connection/sql.ts'
import { errorText } from '../../files.ts'
import { valueOf } from '../../parameters.ts'
import { SERVER_SETTINGS } from '../../sessions/server-settings.ts'
import type { RunningParts } from '../configuration-files.ts'
import { managedLines } from '../files/access-files.ts'
import { SYNC_NAMES } from '../files/main-file.ts'
import { configurationLoadedAt, waitForLoad } from '../server/live-settings.ts'

/**
 * Queries the settings made by ALTER SYSTEM. The paths of the access files come from pg_file_settings, because the server resolves them at its
 * start, after which pg_settings no longer shows their source.
 */
const ALTER_SYSTEM_QUERY = `SELECT pg_catalog.lower(name) AS name, setting FROM ${SERVER_SETTINGS} s
WHERE sourcefile LIKE '%/postgresql.auto.conf'
UNION SELECT name, setting FROM pg_catalog.pg_file_settings
WHERE sourcefile LIKE '%/postgresql.auto.conf' AND name IN ('hba_file', 'ident_file', 'hosts_file') ORDER BY 1`

const ACCESS_PARAMETERS = [
  ['hba_file', 'pg_hba.conf'],
  ['ident_file', 'pg_ident.conf'],
  ['hosts_file', 'pg_hosts.conf'],
] as const

type AlterSystemValues = ReadonlyMap<string, string>
type OverrideParts = Pick<RunningParts, 'clock' | 'files' | 'log' | 'problems' | 'server' | 'settings' | 'sql'>

/**
 * Watches for ALTER SYSTEM, whose postgresql.auto.conf takes precedence over the agent's file. A `synchronous_standby_names` there would defeat
 * synchronous mode, so the agent removes it, except in a pause. Other overrides may be deliberate, so they stay. The unsafe ones are reported here,
 * and the rest by idle-edits.ts.
 */
export class AlterSystemOverrides {
  readonly #parts: OverrideParts
  #lastCheckKey = ''
  /** The server's configuration load time after an attempt to remove `synchronous_standby_names` that had no effect. */
  #failedRemovalLoadedAt: string | null = null
  /** A pause has kept the agent from removing `synchronous_standby_names`. */
  isKeptInPause = false

  constructor(parts: OverrideParts) {
    this.#parts = parts
  }

  /** Looks for a `synchronous_standby_names` from ALTER SYSTEM. A new agent calls this before its first write of the files, which would remove it. */
  async checkAtAgentStart(signal: AbortSignal): Promise<void> {
    const overrides = this.#parts.files.state.readsOtherMainFile ? null : await this.#readAlterSystem(signal)
    if (overrides) this.#recordSyncOverride(overrides)
  }

  /** Looks for settings made by ALTER SYSTEM, once after each reload. @param loadedAt when the server last read its files */
  async check(loadedAt: string | null, signal: AbortSignal): Promise<void> {
    const { files, server, sql } = this.#parts
    if (
      loadedAt === null ||
      this.#lastCheckKey === this.#checkKey(loadedAt) ||
      server.state !== 'running' ||
      files.state.customBootstrap
    )
      return
    let overrides = await this.#readAlterSystem(signal)
    if (!overrides) return
    this.#lastCheckKey = this.#checkKey(loadedAt)
    const isOverridden = this.#recordSyncOverride(overrides)
    this.isKeptInPause = isOverridden && (await files.writeScopeFor('repair')) === 'nothing'
    if (isOverridden && !this.isKeptInPause) {
      await this.#removeSyncNames(signal)
      const reloadedAt = await configurationLoadedAt(sql, signal)
      overrides = await this.#readAlterSystem(signal)
      // Removing `synchronous_standby_names` has had no effect, so the agent makes no further attempt before the next reload.
      if (overrides && this.#conflictingSyncNames(overrides) !== null) this.#failedRemovalLoadedAt = reloadedAt
    }
    if (overrides) this.#report(overrides)
  }

  /**
   * `check` runs again when this key changes: after a reload, or a change of the synchronous mode or of the pause. The agent's own reload after a
   * failed removal does not count, or each check would cause the next.
   */
  #checkKey(loadedAt: string): string {
    const settings = this.#parts.settings()
    return loadedAt === this.#failedRemovalLoadedAt
      ? this.#lastCheckKey
      : `${syncMode(settings)} ${settings.paused} ${loadedAt}`
  }

  async #readAlterSystem(signal: AbortSignal): Promise<AlterSystemValues | null> {
    const rows = await this.#parts.sql.rows(ALTER_SYSTEM_QUERY, [], signal)
    return rows && new Map(rows.map((row) => [textColumn(row, 'name'), textColumn(row, 'setting')]))
  }

  /** The `synchronous_standby_names` from ALTER SYSTEM, if the mode is synchronous and the agent wants another value. */
  #conflictingSyncNames(overrides: AlterSystemValues): string | null {
    const { files, settings } = this.#parts
    const value = overrides.get(SYNC_NAMES)
    if (value === undefined || syncMode(settings()) === 'off') return null
    return value === (valueOf(files.inForce.parameters, SYNC_NAMES) ?? '') ? null : value
  }

  /**
   * Returns whether ALTER SYSTEM overrides `synchronous_standby_names`. A primary may then have acknowledged commits without the standbys in the
   * `sync` key. So it records the value, and the HA cycle removes those standbys from the key (`revokeAfterOverride`).
   */
  #recordSyncOverride(overrides: AlterSystemValues): boolean {
    const value = this.#conflictingSyncNames(overrides)
    if (value !== null && roleClass(this.#parts.server.role) === 'primary') this.#parts.files.state.syncOverride = value
    return value !== null
  }

  /** Writes the server's configuration, which removes `synchronous_standby_names` from postgresql.auto.conf, and waits for the reload. */
  async #removeSyncNames(signal: AbortSignal): Promise<void> {
    const { clock, files, log, server, sql } = this.#parts
    try {
      const before = await configurationLoadedAt(sql, signal)
      await files.writeServerConfiguration(signal)
      if (server.reload()) await waitForLoad(sql, before, clock, signal)
    } catch (error) {
      log.error(`Failed to remove ${SYNC_NAMES} from postgresql.auto.conf: ${errorText(error)}`)
    }
  }

  #report(overrides: AlterSystemValues): void {
    const { files, log, problems, settings } = this.#parts
    const { parameters } = files.inForce
    const isLocalCommit = ['off', 'local'].includes(overrides.get('synchronous_commit') ?? '')
    // These overrides are reported as a problem, because they defeat synchronous mode or the configured access rules.
    const unsafe = [
      ...(this.#conflictingSyncNames(overrides) === null ? [] : [`${SYNC_NAMES} (synchronous mode is not in force)`]),
      ...(isLocalCommit && syncMode(settings()) !== 'off' ? ['synchronous_commit (commits wait for no standby)'] : []),
      ...ACCESS_PARAMETERS.filter(
        ([name, file]) => overrides.has(name) && managedLines(file, files.config(), parameters),
      ).map(([name, file]) => `${name} (the configured rules are written to ${file})`),
    ]
    const facts = unsafe.length === 0 ? null : { overrides: unsafe, isKeptInPause: this.isKeptInPause }
    problems.report('parameter_overridden', facts, (text) => log.error(text))
  }
}
