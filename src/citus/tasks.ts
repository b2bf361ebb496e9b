import type { WorkerEventType } from '../cluster/keys/worker-event.ts'
import type { Instant } from '../cluster/time.ts'
import type { Node, NodeRow, NodeStep } from '../ports/citus.ts'
import { nodeChanges } from './nodes.ts'

/** What `pg_dist_node` is to say of one group. */
export interface Task {
  readonly group: number
  readonly nodes: readonly Node[]
  /** `after_promote`: the group can be written to. Else queries wait from now on, for `timeoutMs`. */
  readonly type: WorkerEventType
  readonly timeoutMs: number
  readonly cooldownMs: number
  /** Its leader has told us; else the store was looked at, which may be behind. */
  readonly isTold: boolean
}

/** Queries to this group wait: a transaction with its rows is open. */
export interface Held {
  readonly group: number
  readonly until: Instant
  /** Nobody has the lock of the group. */
  readonly isLeaderless: boolean
}

/**
 * Takes a task into the queue: the last word about a group counts, but for what was only seen in the store while its leader says
 * more.
 */
export function enqueue(queue: readonly Task[], task: Task, held: Held | null, now: Instant): readonly Task[] {
  const known = queue.find(({ group }) => group === task.group)
  if (!task.isTold && (known?.isTold || (held?.group === task.group && now < held.until))) return queue
  return known ? queue.map((one) => (one === known ? task : one)) : [...queue, task]
}

export type NextStep =
  | { readonly kind: 'apply'; readonly task: Task }
  /** The queries have waited long enough: they go on, with errors if need be. */
  | { readonly kind: 'give up' }
  /** `null`: until there is something new. */
  | { readonly kind: 'wait'; readonly until: Instant | null }

/**
 * One transaction at a time: while queries to a group wait, the others come after it. It is given up when its time is over and
 * others need the table, or the group is lost; a primary that only takes long is waited for.
 */
export function nextStep(queue: readonly Task[], held: Held | null, now: Instant): NextStep {
  const task = held
    ? queue.find(({ group }) => group === held.group)
    : (queue.find(({ group }) => group === 0) ?? queue[0])
  if (task) return { kind: 'apply', task }
  if (!held || (queue.length === 0 && !held.isLeaderless)) return { kind: 'wait', until: null }
  return now >= held.until ? { kind: 'give up' } : { kind: 'wait', until: held.until }
}

/**
 * The statements of a task. Before the primary changes they leave a transaction open, in which queries to the group wait; when
 * there is a primary again they end it.
 */
export function stepsOf(
  { group, nodes, type }: Task,
  rows: readonly NodeRow[],
  held: Held | null,
): readonly NodeStep[] {
  const opens = type !== 'after_promote'
  const own = rows.filter((row) => row.group === group)
  const changes = nodeChanges(group, own, nodes, { movesOnly: opens || held !== null })
  const begins = !held && (opens ? changes.length > 0 : changes.length > 1)
  return [...(begins ? ['begin' as const] : []), ...changes, ...(!opens && (held || begins) ? ['commit' as const] : [])]
}
