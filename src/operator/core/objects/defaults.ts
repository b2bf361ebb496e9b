import type { JsonObject } from '../../../cluster/json.ts'
import { listAt, textAt } from '../fields.ts'
import type { Manifest } from '../manifest/manifest.ts'

/** On a pod template that has the current defaults. A user may set it in `spec.podAnnotations`. */
export const CURRENT_DEFAULTS = { 'operator.matriarch/defaults': '2' } as const

/**
 * Whether a cluster's pods get the defaults that came after the first release. A template of that release stays as it is, so an
 * upgrade of the operator replaces no pod. The pods of another operator are replaced anyway.
 * @param before the template in force, or a pod; `undefined`: a new cluster
 */
export function hasCurrentDefaults({ spec }: Manifest, before: JsonObject | undefined): boolean {
  const variables = listAt(listAt(before, 'spec', 'containers')[0], 'env')
  const isOurs = variables.some((one) => textAt(one, 'name') === 'RESTAPI_ROUTER_PASSWORD')
  const isMarked = Object.entries(CURRENT_DEFAULTS).every(
    ([key, value]) => (spec.pod.annotations[key] ?? textAt(before, 'metadata', 'annotations', key)) === value,
  )
  return !isOurs || isMarked
}
