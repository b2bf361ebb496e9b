/**
 * The Citus coordinator lists the servers of each worker group in `pg_dist_node`, and has to update them after a change of primary. Meanwhile an open
 * transaction on a group's rows makes the queries to it wait instead of fail. These pure functions order the updates, and decide when that
 * transaction begins and ends.
 */
import type { WorkerEventType } from '../cluster/keys/worker-event.ts'
import type { Instant } from '../cluster/time.ts'
import type { Node, NodeRow, NodeStep } from '../ports/citus.ts'
import { nodeChanges } from './nodes.ts'

/** Says what `pg_dist_node` is to hold for one group. */
export interface Task {
  readonly group: number
  readonly nodes: readonly Node[]
  /**
   * `after_promote` means that the group takes writes. With any other type, queries to the group wait from now on, for
   * `timeoutMs`.
   */
  readonly type: WorkerEventType
  readonly timeoutMs: number
  /** Transactions that block the update of the rows are terminated after this time. */
  readonly cooldownMs: number
  /** The task comes from a notification by the group's leader. Otherwise it comes from the DCS, which may be behind. */
  readonly isFromNotification: boolean
}

/** Queries to this group wait, because a transaction on its rows is open. */
export interface GroupHold {
  readonly group: number
  readonly until: Instant
  /** No member holds the group's leader lock. */
  readonly isLeaderless: boolean
}

/**
 * Queues a task. A group's latest task wins, except that a task from the DCS is dropped while a notification from that group is queued, or while
 * queries to it still wait.
 */
export function enqueue(queue: readonly Task[], task: Task, held: GroupHold | null, now: Instant): readonly Task[] {
  const queued = queue.find(({ group }) => group === task.group)
  if (!task.isFromNotification && (queued?.isFromNotification || (held?.group === task.group && now < held.until)))
    return queue
  return queued ? queue.map((one) => (one === queued ? task : one)) : [...queue, task]
}

export type NextStep =
  | { readonly kind: 'apply'; readonly task: Task }
  /** The open transaction is rolled back. The queries have waited long enough, and go on even if they then fail. */
  | { readonly kind: 'give up' }
  /** With `null`, the wait lasts until there is a new task, or news about which groups have a leader. */
  | { readonly kind: 'wait'; readonly until: Instant | null }

/**
 * Only one transaction on `pg_dist_node` is open at a time, so while queries to a group wait, the tasks of other groups wait too. That transaction is
 * given up after `held.until`, but only if other tasks are queued or the group has no leader. Otherwise it stays open, because the group's primary is
 * only slow.
 */
export function nextStep(queue: readonly Task[], held: GroupHold | null, now: Instant): NextStep {
  // Without an open transaction, the task of the coordinator's own group (0) goes first.
  const task = held
    ? queue.find(({ group }) => group === held.group)
    : (queue.find(({ group }) => group === 0) ?? queue[0])
  if (task) return { kind: 'apply', task }
  if (!held || (queue.length === 0 && !held.isLeaderless)) return { kind: 'wait', until: null }
  return now >= held.until ? { kind: 'give up' } : { kind: 'wait', until: held.until }
}

/**
 * Lists the SQL statements of a task. For `before_demote` and `before_promote` they leave a transaction open, which makes queries to the group wait.
 * For `after_promote` they commit that transaction.
 */
export function stepsOf(
  { group, nodes, type }: Task,
  rows: readonly NodeRow[],
  held: GroupHold | null,
): readonly NodeStep[] {
  const leavesOpen = type !== 'after_promote'
  const own = rows.filter((row) => row.group === group)
  // While queries wait, only the addresses of rows are changed (`movesOnly`), because adding or removing a row takes longer and may fail.
  const changes = nodeChanges(group, own, nodes, { movesOnly: leavesOpen || held !== null })
  // A transaction is needed to make queries wait, or to make several changes atomic.
  const begins = !held && (leavesOpen ? changes.length > 0 : changes.length > 1)
  return [
    ...(begins ? ['begin' as const] : []),
    ...changes,
    ...(!leavesOpen && (held || begins) ? ['commit' as const] : []),
  ]
}
