/** Reads what Kubernetes reports about the nodes that the members run on. */

import { entriesOf } from './kinds/field.ts'
import { conditionOf, type Kinds, labelOf } from './kubernetes.ts'
import type { Settings } from './settings.ts'

/**
 * An outage of the API server can mark every node NotReady, and the nodes come back one by one. So a node counts as lost only after it has been
 * NotReady for this long. Likewise a node must have been Ready for this long before the leader is moved to it from a lost node.
 */
const SETTLED_MS = 60_000

export interface NodeFacts {
  /** After `SETTLED_MS`, `returning` becomes `steady` and `not-ready` becomes `lost`. */
  readonly state: 'steady' | 'returning' | 'not-ready' | 'lost'
  readonly isDrained: boolean
  /** It is empty if the node has no zone label. */
  readonly zone: string
}

/**
 * @param workedMs for how long the operator has held its Lease, which it loses in an outage of the API server. No kubelet can report
 * during an outage, so that time does not make a node steady.
 */
export function readNode(
  node: Kinds['Node'],
  settings: Pick<Settings, 'drain_taints'>,
  nowMs: number,
  workedMs: number,
): NodeFacts {
  const ready = conditionOf(node.status, 'Ready')
  // This compares a kubelet's timestamp with the operator's clock, so a node whose clock is behind counts as steady that much earlier.
  const hasLasted = nowMs - Date.parse(ready?.lastTransitionTime ?? '') >= SETTLED_MS
  const isReady = ready === undefined || ready.status === 'True'
  const isSteady = hasLasted && workedMs >= SETTLED_MS
  return {
    state: isReady ? (isSteady ? 'steady' : 'returning') : hasLasted ? 'lost' : 'not-ready',
    isDrained: isDrained(node, settings),
    zone: labelOf(node, 'topology.kubernetes.io/zone'),
  }
}

export function isNotReady(node: NodeFacts | undefined): boolean {
  return node?.state === 'not-ready' || node?.state === 'lost'
}

/** `kubectl drain` cordons a node; autoscalers only taint it. */
export function isDrained(node: Kinds['Node'], settings: Pick<Settings, 'drain_taints'>): boolean {
  const taints = entriesOf(settings.drain_taints)
  return (
    node.spec?.unschedulable === true || (node.spec?.taints ?? []).some((taint) => taints.includes(taint.key ?? ''))
  )
}
