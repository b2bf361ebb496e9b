// A bad value of a parameter that is read only at a start, such as too large a `shared_buffers`, would keep PostgreSQL down after its next restart.
// So the agent saves the values of the last successful start in a file, and starts with those if the configured ones fail. That fallback lasts until
// the user changes one of these parameters.

import { join } from 'node:path'
import { parseJson } from '../../../cluster/text/json.ts'
import * as s from '../../../cluster/text/schema.ts'
import type { PendingRestart } from '../../../ports/postgres-settings.ts'
import type { SqlRow } from '../../connection/sql.ts'
import type { Context } from '../../context.ts'
import { humanForm } from '../../core/setting-values.ts'
import { dataDirectoryModes, errorText, mainFilePath, readText, updateFile } from '../../files.ts'
import { type Parameters, valueOf, withParameters } from '../../parameters.ts'
import type { SqlSessions } from '../../sessions/sql-sessions.ts'
import { startParameters } from '../../tools/binary-facts.ts'
import {
  CHECKED_AT_START,
  GoodSetting,
  isUnchanged,
  mayFallBack,
  planFallback,
  settingsOfInitdb,
} from './fallback-plan.ts'

/** The file is in the data directory, so a new or rewound replica falls back to the values of its source. */
const FILE = 'postgresql.parameters.accepted'
export const SavedSettings = s.lazy(() =>
  s.snakeCase({ startTime: s.orAbsent(s.json), good: s.named('settings', s.goodItems(GoodSetting)) }),
)

/**
 * Queries the parameters that the running server has started with. Those set by ALTER SYSTEM are left out, because a fallback could not override
 * them. `$1` is the agent's configuration file, so `managed` says that the agent has set the value. `$2` lists further parameters that PostgreSQL
 * checks at a start.
 */
const STARTED_WITH = `SELECT pg_catalog.lower(name) AS name, setting, unit, vartype,
  (source = 'command line' OR sourcefile = $1) IS TRUE AS managed
FROM pg_catalog.pg_settings
WHERE (context = 'postmaster' OR name = ANY($2)) AND (sourcefile LIKE '%/postgresql.auto.conf') IS NOT TRUE ORDER BY 1`

interface Fallback {
  readonly good: readonly GoodSetting[]
  /** The configured parameters with which the start failed. */
  readonly failed: Parameters
  /** The values that replace the configured ones during the fallback. */
  readonly values: Readonly<Record<string, string | null>>
}

type Parts = Pick<Context, 'commands' | 'config' | 'log' | 'problems'> & { readonly sql: Pick<SqlSessions, 'rows'> }

/** Records the parameters with which PostgreSQL last started, and falls back to them when a start with new ones fails. */
export class LastGoodParameters {
  readonly #parts: Parts
  /** Start time of the server whose parameters were last recorded. */
  #recordedFor: string | null = null
  #fallback: Fallback | null = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** During a fallback the configured values still wait for a restart. The server cannot report that, because its files have the old values. */
  get pendingRestart(): PendingRestart {
    if (!this.#fallback) return {}
    const { good, failed, values } = this.#fallback
    const reasons = good
      .filter(({ name }) => name in values)
      .map(({ name, vartype, unit, setting }): [string, PendingRestart[string]] => [
        name,
        { old_value: humanForm(vartype, unit, values[name] ?? setting), new_value: shown(valueOf(failed, name) ?? '') },
      ])
    return Object.fromEntries(reasons)
  }

  /** Records the parameters of the running server, once for each of its starts. It asks the server, which Patroni or a DBA may have started. */
  async record(startTime: string, signal: AbortSignal): Promise<void> {
    if (this.#recordedFor === startTime) return
    const { config, log, sql } = this.#parts
    try {
      if ((await this.#read()).startTime !== startTime) {
        const rows = await sql.rows(STARTED_WITH, [mainFilePath(config()), CHECKED_AT_START], signal)
        if (!rows) return
        await this.#save(
          startTime,
          rows.filter(({ name }: SqlRow) => mayFallBack(String(name))),
        )
      }
    } catch (error) {
      log.warning(`The parameters of the running server could not be saved in ${this.#path}: ${errorText(error)}`)
    }
    this.#recordedFor = startTime
  }

  /** Call this after initdb, so that the first start has something to fall back to. */
  async recordInitdb(signal: AbortSignal): Promise<void> {
    const good = settingsOfInitdb(await startParameters(this.#parts.commands, signal))
    await this.#save(null, good)
  }

  async #save(startTime: string | null, settings: readonly object[]): Promise<void> {
    const { file } = await dataDirectoryModes(this.#parts.config().postgresql.dataDir)
    await updateFile(this.#path, `${JSON.stringify({ start_time: startTime, settings })}\n`, file)
  }

  /** Whether any wanted parameter differs from its value at the last successful start. */
  async differFrom(wanted: Parameters): Promise<boolean> {
    return (await this.#read()).good.some((last) => !isUnchanged(last, valueOf(wanted, last.name)))
  }

  /**
   * Begins a fallback after a failed start.
   * @param control the output of pg_controldata
   * @param configured the wanted parameters; `tried` are those of the failed start, with the limits raised for a standby
   * @returns false: there is nothing to fall back to
   */
  async fallBack(
    { configured, tried }: { readonly configured: Parameters; readonly tried: Parameters },
    control: Readonly<Record<string, string>>,
    reason: string,
  ): Promise<boolean> {
    const { good } = await this.#read()
    const values = planFallback(tried, good, control)
    const names = Object.keys(values)
    if (names.length === 0) return false
    this.#fallback = { good, failed: configured, values }
    this.#parts.problems.report('parameters_reverted', { names, error: reason }, (text) => this.#parts.log.error(text))
    return true
  }

  endFallback(): void {
    this.#fallback = null
    this.#parts.problems.report('parameters_reverted', null)
  }

  /**
   * The configured parameters with the fallback's values. A change of any parameter that matters at a start may fix the failure, and so ends the
   * fallback.
   */
  appliedTo(configured: Parameters): Parameters {
    if (!this.#fallback) return configured
    const { good, failed, values } = this.#fallback
    if (good.every(({ name }) => valueOf(configured, name) === valueOf(failed, name)))
      return withParameters(configured, values)
    this.endFallback()
    return configured
  }

  get #path(): string {
    return join(this.#parts.config().postgresql.dataDir, FILE)
  }

  /** A missing or damaged file has no settings. */
  async #read(): Promise<s.Output<typeof SavedSettings>> {
    const text = await readText(this.#path).catch(() => null)
    return s.read(SavedSettings, parseJson(text ?? '')) ?? { good: [] }
  }
}

/** YAML's `on` arrives as `True`. */
const shown = (value: string): string => (value === 'True' ? 'on' : value === 'False' ? 'off' : value)
