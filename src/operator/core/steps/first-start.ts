/**
 * A cluster whose first start has failed, for example because of a wrong clone source, needs a corrected `bootstrap` section in its pods. This file
 * decides whether a change of the manifest may still change that section, which replaces the pods.
 * Invariant: it never may in a cluster that has data or is getting them. A missing `initialize` key alone does not prove that there are none, because
 * the DCS may have been wiped, or the cluster may have been created over kept volumes. So the pods' status has to confirm it.
 */

import type { ContainerStatus } from '../kinds/parts.ts'
import type { ClusterStatus } from '../kinds/status.ts'
import { containerStatusesOf, type Pod, serverStatusOf } from '../kubernetes.ts'

export interface FirstStartFacts {
  /** The DCS has the key `initialize`: the cluster has data, or a member runs initdb or a restore. */
  readonly isClaimed: boolean
  /** The cluster's status. */
  readonly status: ClusterStatus
  readonly pods: readonly Pod[]
}

/** The agent logs this last, when it exits without having created a cluster. */
const GAVE_UP = 'Failed to bootstrap cluster'
/** The image exits with this code if it refuses its configuration, before it touches any data. */
const REFUSED = 78

export function mayCorrectBootstrap({ isClaimed, status, pods }: FirstStartFacts): boolean {
  if (isClaimed || status.majorVersion) return false
  const servers = pods.flatMap((pod) => serverStatusOf(pod) ?? [])
  if (servers.some((one) => one.ready)) return false
  return servers.some(hasFailedBootstrap) || pods.every(hasRunNothing)
}

function hasFailedBootstrap(container: ContainerStatus): boolean {
  const ending = container.state?.terminated ?? container.lastState?.terminated
  return (ending?.message ?? '').includes(GAVE_UP) || ending?.exitCode === REFUSED
}

/** An init container counts too, because it may be restoring the data. */
function hasRunNothing(pod: Pod): boolean {
  const containers = containerStatusesOf(pod)
  return pod.status?.phase === 'Pending' && containers.every((one) => one.state?.waiting && !one.lastState?.terminated)
}
