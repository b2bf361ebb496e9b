import { parseBool, parseInteger } from '../../cluster/text/values.ts'
import { CONTROL_FILE_MINIMA } from './control-file-minima.ts'
import { type Parameters, valueOf } from './parameters.ts'
import { isRecoverySetting } from './recovery-names.ts'
import { isEquivalent } from './setting-values.ts'

/*
 * Invariant: a fallback gives the server nothing but what it already ran with. It covers parameters that only a start changes, so
 * it undoes no reload, such as a new archive_command. The exceptions are CHECKED_AT_START.
 */

/** A row of pg_settings of a server that has started. */
export interface GoodSetting {
  readonly name: string
  readonly setting: string
  readonly unit: string | null
  readonly vartype: string
  /** The agent had set it. Otherwise it came from an included file, or is the default. */
  readonly isManaged: boolean
}

/** A reload accepts values of these with which the next start fails. */
export const CHECKED_AT_START: readonly string[] = [
  'dynamic_library_path',
  'log_directory',
  'log_filename',
  'max_wal_size',
  'min_wal_size',
]

/** With an old value the server could admit clients that the new one rejects, acknowledge a commit too early, or use another server's files. */
const NEVER =
  /^(listen_addresses|port|unix_socket_.*|bonjour.*|ssl.*|krb_.*|(hba|ident|hosts|config)_file|synchronous_.*|data_directory|cluster_name|hot_standby)$/

export function mayFallBack(name: string): boolean {
  return !NEVER.test(name) && !isRecoverySetting(name)
}

/**
 * The values that replace changed ones, by name; `null`: the parameter was not set.
 * @param control the items of pg_controldata
 */
export function planFallback(
  wanted: Parameters,
  good: readonly GoodSetting[],
  control: Readonly<Record<string, string>>,
): Readonly<Record<string, string | null>> {
  const changes = good.flatMap((last): [string, string | null][] => {
    const value = valueOf(wanted, last.name)
    if (!mayFallBack(last.name) || isUnchanged(last, value)) return []
    const minimum = CONTROL_FILE_MINIMA.find(({ name }) => name === last.name)
    if (!minimum) return [[last.name, last.isManaged ? last.setting : null]]
    const least = parseInteger(control[minimum.item])
    if (least === undefined) return []
    const allowed = Math.max(least, Number(last.setting))
    return allowed === parseInteger(value) ? [] : [[last.name, String(allowed)]]
  })
  return Object.fromEntries(changes)
}

export function isUnchanged({ setting, unit, vartype, isManaged }: GoodSetting, value: string | undefined): boolean {
  if (value === undefined) return !isManaged
  // PostgreSQL shows what it has chosen for -1, and `on` for an enum that YAML has made `True`.
  if (value === '-1' && !isManaged) return true
  const isSameSwitch = vartype === 'enum' && parseBool(value) !== undefined && parseBool(value) === parseBool(setting)
  return isSameSwitch || isEquivalent(vartype, unit, setting, value)
}
