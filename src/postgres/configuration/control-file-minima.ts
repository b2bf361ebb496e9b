import { parseInteger } from '../../cluster/text/values.ts'
import type { PendingRestart } from '../../ports/postgres-settings.ts'
import { type Parameters, valueOf } from './parameters.ts'

/**
 * The parameters that a hot standby must set at least as high as its control file records them. Otherwise it refuses to start, or pauses replay.
 */
export const CONTROL_FILE_MINIMA: readonly {
  readonly name: string
  readonly item: string
}[] = [
  { name: 'max_connections', item: 'max_connections setting' },
  { name: 'max_prepared_transactions', item: 'max_prepared_xacts setting' },
  { name: 'max_locks_per_transaction', item: 'max_locks_per_xact setting' },
  { name: 'max_worker_processes', item: 'max_worker_processes setting' },
  { name: 'max_wal_senders', item: 'max_wal_senders setting' },
]

/**
 * The parameters that are configured lower than a server in recovery needs them. The server starts with the control file's value (`old_value`), and
 * the configured one (`new_value`) is reported as a pending restart.
 * @param control the items of pg_controldata
 */
export function limitsToRaise(configured: Parameters, control: Readonly<Record<string, string>>): PendingRestart {
  const raised = CONTROL_FILE_MINIMA.flatMap(({ name, item }) => {
    const [least, value = ''] = [parseInteger(control[item]), valueOf(configured, name)]
    const isEnough = least === undefined || (parseInteger(value) ?? -1) >= least
    return isEnough ? [] : [[name, { old_value: String(least), new_value: value }] as const]
  })
  return Object.fromEntries(raised)
}
