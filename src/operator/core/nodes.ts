/** Reads what Kubernetes reports about the nodes that the members run on. */
import type { JsonObject } from '../../cluster/text/json.ts'
import { listAt, textAt } from './fields.ts'
import type { Settings } from './settings.ts'
import { isDrained } from './steps/drained-node.ts'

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
  node: JsonObject,
  settings: Pick<Settings, 'drain_taints'>,
  nowMs: number,
  workedMs: number,
): NodeFacts {
  const ready = listAt(node, 'status', 'conditions').find((one) => textAt(one, 'type') === 'Ready')
  // This compares a kubelet's timestamp with the operator's clock, so a node whose clock is behind counts as steady that much earlier.
  const hasLasted = nowMs - Date.parse(textAt(ready, 'lastTransitionTime')) >= SETTLED_MS
  const isReady = ready === undefined || textAt(ready, 'status') === 'True'
  const isSteady = hasLasted && workedMs >= SETTLED_MS
  return {
    state: isReady ? (isSteady ? 'steady' : 'returning') : hasLasted ? 'lost' : 'not-ready',
    isDrained: isDrained(node, settings),
    zone: textAt(node, 'metadata', 'labels', 'topology.kubernetes.io/zone'),
  }
}

export function isNotReady(node: NodeFacts | undefined): boolean {
  return node?.state === 'not-ready' || node?.state === 'lost'
}
