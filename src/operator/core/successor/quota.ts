/** Judges a ResourceQuota's refusal of one additional pod. A replacement pod may still fit, because the old pod is deleted first. */
import type { Json } from '../../../cluster/text/json.ts'
import { textForm } from '../../../cluster/text/values.ts'
import { listAt, mapAt, textAt, valueAt } from '../fields.ts'
import { amountOf } from '../manifest/quantity.ts'

/** The API has no code for this refusal. Its text lists the exceeded resources of the first quota that refuses. */
const EXCEEDED = /exceeded quota: [^,]+, requested: (\S+), used: (\S+), limited: (\S+)/
/** The tolerance for comparing amounts, because sums of millicores are not exact in floating point. */
const ROUNDING = 1e-6

export const isAboutQuota = (refusal: string): boolean => refusal.includes('exceeded quota')

/**
 * Tells whether the quota would still refuse after the old pods have gone.
 * @param refusal Kubernetes' answer to a dry run of one new pod
 * @param successors how many such pods take the place of `old`
 */
export function exceedsQuota(refusal: string, successors: number, old: readonly Json[]): boolean {
  const [requested, used, limited] = (EXCEEDED.exec(refusal) ?? []).slice(1).map(amountsIn)
  const counted = old.filter((pod) => !/Succeeded|Failed/.test(textAt(pod, 'status', 'phase')))
  return [...(requested ?? [])].some(([resource, amount]) => {
    const freed = counted.reduce<number>((sum, pod) => sum + shareOf(pod, resource), 0)
    const after = (used?.get(resource) ?? 0) - freed + successors * amount
    return after > (limited?.get(resource) ?? Number.POSITIVE_INFINITY) + ROUNDING
  })
}

function amountsIn(list: string): ReadonlyMap<string, number> {
  const pairs = list.split(',').map((pair) => pair.split('='))
  return new Map(pairs.map(([resource = '', quantity = '']) => [resource, amountOf(quantity)]))
}

export function containersOf(pod: Json | undefined): readonly Json[] {
  return [...listAt(pod, 'spec', 'containers'), ...listAt(pod, 'spec', 'initContainers')]
}

/**
 * Computes how much of a resource a pod or a template takes.
 * @param resource as a quota names it, such as `limits.memory`; `memory` alone is the request
 */
export function shareOf(pod: Json | undefined, resource: string): number {
  if (resource === 'pods' || resource === 'count/pods') return 1
  const name = resource.replace(/^(requests|limits)\./, '')
  const amount = (container: Json): number => {
    const limit = valueAt(container, 'resources', 'limits', name)
    const request = valueAt(container, 'resources', 'requests', name) ?? limit
    return amountOf(textForm((resource.startsWith('limits.') ? limit : request) ?? 0))
  }
  // An init container that restarts is a sidecar, and runs beside all later containers.
  let [sidecars, peak] = [0, 0]
  for (const one of listAt(pod, 'spec', 'initContainers')) {
    peak = Math.max(peak, sidecars + amount(one))
    if (textAt(one, 'restartPolicy') === 'Always') sidecars += amount(one)
  }
  const running = listAt(pod, 'spec', 'containers').reduce<number>((sum, one) => sum + amount(one), sidecars)
  return Math.max(peak, running) + amountOf(textForm(mapAt(pod, 'spec', 'overhead')[name] ?? 0))
}
