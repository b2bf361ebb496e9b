import { later } from '../../../cluster/time.ts'
import { COMMAND_LINE_PARAMETERS } from '../../../config/enforced-parameters.ts'
import type { Config } from '../../../config/types.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { PendingRestart } from '../../../ports/postgres-settings.ts'
import { nullableText, type SqlRow, textColumn } from '../../connection/sql.ts'
import { changesAtNextStart, type RunningParameter } from '../../core/next-start.ts'
import { humanForm, isEquivalent } from '../../core/setting-values.ts'
import type { LiveSetting } from '../../core/settings-plan.ts'
import { isSameFile, mainFilePath } from '../../files.ts'
import { type Parameters, valueOf } from '../../parameters.ts'
import { SERVER_SETTINGS } from '../../sessions/server-settings.ts'
import type { SqlSessions } from '../../sessions/sql-sessions.ts'
import { configuredValue } from '../../tools/binary-facts.ts'
import type { Commands } from '../../tools/command-runner.ts'
import { withoutCommitWait } from '../wanted/preload-libraries.ts'

const LIVE = `SELECT name, setting, unit, vartype,
  CASE context WHEN 'internal' THEN 'nothing' WHEN 'postmaster' THEN 'restart' ELSE 'reload' END AS changed_by,
  CASE WHEN source = 'command line' THEN source WHEN source <> 'configuration file' THEN 'other' WHEN sourcefile = $1 THEN 'agent'
    WHEN sourcefile LIKE '%/postgresql.auto.conf' THEN 'alter system' ELSE 'other' END AS source
FROM ${SERVER_SETTINGS} s WHERE $2::text[] IS NULL OR name = ANY($2)`

export type LiveSettings = ReadonlyMap<string, LiveSetting>

/**
 * What the server runs with, by lower-case name; `null`: it does not answer.
 * @param ownFile the agent's postgresql.conf
 * @param names `null`: all
 */
export async function liveSettings(
  sql: Pick<SqlSessions, 'rows'>,
  ownFile: string,
  names: readonly string[] | null,
  signal: AbortSignal,
): Promise<LiveSettings | null> {
  const rows = await sql.rows(LIVE, [ownFile, names], signal)
  const settings = rows?.map(
    (row): LiveSetting => ({
      name: textColumn(row, 'name'),
      setting: withoutCommitWait(textColumn(row, 'name'), textColumn(row, 'setting')),
      unit: nullableText(row, 'unit'),
      vartype: textColumn(row, 'vartype'),
      changedBy: textColumn(row, 'changed_by') as LiveSetting['changedBy'],
      source: textColumn(row, 'source') as LiveSetting['source'],
    }),
  )
  return settings ? new Map(settings.map((one) => [one.name.toLowerCase(), one])) : null
}

// -- pending restarts. `pg_settings.pending_restart` alone does not tell them: it is wrong for settings that the agent
// passes on the command line, and it can stay set after a change was undone.

const LOAD_TIME_QUERY = 'SELECT pg_catalog.pg_conf_load_time()::text AS loaded'
const LOAD_LIMIT_MS = 1000
const LOAD_POLL_MS = 20

const RUNNING_SETTINGS_QUERY = `SELECT name, setting, pg_catalog.current_setting(name) AS shown, unit, vartype, pending_restart::text AS flag
FROM pg_catalog.pg_settings WHERE pending_restart OR name = ANY($1) ORDER BY name`

/** When the server last read its configuration files. Ask before a reload, so that `waitForLoad` can see the time change. */
export async function configurationLoadedAt(sql: SqlSessions, signal: AbortSignal): Promise<string | null> {
  const [row] = (await sql.rows(LOAD_TIME_QUERY, [], signal)) ?? []
  return row ? nullableText(row, 'loaded') : null
}

/** Waits at most a second until the agent's session has reloaded the files, because only then does it report the new settings. */
export async function waitForLoad(
  sql: SqlSessions,
  before: string | null,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const deadline = later(clock.now(), LOAD_LIMIT_MS)
  while (clock.now() < deadline && !signal.aborted) {
    const loaded = await configurationLoadedAt(sql, signal)
    if (loaded === null || loaded !== before) return
    await clock.sleep(LOAD_POLL_MS, signal)
  }
}

/**
 * What a restart by the agent would change in the running server.
 * @param written the settings in the agent's postgresql.conf; a start passes some of them on the command line too
 * @returns `null`: the server does not answer
 */
export async function askPendingRestart(
  sql: Pick<SqlSessions, 'rows' | 'serverVersion'>,
  config: Config,
  written: Parameters,
  commands: Commands,
  signal: AbortSignal,
): Promise<PendingRestart | null> {
  const commandLine = new Map(COMMAND_LINE_PARAMETERS.map((name) => [name, valueOf(written, name) ?? null]))
  const running = (await sql.rows(RUNNING_SETTINGS_QUERY, [[...commandLine.keys(), 'config_file']], signal))?.map(
    runningParameter,
  )
  if (!running) return null
  // A start by the agent also passes `config_file` on the command line. An adopted server may read the same file through a symbolic link, which does
  // not count as a change.
  const ownFile = mainFilePath(config)
  const fileInUse = running.find(({ name }) => name === 'config_file')?.setting ?? ownFile
  commandLine.set('config_file', (await isSameFile(fileInUse, ownFile)) ? fileInUse : ownFile)

  const pending: Record<string, PendingRestart[string]> = {}
  const changes = changesAtNextStart({ running, commandLine, version: sql.serverVersion })
  for (const { name, vartype, unit, setting, shown, next } of changes) {
    const value = next ?? (await configuredValue(name, config, commands, signal))
    // PostgreSQL does not clear `pending_restart` when the line that caused it is removed from the files.
    if (value !== null && isEquivalent(vartype, unit, setting, value)) continue
    pending[name] = { old_value: shown, new_value: value === null ? '?' : humanForm(vartype, unit, value) }
  }
  return pending
}

function runningParameter(row: SqlRow): RunningParameter {
  return {
    name: textColumn(row, 'name'),
    setting: textColumn(row, 'setting'),
    shown: textColumn(row, 'shown'),
    unit: nullableText(row, 'unit'),
    vartype: textColumn(row, 'vartype'),
    isFlagged: textColumn(row, 'flag') === 'true',
  }
}
