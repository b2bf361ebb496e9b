import { type Observed, problemText } from '../../../cluster/reports/member-problem.ts'
import { inOneLine } from '../../../cluster/text/values.ts'
import { nullableText, type SqlRow, textColumn } from '../../connection/sql.ts'
import type { LeftOut, Setting } from '../../core/settings-plan.ts'
import { errorText, mainFilePath, readText, replaceFile } from '../../files.ts'
import { valueOf } from '../../parameters.ts'
import { confirmedErrors } from '../../tools/binary-facts.ts'
import type { RunningParts } from '../configuration-files.ts'
import {
  type AccessFile,
  acceptedPath,
  accessFilesOf,
  accessPath,
  lastAccepted,
  managedLines,
} from '../files/access-files.ts'
import { HEADER } from '../files/layout.ts'
import { librariesIn, MISSING_LIBRARIES, PRELOAD_PARAMETERS, withoutLibraries } from '../wanted/preload-libraries.ts'

/**
 * For each access file, the system view that reports the errors in its lines, and the first version that has the view. `parsed` names a column that
 * is null for a refused line. pg_hosts.conf has no such view.
 */
const VIEWS: Readonly<
  Partial<Record<AccessFile, { readonly name: string; readonly since: number; readonly parsed: string }>>
> = {
  'pg_hba.conf': { name: 'pg_hba_file_rules', since: 0, parsed: 'type' },
  'pg_ident.conf': { name: 'pg_ident_file_mappings', since: 150000, parsed: 'map_name' },
}

/** Finds the values that PostgreSQL has refused. The column `error` alone does not show them: it is the same for a value that waits for a restart. */
const REFUSED_SETTINGS = `SELECT s.name, f.setting, s.source = 'configuration file' AS configured,
  pg_catalog.current_setting(s.name) AS current, pg_catalog.current_setting('config_file') AS config_file
FROM pg_catalog.pg_file_settings f JOIN pg_catalog.pg_settings s ON pg_catalog.lower(s.name) = pg_catalog.lower(f.name)
WHERE f.error IS NOT NULL AND f.sourcefile = $1 AND NOT s.pending_restart AND s.context <> 'internal'`

/**
 * Finds errors in the user's files, which the agent's file includes. After one unknown name or syntax error anywhere, PostgreSQL ignores
 * the whole reload. pg_file_settings also shows an error for a removed setting that waits for a restart, as after each promotion. The query
 * skips that row by its message, which is never translated.
 */
const BROKEN_LINES = `SELECT f.sourcefile, f.sourceline, f.name, f.error, pg_catalog.current_setting('config_file') AS config_file
FROM pg_catalog.pg_file_settings f LEFT JOIN pg_catalog.pg_settings s ON pg_catalog.lower(s.name) = pg_catalog.lower(f.name)
WHERE f.error IS NOT NULL AND (f.sourcefile IS NOT NULL OR f.error NOT LIKE '%without restarting the server')
  AND (s.name IS NULL OR f.sourcefile <> $1 AND NOT s.pending_restart AND s.context <> 'internal')
ORDER BY f.seqno LIMIT 3`

type RefusalParts = Pick<RunningParts, 'clock' | 'commands' | 'files' | 'log' | 'problems' | 'sql'>

/**
 * Finds what PostgreSQL refuses in the agent's files. A running server keeps its old values and complains only in its own log, but the next
 * start would fail. So the agent removes a refused value at once, and reports it.
 */
export class RefusedConfigCheck {
  readonly #parts: RefusalParts
  readonly #files: RunningParts['files']
  /** Parameters that are refused only because a library is missing. */
  readonly #lackingLibraries = new Set<string>()

  constructor(parts: RefusalParts) {
    this.#parts = parts
    this.#files = parts.files
  }

  /**
   * Removes preload libraries that are not installed from the parameters before they are written, because the next start would fail with them. The
   * running server is asked which ones exist.
   */
  async leaveOutLibraries(signal: AbortSignal): Promise<void> {
    for (const name of PRELOAD_PARAMETERS) await this.#leaveOutMissing(name, signal)
  }

  /**
   * Call this each time after the running server has read its files. It asks what the server has refused, takes that out of the agent's files, and
   * reports it together with the errors in the user's files. A custom bootstrap, which uses temporary rules, is not checked.
   */
  async check(signal: AbortSignal): Promise<void> {
    const { customBootstrap, refusedAccess } = this.#files.state
    const { log, problems } = this.#parts
    if (customBootstrap) return
    let broken: Observed<'parameter_refused'> | null = null
    try {
      for (const file of accessFilesOf(this.#files.majorVersion)) await this.#checkAccessFile(file, signal)
      await this.#checkSettings(signal)
      broken = await this.#brokenFiles(signal)
    } catch (error) {
      log.error(`What PostgreSQL refuses could not be taken out of its files: ${errorText(error)}`)
    }
    const files = [...refusedAccess.values()].map(({ refusal }) => refusal)
    problems.report('access_file_refused', files.length === 0 ? null : { files })
    problems.report('parameter_refused', broken ?? this.#leftOutReport(), (text) => broken && log.error(text))
  }

  /**
   * Checks an access file that the agent writes. If the server accepts its rules, they are saved as the last good ones. Otherwise those are restored.
   */
  async #checkAccessFile(file: AccessFile, signal: AbortSignal): Promise<void> {
    const view = VIEWS[file]
    if (!view) return
    const { name, since, parsed } = view
    const config = this.#files.config()
    if (this.#files.majorVersion < since || !managedLines(file, config, this.#files.inForce.parameters)) return
    const text = await readText(accessPath(file, config))
    // A file that another program has edited is neither restored here nor kept as the last good rules. `file_unloadable` reports its errors.
    if (text !== this.#files.managed.textOf(accessPath(file, config))) return
    const sql = `SELECT line_number, error FROM pg_catalog.${name} WHERE error IS NOT NULL AND ${parsed} IS NULL ORDER BY line_number`
    const refused = await this.#parts.sql.rows(sql, [], signal)
    // The file may have changed since the server judged it.
    if (!refused || text === null || text !== (await readText(accessPath(file, config)))) return
    if (refused.length === 0) {
      if (text !== (await readText(acceptedPath(file, config)))) await this.#write(acceptedPath(file, config), text)
      return
    }
    const good = await lastAccepted(file, config, text)
    const refusal = { name: file, rules: refused.slice(0, 3).map(refusedRule), isRestored: good !== null }
    this.#files.state.refusedAccess.set(file, { text, refusal })
    this.#parts.log.error(problemText('access_file_refused', { files: [refusal] }))
    if (good !== null) await this.#files.putAccessFile(file, config, good)
  }

  async #write(path: string, text: string): Promise<void> {
    await replaceFile(path, text, await this.#files.modeFor(path))
  }

  /** Runs a query on pg_file_settings, with the agent's postgresql.conf as `$1`, and keeps only the errors that would make a start fail. */
  async #errors(sql: string, signal: AbortSignal): Promise<readonly SqlRow[]> {
    const rows = await this.#parts.sql.rows(sql, [mainFilePath(this.#files.config())], signal)
    return confirmedErrors(rows ?? [], this.#files.dataDir, this.#parts, signal)
  }

  /** Replaces each refused value in the agent's postgresql.conf, unless another program has changed that file. */
  async #checkSettings(signal: AbortSignal): Promise<void> {
    if ((await this.#files.managed.stateOf(mainFilePath(this.#files.config()))) === 'changed') return
    const refused = await this.#errors(REFUSED_SETTINGS, signal)
    for (const row of refused) {
      const [name, value, current] = [textColumn(row, 'name'), textColumn(row, 'setting'), textColumn(row, 'current')]
      // The value in force is written instead if it came from a configuration file. Otherwise the parameter is left out (`null`).
      const accepted = row['configured'] === true ? current : null
      this.#files.state.refusedValues.set(name.toLowerCase(), { value, accepted })
      this.#parts.log.error(
        `PostgreSQL refuses ${name} = '${inOneLine(value, 100)}'; '${inOneLine(current, 100)}' stays in force`,
      )
    }
    if (refused.length === 0) return
    this.#files.recompute()
    await this.#files.writeServerConfiguration(signal)
  }

  /** @returns what the DBA has to correct; `null`: there is nothing, or the server does not answer */
  async #brokenFiles(signal: AbortSignal): Promise<Observed<'parameter_refused'> | null> {
    const broken = await this.#errors(BROKEN_LINES, signal)
    if (broken.length === 0) return null
    const faults = broken.map((row) => {
      const name = nullableText(row, 'name')
      const place = `${nullableText(row, 'sourcefile') ?? 'a file'} line ${Number(row['sourceline'])}`
      return `${place}: ${name === null ? '' : `${name}: `}${nullableText(row, 'error') ?? ''}`
    })
    return { case: 'broken_files', faults }
  }

  /** Records the list of libraries in the parameter `name` as refused if one is missing. `accepted`, the list without those, is written instead. */
  async #leaveOutMissing(name: string, signal: AbortSignal): Promise<void> {
    const { parameters } = this.#files.computeParameters()
    const refused = this.#files.state.refusedValues.get(name)
    const value = refused?.value ?? valueOf(parameters, name) ?? ''
    const missing = value === '' ? [] : await this.#parts.sql.rows(MISSING_LIBRARIES, [librariesIn(value)], signal)
    if (!missing) return
    if (missing.length === 0) {
      if (this.#lackingLibraries.delete(name)) this.#files.state.refusedValues.delete(name)
      return
    }
    const accepted = withoutLibraries(value, missing)
    this.#lackingLibraries.add(name)
    this.#files.state.refusedValues.set(name, { value, accepted })
    if (refused?.accepted === accepted) return
    const names = missing.map((row) => textColumn(row, 'name')).join(', ')
    this.#parts.log.error(`${name}: ${inOneLine(names, 200)} is not installed on this host, and left out`)
  }

  /** Reports the settings that the agent leaves out of postgresql.conf. PostgreSQL never sees them, so its log does not mention them. */
  #leftOutReport(): Observed<'parameter_refused'> | null {
    const { refusedValues, verdicts } = this.#files.state
    // Many configurations still have a trigger file, which PostgreSQL 16 has abolished. That is only logged, and is no problem.
    const leftOut = (...reasons: readonly LeftOut[]) =>
      verdicts.flatMap(({ name, value: kept, leftOut: why }) =>
        why && reasons.includes(why.reason) && name !== 'promote_trigger_file' ? [{ name, kept, ...why }] : [],
      )
    const refusedByPlan = leftOut('refused value')
    const refusedByServer = Array.from(refusedValues, ([name, { value }]) => ({ name, value }))
    const setting = ({ name, value }: Setting): Setting => ({ name, value })
    const reverted = [...refusedByServer, ...refusedByPlan.filter(({ kept }) => kept !== null).map(setting)]
    const unset = refusedByPlan.filter(({ kept }) => kept === null).map(setting)
    const names = (...reasons: readonly LeftOut[]): readonly string[] =>
      leftOut(...reasons)
        .map(({ name }) => name)
        .sort()
    const [unknown, readOnly] = [names('unknown name', 'unconfirmed name', 'invalid value'), names('read-only')]
    if ([reverted, unset, unknown, readOnly].every((list) => list.length === 0)) return null
    const isLibrary = [...reverted, ...unset].some(({ name }) => name.endsWith('_preload_libraries'))
    const reasons = isLibrary ? (['preload_library_refused'] as const) : []
    return { case: 'left_out', reverted, unset, unknown, readOnly, reasons }
  }
}

/** The line number counts only the configured rules, not the header that the agent writes before them. */
function refusedRule(row: SqlRow): { readonly line: number; readonly error: string } {
  const line = Number(row['line_number']) - (HEADER.split('\n').length - 1)
  return { line, error: inOneLine(nullableText(row, 'error') ?? '', 150) }
}
