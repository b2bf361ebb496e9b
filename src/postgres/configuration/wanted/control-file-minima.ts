import { parseInteger } from '../../../cluster/text/values.ts'
import type { PendingRestart } from '../../../ports/postgres-settings.ts'
import { CONTROL_FILE_MINIMA } from '../../control-data.ts'
import { type Parameters, valueOf, withParameters } from '../../parameters.ts'
import type { CustomBootstrap } from '../files/main-file.ts'
import { withModernRecoveryNames } from './wanted-parameters.ts'

type ControlItems = Readonly<Record<string, string>>

/**
 * The parameters that are configured lower than a server in recovery needs them. The server starts with the control file's value (`old_value`), and
 * the configured one (`new_value`) is reported as a pending restart.
 * @param control the items of pg_controldata
 */
export function limitsToRaise(wanted: Parameters, control: ControlItems): PendingRestart {
  const shortfalls = CONTROL_FILE_MINIMA.map(({ name, item }) => ({
    name,
    floor: parseInteger(control[item] ?? ''),
    given: valueOf(wanted, name) ?? '',
  }))
    // A value that is missing or no number cannot be shown to reach any floor.
    .filter(({ floor, given }) => floor !== undefined && (parseInteger(given) ?? -1) < floor)
  return Object.fromEntries(
    shortfalls.map(({ name, floor, given }) => [name, { old_value: String(floor), new_value: given }]),
  )
}

interface RecoveryStart {
  readonly parameters: Parameters
  readonly raised: PendingRestart
  /** The items that pg_controldata did not show. */
  readonly unchecked: readonly string[]
}

/** Plans a start in recovery so that no known limit keeps the server from replaying. It lowers no limit. */
export function planRecoveryStart(
  wanted: Parameters,
  control: ControlItems,
  custom: CustomBootstrap | null,
): RecoveryStart {
  const raised = limitsToRaise(wanted, control)
  const floors = Object.fromEntries(Object.entries(raised).map(([name, { old_value }]) => [name, old_value]))
  return {
    parameters: withParameters(wanted, { ...floors, ...(custom && promotesItself(custom) && { hot_standby: 'off' }) }),
    raised,
    unchecked: CONTROL_FILE_MINIMA.map(({ item }) => item).filter((item) => control[item] === undefined),
  }
}

/**
 * Whether the restored server ends its recovery by itself. It then has no use for hot standby, in which replay would stop if the source had
 * raised a limit such as `max_connections`. Recovery settings that the restore tool wrote are trusted to end in a promotion.
 */
function promotesItself({ keepExistingRecoveryConf, recoveryConf }: CustomBootstrap): boolean {
  const action = recoveryConf && valueOf(withModernRecoveryNames(recoveryConf), 'recovery_target_action')
  return keepExistingRecoveryConf || action?.toLowerCase() === 'promote'
}
