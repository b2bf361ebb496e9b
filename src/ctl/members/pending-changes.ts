import * as s from '../../cluster/text/schema.ts'

/** A setting that waits for a restart. A missing value is printed as Patroni prints it. */
export interface PendingChange {
  readonly name: string
  readonly before: string
  readonly after: string
}

const UNKNOWN = { old_value: 'None', new_value: 'None' }

export const PendingRestartReason = s.lazy(() => {
  const value = s.or(s.anyText, 'None')
  return s.mapOf(s.or(s.object({ old_value: value, new_value: value }), UNKNOWN))
})

/** @param reason a member's `pending_restart_reason` */
export function pendingChanges(reason: unknown): readonly PendingChange[] {
  const changes = Object.entries(s.readFields(PendingRestartReason, reason))
  return changes.map(([name, change]) => ({ name, before: change.old_value, after: change.new_value }))
}
