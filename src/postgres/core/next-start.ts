/*
 * Which parameters a restart would change.
 *
 * Invariant: a parameter is judged by the source that the next start obeys. For most parameters that is the files, and the server sets their
 * `pending_restart` flag itself. A start ignores the files for what the agent passes on the command line, so there the flag is wrong in both
 * directions: ALTER SYSTEM can set it for a value that no start would use, and can hide a value that the next start will use.
 */
import { applicationName } from '../../cluster/connections/application-name.ts'
import { parseBool } from '../../cluster/text/values.ts'
import { isRecoverySetting } from './recovery-names.ts'
import { isEquivalent } from './setting-values.ts'

/** A row of pg_settings. */
export interface RunningParameter {
  readonly name: string
  readonly setting: string
  /** As SHOW prints it. */
  readonly shown: string
  readonly unit: string | null
  readonly vartype: string
  /** The column `pending_restart`. */
  readonly isFlagged: boolean
}

export interface NextStartFacts {
  readonly running: readonly RunningParameter[]
  /** What the next start gets on its command line; `null`: the agent has not chosen the value yet. */
  readonly commandLine: ReadonlyMap<string, string | null>
  /** As `server_version_num`. */
  readonly version: number
}

export interface AwaitedChange extends RunningParameter {
  /** The value on the command line of the next start; `null`: that start takes the value from the files. */
  readonly next: string | null
}

export function changesAtNextStart({ running, commandLine, version }: NextStartFacts): readonly AwaitedChange[] {
  return running.flatMap((row): readonly AwaitedChange[] => {
    // Neither counts as a pending restart: each start chooses hot_standby anew, and the HA cycle itself restarts a standby for its recovery
    // settings.
    if (row.name === 'hot_standby' || isRecoverySetting(row.name)) return []
    const passed = commandLine.get(row.name)
    if (passed === undefined) return row.isFlagged ? [{ ...row, next: null }] : []
    const next = passed === null ? row.setting : asServerShows(row, passed, version)
    return isEquivalent(row.vartype, row.unit, row.setting, next) ? [] : [{ ...row, next }]
  })
}

function asServerShows({ name, vartype }: RunningParameter, value: string, version: number): string {
  // PostgreSQL truncates `cluster_name` and replaces its special characters by the same rule as for `application_name`.
  if (name === 'cluster_name') return applicationName(value, version)
  if (vartype === 'bool') return parseBool(value) ? 'on' : 'off'
  return vartype === 'enum' ? value.toLowerCase() : value
}
