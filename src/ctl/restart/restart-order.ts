import { lockOwner } from '../../cluster/keys/view.ts'
import type { Target } from '../dcs/snapshot.ts'
import { type PendingChange, pendingChanges } from '../members/pending-changes.ts'

/** PostgreSQL stops a standby's replay if one of these settings is lower than on its primary. */
export const NOT_BELOW_LEADER = [
  'max_connections',
  'max_prepared_transactions',
  'max_locks_per_transaction',
  'max_worker_processes',
  'max_wal_senders',
]

type Change = 'raised' | 'lowered' | 'other'

/**
 * The order in which `matriarchctl` restarts members for changed settings. Replicas come first, so that a change with which PostgreSQL cannot start
 * never reaches the leader. The leader precedes them only if a setting in `NOT_BELOW_LEADER` is lowered and none is raised. If other settings
 * change too, one replica restarts before the leader to try them, and so is listed twice.
 */
export function inRestartOrder(members: readonly Target[]): readonly Target[] {
  const changes = new Set(members.flatMap(changesOf))
  const isLeader = ({ name, group }: Target): boolean => lockOwner(group.view) === name
  const leaders = members.filter(isLeader)
  const replicas = members.filter((one) => !isLeader(one))
  if (!changes.has('lowered') || changes.has('raised') || leaders.length === 0) return [...replicas, ...leaders]
  const trial = replicas.filter((one) => changesOf(one).includes('other')).slice(0, 1)
  return [...trial, ...leaders, ...replicas]
}

/** Returns the settings of `NOT_BELOW_LEADER` that these changes lower. */
export function loweredLimits(changes: readonly PendingChange[]): string[] {
  return changes.filter((one) => changeOf(one) === 'lowered').map(({ name }) => name)
}

function changesOf({ member }: Target): Change[] {
  return pendingChanges(member.data.raw['pending_restart_reason']).map(changeOf)
}

function changeOf({ name, before, after }: PendingChange): Change {
  const growth = NOT_BELOW_LEADER.includes(name) ? Number(after) - Number(before) : 0
  return growth > 0 ? 'raised' : growth < 0 ? 'lowered' : 'other'
}
