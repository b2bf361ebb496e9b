/** Judges a ResourceQuota's refusal of one additional pod. A replacement pod may still fit, because the old pod is deleted first. */
import { textForm } from '../../../cluster/text/values.ts'
import type { Container, PodTemplate } from '../kinds/parts.ts'
import type { Pod } from '../kubernetes.ts'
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
export function exceedsQuota(refusal: string, successors: number, old: readonly Pod[]): boolean {
  const [requested, used, limited] = (EXCEEDED.exec(refusal) ?? []).slice(1).map(amountsIn)
  const counted = old.filter((pod) => !/Succeeded|Failed/.test(pod.status?.phase ?? ''))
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

/**
 * Computes how much of a resource a pod or a template takes.
 * @param resource as a quota names it, such as `limits.memory`; `memory` alone is the request
 */
export function shareOf(pod: PodTemplate | undefined, resource: string): number {
  if (resource === 'pods' || resource === 'count/pods') return 1
  const name = resource.replace(/^(requests|limits)\./, '')
  const amount = (container: Container): number => {
    const limit = container.resources?.limits?.[name]
    const request = container.resources?.requests?.[name] ?? limit
    return amountOf(textForm((resource.startsWith('limits.') ? limit : request) ?? 0))
  }
  // An init container that restarts is a sidecar, and runs beside all later containers.
  let [sidecars, peak] = [0, 0]
  for (const one of pod?.spec?.initContainers ?? []) {
    peak = Math.max(peak, sidecars + amount(one))
    if (one.restartPolicy === 'Always') sidecars += amount(one)
  }
  const running = (pod?.spec?.containers ?? []).reduce<number>((sum, one) => sum + amount(one), sidecars)
  return Math.max(peak, running) + amountOf(textForm(pod?.spec?.overhead?.[name] ?? 0))
}
