import { realpath } from 'node:fs/promises'
import { later } from '../../cluster/time.ts'
import { COMMAND_LINE_PARAMETERS } from '../../config/enforced-parameters.ts'
import type { Config } from '../../config/types.ts'
import type { Clock } from '../../ports/clock.ts'
import type { PendingRestart } from '../../ports/postgres-settings.ts'
import { nullableText, textColumn } from '../connection/sql.ts'
import type { SqlSessions } from '../connection/sql-sessions.ts'
import { RECOVERY_NAMES } from '../core/recovery-names.ts'
import { humanForm, isEquivalent } from '../core/setting-values.ts'
import type { Commands } from '../tools/command-runner.ts'
import { configuredValue } from './binary-facts.ts'
import { mainFilePath } from './main-file.ts'
import { type Parameters, valueOf } from './parameters.ts'

const LOADED = 'SELECT pg_catalog.pg_conf_load_time()::text AS loaded'
const LOAD_LIMIT_MS = 1000
const LOAD_POLL_MS = 20

const PENDING = `SELECT name, pg_catalog.current_setting(name) AS current, unit, vartype
FROM pg_catalog.pg_settings WHERE pending_restart AND NOT name = ANY($1) ORDER BY name`

const CONFIG_FILE = `SELECT pg_catalog.current_setting('config_file') AS file`

/** Marks the moment before a reload. */
export async function configurationLoadedAt(sql: SqlSessions, signal: AbortSignal): Promise<string | null> {
  const [row] = (await sql.rows(LOADED, [], signal)) ?? []
  return row ? nullableText(row, 'loaded') : null
}

/** Resolves once our own session has read the files anew: what it then says about itself is true. At most a second. */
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

/** What waits for a restart by the server's own word; `null` where it cannot be asked. */
export async function askPendingRestart(
  sql: SqlSessions,
  config: Config,
  written: Parameters,
  commands: Commands,
  signal: AbortSignal,
): Promise<PendingRestart | null> {
  const found = await sql.rows(PENDING, [[...RECOVERY_NAMES, 'hot_standby']], signal)
  if (!found) return null
  const reasons: Record<string, PendingRestart[string]> = {}
  for (const row of found) {
    const name = textColumn(row, 'name')
    // The next start gets these on its command line, whatever ALTER SYSTEM has set.
    const own = COMMAND_LINE_PARAMETERS.includes(name) ? valueOf(written, name) : undefined
    const [vartype, unit, current] = [textColumn(row, 'vartype'), nullableText(row, 'unit'), textColumn(row, 'current')]
    if (own !== undefined && isEquivalent(vartype, unit, current, own)) continue
    const value = await configuredValue(name, config, commands, signal)
    const shown = value === null ? '?' : humanForm(vartype, unit, value)
    // PostgreSQL keeps the flag of a parameter that was added and removed again.
    if (shown !== current) reasons[name] = { old_value: current, new_value: shown }
  }
  return { ...reasons, ...(await otherFile(sql, config, signal)) }
}

/** A server that was adopted may read files of its own (Debian's are in /etc): nothing that is set here counts until a restart. */
async function otherFile(sql: SqlSessions, config: Config, signal: AbortSignal): Promise<PendingRestart> {
  const [row] = (await sql.rows(CONFIG_FILE, [], signal)) ?? []
  const [file, own] = [row ? nullableText(row, 'file') : null, mainFilePath(config)]
  if (file === null || file === own || (await realPath(file)) === (await realPath(own))) return {}
  return { config_file: { old_value: file, new_value: own } }
}

const realPath = (path: string): Promise<string> => realpath(path).catch(() => path)
