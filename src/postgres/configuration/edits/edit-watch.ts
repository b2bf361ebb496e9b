import { basename } from 'node:path'
import type { Config } from '../../../config/types.ts'
import { textColumn } from '../../connection/sql.ts'
import type { Context } from '../../context.ts'
import { autoConfPath, exists, mainFilePath, readText } from '../../files.ts'
import type { WatchedServer } from '../../processes/watched-server.ts'
import type { SqlSessions } from '../../sessions/sql-sessions.ts'
import { settingsIn } from '../files/layout.ts'
import { SYNC_NAMES } from '../files/main-file.ts'
import type { ManagedFiles } from '../files/managed-files.ts'
import { liveSettings } from '../server/live-settings.ts'
import { addedSettings } from './edits.ts'
import { type EditFacts, type FileLine, ineffectiveSettingsText, valueAt } from './idle-edits.ts'

/** The lines of postgresql.auto.conf and of the included files, except the agent's own file under `/proc/self` (standby-names-file.ts). */
const FILE_LINES = `SELECT pg_catalog.lower(name) AS name, setting, sourcefile FROM pg_catalog.pg_file_settings
WHERE name IS NOT NULL AND sourcefile <> $1 AND sourcefile NOT LIKE '/proc/self/%' ORDER BY seqno`

type Parts = Pick<Context, 'config' | 'log' | 'problems'> & {
  readonly sql: SqlSessions
  readonly server: WatchedServer
}

/**
 * A DBA's setting has no effect if the agent's next write removes its line, or if another file overrides it. This class finds such lines, at each
 * write of postgresql.conf and once after each reload. `ineffectiveSettingsText` turns them into a report that says where each setting belongs.
 */
export class EditWatch {
  readonly #parts: Parts
  readonly #managed: ManagedFiles
  /** `bootstrap.dcs` and `bootstrap.pg_hba` as they were when the agent started. A later edit of them has no effect either. */
  readonly #atStart: Pick<EditFacts, 'firstBootstrap' | 'firstRules'>
  /** The edited lines that the agent's writes have removed, by path. The DBA acknowledges them by deleting the `.replaced` file. */
  readonly #dropped = new Map<string, readonly FileLine[]>()
  /** The lines that the included files had at the first check. Only other lines count as edits. */
  #originalIncludedLines: ReadonlySet<string> | null = null
  /**
   * The identity of the postmaster under which the agent last wrote postgresql.conf. While it runs, any difference from the written text is an
   * edit.
   */
  #postmasterAtLastWrite: string | null = null
  /** What the server had loaded at its last reload: its settings, the lines of postgresql.auto.conf, and those of the included files. */
  #loaded: ({ readonly loadedAt: string } & Pick<EditFacts, 'live' | 'altered' | 'included'>) | null = null
  /** The inputs of the last report, which is built again only if one of them has changed. */
  #reportedFor: readonly unknown[] = []

  constructor(parts: Parts, managed: ManagedFiles) {
    this.#parts = parts
    this.#managed = managed
    const { bootstrap } = parts.config().local
    this.#atStart = { firstBootstrap: valueAt(bootstrap, ['dcs']), firstRules: valueAt(bootstrap, ['pg_hba']) }
  }

  /**
   * Call this after a copy, a rewind or a restore. The files are then those of another server, so their differences from the earlier ones are no
   * edits.
   */
  forgetFiles(): void {
    this.#originalIncludedLines = null
    this.#postmasterAtLastWrite = null
  }

  /** Runs `write`, and records the edits that it removes from postgresql.conf and postgresql.auto.conf. */
  async trackWrite(config: Config, write: () => Promise<string>): Promise<string> {
    const [main, auto] = [mainFilePath(config), autoConfPath(config)]
    const [mainBefore, autoBefore] = await Promise.all([readText(main), readText(auto)])
    const { identity } = this.#parts.server
    // The text that the agent last wrote counts only while the same postmaster runs. Every setting that differs from it is then an edit. Without that
    // text, edits are recognized only by breaking the sorted layout of a generated file (`addedSettings`), and postgresql.auto.conf is not examined.
    const lastWritten =
      identity !== null && identity === this.#postmasterAtLastWrite ? this.#managed.textOf(main) : null
    const text = await write()
    this.#postmasterAtLastWrite = identity
    await this.#recordDroppedLines(
      main,
      mainBefore,
      lastWritten === null ? addedSettings(mainBefore) : settingsIn(mainBefore),
      [lastWritten, text],
    )
    if (lastWritten !== null)
      await this.#recordDroppedLines(auto, autoBefore, settingsIn(autoBefore), [await readText(auto), lastWritten])
    return text
  }

  /** Records those of `settings` that none of `agentTexts` has, and if there are any, saves the former text `before` as `<path>.replaced`. */
  async #recordDroppedLines(
    path: string,
    before: string | null,
    settings: ReadonlyMap<string, string>,
    agentTexts: readonly (string | null)[],
  ): Promise<void> {
    const agentSettings = agentTexts.map(settingsIn)
    // Two settings do not count: the agent's own tools set data_directory, and a changed synchronous_standby_names is reported separately.
    const lines = [...settings]
      .filter(
        ([name, value]) =>
          ![SYNC_NAMES, 'data_directory'].includes(name) && agentSettings.every((one) => one.get(name) !== value),
      )
      .map(([name, value]) => ({ name, value, file: basename(path) }))
    if (before === null || lines.length === 0) return
    await this.#managed.saveReplacedText(path, before)
    this.#dropped.set(path, [...(this.#dropped.get(path) ?? []).filter(({ name }) => !settings.has(name)), ...lines])
  }

  /** Reports the edits that have no effect. @param loadedAt when the server last read its files */
  async check(
    loadedAt: string,
    wanted: Pick<EditFacts, 'recoveryConf' | 'written'>,
    signal: AbortSignal,
  ): Promise<void> {
    const { log, problems } = this.#parts
    const config = this.#parts.config()
    for (const path of this.#dropped.keys()) if (!(await exists(`${path}.replaced`))) this.#dropped.delete(path)
    if (this.#loaded?.loadedAt !== loadedAt) await this.#readLoadedFiles(loadedAt, config, signal)
    const inputs = [this.#loaded, config, wanted.written, this.#dropped.size]
    if (!this.#loaded || inputs.every((one, i) => one === this.#reportedFor[i])) return
    this.#reportedFor = inputs
    const dropped = [...this.#dropped.values()].flat()
    const text = ineffectiveSettingsText({ ...this.#loaded, ...wanted, config, dropped, ...this.#atStart })
    if (text !== null && text !== problems.ignoredSettings) log.warning(text)
    problems.ignoredSettings = text
  }

  /** Fills `#loaded` from pg_file_settings and pg_settings. It stays as it is if the server does not answer. */
  async #readLoadedFiles(loadedAt: string, config: Config, signal: AbortSignal): Promise<void> {
    const { server, sql } = this.#parts
    // If postgresql.conf is still as the agent wrote it, any later difference under this postmaster is an edit.
    if ((await this.#managed.stateOf(mainFilePath(config))) === 'intact') this.#postmasterAtLastWrite = server.identity
    const rows = await sql.rows(FILE_LINES, [mainFilePath(config)], signal)
    const live = rows && (await liveSettings(sql, mainFilePath(config), null, signal))
    if (!rows || !live) return
    const lines = rows.map((row) => ({
      name: textColumn(row, 'name'),
      value: textColumn(row, 'setting'),
      file: basename(textColumn(row, 'sourcefile')),
    }))
    const isByAlterSystem = ({ file }: FileLine): boolean => file === 'postgresql.auto.conf'
    const keyOf = ({ name, value }: FileLine): string => `${name}=${value}`
    const others = lines.filter((line) => !isByAlterSystem(line))
    const original = (this.#originalIncludedLines ??= new Set(others.map(keyOf)))
    const included = others.map((line) => ({ ...line, isNew: !original.has(keyOf(line)) }))
    this.#loaded = { loadedAt, live, altered: lines.filter(isByAlterSystem), included }
  }
}
