import * as s from '../../../cluster/text/schema.ts'
import { parseInteger } from '../../../cluster/text/values.ts'
import { isEnforced } from '../../../config/enforced-parameters.ts'
import { CONTROL_FILE_MINIMA } from '../../control-data.ts'
import { isRecoverySetting } from '../../core/recovery-names.ts'
import { isEquivalent } from '../../core/setting-values.ts'
import { type Parameters, valueOf } from '../../parameters.ts'

/*
 * A changed parameter, such as too large a shared_buffers, can keep PostgreSQL from starting. The agent then falls back to the values of the last
 * successful start, the "last good" ones. This file plans which parameters do.
 *
 * Invariant: a fallback gives the server only values that it has already run with. Apart from `CHECKED_AT_START`, it covers only parameters that need
 * a restart, so it does not undo a change that a reload has applied, such as a new archive_command.
 */

/** A row of pg_settings of a server that has started. */
export type GoodSetting = s.Output<typeof GoodSetting>
export const GoodSetting = s.lazy(() =>
  s.snakeCase({
    name: s.text,
    setting: s.text,
    unit: s.orNull(s.text),
    vartype: s.text,
    /** The agent had set this parameter. Otherwise its value came from an included file, or is the default. */
    isManaged: s.named('managed', s.flag),
  }),
)

/** For these parameters a reload accepts values with which the next start fails. */
export const CHECKED_AT_START: readonly string[] = [
  'dynamic_library_path',
  'log_directory',
  'log_filename',
  'max_wal_size',
  'min_wal_size',
]

/**
 * These parameters never fall back. With an old value the server could admit clients that the new value rejects, acknowledge a commit too early,
 * or use another server's files.
 */
const NEVER_FALL_BACK =
  /^(listen_addresses|port|unix_socket_.*|bonjour.*|ssl.*|krb_.*|(hba|ident|hosts|config)_file|synchronous_.*|data_directory|cluster_name|hot_standby)$/

export function mayFallBack(name: string): boolean {
  return !NEVER_FALL_BACK.test(name) && !isRecoverySetting(name)
}

/**
 * These parameters keep their configured values when a new cluster falls back to the defaults of initdb. Otherwise the cluster would not archive
 * its WAL, or `post_bootstrap` would fail on a missing library, which would hide why the first start failed.
 */
const KEPT_IN_NEW_CLUSTER = ['archive_mode', 'shared_preload_libraries', 'dynamic_library_path']

/**
 * The last good settings of a new cluster, which has only run under initdb, without the agent's values. The parameters that its standbys need, such
 * as `wal_level` (`isEnforced`), are not listed, and so do not fall back. The limits that pg_control records (`CONTROL_FILE_MINIMA`), such as
 * `max_connections`, are listed all the same.
 */
export function settingsOfInitdb(startParameters: readonly string[]): readonly GoodSetting[] {
  return [...startParameters, ...CHECKED_AT_START]
    .filter((name) => !isEnforced(name) || CONTROL_FILE_MINIMA.some((one) => one.name === name))
    .filter((name) => !KEPT_IN_NEW_CLUSTER.includes(name))
    .map((name) => ({ name, setting: '', unit: null, vartype: 'string', isManaged: false }))
}

/**
 * The last good value of each parameter that has changed since the last successful start, by name; `null`: the parameter was not set then.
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
    // A limit never falls back below its value in pg_control, because a hot standby would refuse to start with it.
    const allowed = Math.max(least, Number(last.setting))
    return allowed === parseInteger(value) ? [] : [[last.name, String(allowed)]]
  })
  return Object.fromEntries(changes)
}

/** Whether the wanted `value` equals the last good one. `undefined` means that the agent does not set the parameter now. */
export function isUnchanged({ setting, unit, vartype, isManaged }: GoodSetting, value: string | undefined): boolean {
  if (value === undefined) return !isManaged
  // With -1, PostgreSQL chooses the value itself, and pg_settings shows that value instead of -1.
  return (value === '-1' && !isManaged) || isEquivalent(vartype, unit, setting, value)
}
