import { isStarting } from '../../cluster/instance.ts'
import type { Config } from '../../config/types.ts'
import { nullableText, textColumn } from '../connection/sql.ts'
import type { SqlSessions } from '../connection/sql-sessions.ts'
import type { Context } from '../context.ts'
import { modifiedAtMs, readText } from '../files.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { majorOf, type ServerVersion } from '../version.ts'
import { parseRecoveryFile } from './layout.ts'
import { autoConfPath, mainFilePath } from './main-file.ts'
import { type Parameters, valueOf } from './parameters.ts'
import {
  type CurrentRecovery,
  type CurrentSetting,
  comparedNames,
  needsRestartByVersion,
} from './recovery-comparison.ts'
import { recoveryFilePath } from './recovery-files.ts'
import { isRecoverySetting } from './recovery-names.ts'

type RecoveryWatchParts = Pick<Context, 'passwordFile'> & { readonly server: WatchedServer; readonly sql: SqlSessions }

/**
 * What the running standby recovers with. Reading costs a query, so it is asked anew only when a file that can change
 * the answer, or the server itself, is another one than before.
 */
export class RecoveryWatch {
  readonly #parts: RecoveryWatchParts
  #last: { readonly fingerprint: string; readonly settings: CurrentRecovery } | null = null

  constructor(parts: RecoveryWatchParts) {
    this.#parts = parts
  }

  /** Which postmaster runs, and whether it can be asked yet; `null`: none. */
  get server(): string | null {
    const { identity, state } = this.#parts.server
    return identity && isStarting(state) ? `${identity} starting` : identity
  }

  /** `restart`: there are settings that cannot be understood; `unknown`: the server cannot be asked now. */
  async current(
    config: Config,
    version: ServerVersion,
    signal: AbortSignal,
  ): Promise<CurrentRecovery | 'restart' | 'unknown'> {
    const fingerprint = await this.#fingerprint(config, version)
    if (this.#last?.fingerprint === fingerprint) return this.#last.settings
    const inFile = majorOf(version) < 120000 || isStarting(this.#parts.server.state)
    const settings = await (inFile ? readRecoveryFile(config, version) : this.#ask(config, version, signal))
    if (!settings) return inFile ? 'restart' : 'unknown'
    this.#last = { fingerprint, settings }
    return settings
  }

  /** We have just written these: the running server, once reloaded, has them. */
  async wrote(written: Parameters, config: Config, version: ServerVersion): Promise<void> {
    const setting = (name: string): CurrentSetting => ({
      value: valueOf(written, name) ?? '',
      needsRestart: needsRestartByVersion(name, version),
      isForeign: false,
    })
    const settings = new Map(comparedNames(version).map((name) => [name, setting(name)]))
    this.#last = { fingerprint: await this.#fingerprint(config, version), settings }
  }

  /** Everything whose change makes the last answer worthless. */
  async #fingerprint(config: Config, version: ServerVersion): Promise<string> {
    const own =
      majorOf(version) >= 120000
        ? [mainFilePath(config), autoConfPath(config)]
        : [recoveryFilePath(config.postgresql.dataDir)]
    const times = await Promise.all([...own, this.#parts.passwordFile.path].map(modifiedAtMs))
    return [this.server ?? '', ...times].join()
  }

  async #ask(config: Config, version: ServerVersion, signal: AbortSignal): Promise<CurrentRecovery | null> {
    const rows = await this.#parts.sql.rows(
      'SELECT name, setting, context, sourcefile FROM pg_catalog.pg_settings WHERE pg_catalog.lower(name) = ANY($1)',
      [comparedNames(version)],
      signal,
    )
    const ours = [mainFilePath(config), autoConfPath(config)]
    const settings = rows?.map((row): [string, CurrentSetting] => {
      const file = nullableText(row, 'sourcefile')
      const value = textColumn(row, 'setting')
      const needsRestart = row['context'] === 'postmaster'
      return [textColumn(row, 'name'), { value, needsRestart, isForeign: file !== null && !ours.includes(file) }]
    })
    return settings ? new Map(settings) : null
  }
}

async function readRecoveryFile(config: Config, version: ServerVersion): Promise<CurrentRecovery | null> {
  const isRecoveryLine = (line: string): boolean => isRecoverySetting(/^\s*([\w.]+)/.exec(line)?.[1] ?? '')
  const text =
    majorOf(version) < 120000
      ? await readText(recoveryFilePath(config.postgresql.dataDir))
      : ((await readText(mainFilePath(config))) ?? '').split('\n').filter(isRecoveryLine).join('\n')
  const settings = text === null ? null : parseRecoveryFile(text)
  if (!settings) return null
  const known = (name: string): CurrentSetting => ({
    value: settings.get(name) ?? '',
    needsRestart: needsRestartByVersion(name, version),
    isForeign: false,
  })
  return new Map(comparedNames(version).map((name) => [name, known(name)]))
}
