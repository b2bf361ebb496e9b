/**
 * A cluster whose first start has failed, for example because of a wrong clone source, needs a corrected `bootstrap` section in its pods. This file
 * decides whether a change of the manifest may still change that section, which replaces the pods.
 * Invariant: it never may in a cluster that has data or is getting them. A missing `initialize` key alone does not prove that there are none, because
 * the DCS may have been wiped, or the cluster may have been created over kept volumes. So the pods' status has to confirm it.
 */
import type { Json, JsonObject } from '../../../cluster/text/json.ts'
import { listAt, textAt, valueAt } from '../fields.ts'

export interface FirstStartFacts {
  /** The DCS has the key `initialize`: the cluster has data, or a member runs initdb or a restore. */
  readonly isClaimed: boolean
  /** The cluster's status. */
  readonly status: JsonObject
  readonly pods: readonly JsonObject[]
}

/** The agent of every release logs this last, when it exits without having created a cluster. */
const GAVE_UP = 'Failed to bootstrap cluster'
/** The image exits with this code if it refuses its configuration, before it touches any data. */
const REFUSED = 78

export function mayCorrectBootstrap({ isClaimed, status, pods }: FirstStartFacts): boolean {
  if (isClaimed || textAt(status, 'majorVersion') !== '') return false
  const servers = pods.flatMap((pod) =>
    listAt(pod, 'status', 'containerStatuses').filter((one) => textAt(one, 'name') === 'postgres'),
  )
  if (servers.some((one) => valueAt(one, 'ready') === true)) return false
  return servers.some(hasFailedBootstrap) || pods.every(hasRunNothing)
}

function hasFailedBootstrap(container: Json): boolean {
  const ending = valueAt(container, 'state', 'terminated') ?? valueAt(container, 'lastState', 'terminated')
  return textAt(ending, 'message').includes(GAVE_UP) || valueAt(ending, 'exitCode') === REFUSED
}

/** An init container counts too, because it may be restoring the data. */
function hasRunNothing(pod: JsonObject): boolean {
  const containers = ['initContainerStatuses', 'containerStatuses'].flatMap((key) => listAt(pod, 'status', key))
  return (
    textAt(pod, 'status', 'phase') === 'Pending' &&
    containers.every((one) => valueAt(one, 'state', 'waiting') && !valueAt(one, 'lastState', 'terminated'))
  )
}
