import { positionPoint, type RecoveryPoint } from '../../backup/core/recovery-point.ts'
import { LSN_FORM, RESTORE_POINT_FORM } from '../../cluster/wal/recovery-target.ts'
import type { Given } from '../cli/command.ts'
import { text } from '../cli/options.ts'
import { UsageError } from '../errors.ts'

/** The recovery targets besides `--at`. */
export const POINT_OPTIONS = {
  lsn: text('--lsn', 'The recovery target LSN, such as 16/B374D848', 'LSN'),
  restorePoint: text('--restore-point', 'The recovery target: a name given to pg_create_restore_point', 'NAME'),
  backup: text('--backup', 'With --restore-point: a backup from before it. Without it: the oldest', 'LABEL'),
}

export type GivenPoint = Given<typeof POINT_OPTIONS>

/** @throws {UsageError} */
export function readPoint({ at, lsn, restorePoint, backup }: GivenPoint & { at: string | null }): RecoveryPoint | null {
  if ([at, lsn, restorePoint].filter((one) => one !== null).length > 1)
    throw new UsageError('Give only one of --at, --lsn and --restore-point.')
  if (backup !== null && restorePoint === null) throw new UsageError('--backup needs --restore-point.')
  if (restorePoint !== null && !RESTORE_POINT_FORM.form.test(restorePoint))
    throw new UsageError(`--restore-point: expected ${RESTORE_POINT_FORM.expected}.`)
  if (restorePoint !== null) return { kind: 'name', name: restorePoint }
  const point = lsn === null ? null : positionPoint(lsn)
  if (lsn !== null && point === null) throw new UsageError(`--lsn ${lsn}: expected ${LSN_FORM.expected}.`)
  return point
}
