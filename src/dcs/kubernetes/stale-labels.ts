import { messageOf } from '../../kubernetes/gateway.ts'
import { withBudget } from '../../ports/clock.ts'
import type { KubeObject } from './objects.ts'
import type { Parts } from './parts.ts'

/** Other pods that a Service would take for the primary. A member whose node is lost cannot correct its own label. */
export function labelledAsLeader({ known, name, options: { role } }: Parts): readonly KubeObject[] {
  const values = [role.leader, role.standbyLeader].filter((value) => value !== role.follower)
  return known.pods.filter((pod) => pod.name !== name && values.includes(pod.labels[role.label] ?? role.follower))
}

/**
 * Removes the leader's role label from another pod. A member calls this right after it has written the lock, and if it fails, the next renewal
 * tries again.
 * @param pod the pod as it was *before* the lock was written. A pod that has changed since may be the next leader's, and is left alone
 */
export async function removeLeaderLabel(parts: Parts, pod: KubeObject): Promise<void> {
  const { gateway, names, options, clock, timing, closing, log } = parts
  const { label, temporary } = options.role
  const labels = { [label]: null, ...(temporary === null ? {} : { [temporary]: null }) }
  const body = { metadata: { resourceVersion: pod.resourceVersion, labels } }
  const path = `${names.pods}/${encodeURIComponent(pod.name)}`
  const answer = await withBudget(clock, timing().retryTimeoutMs, closing, (budget) =>
    gateway.call({ method: 'PATCH', path, body, metadata: 'PartialObjectMetadata' }, budget, 'once'),
  )
  const failed = `The label ${label} of the former leader's pod ${pod.name} cannot be removed`
  if (answer.kind === 'unreachable') log.warning(`${failed}: ${answer.reason}`)
  else if (answer.status === 200) log.info(`Removed the label ${label} from the former leader's pod ${pod.name}`)
  else if (answer.status !== 404 && answer.status !== 409)
    log.warning(`${failed}: ${answer.status} ${messageOf(answer.document)}`)
}
