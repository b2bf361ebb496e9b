/*
 * Any member of a cluster that was scaled to 0 may be the only one with the last commits. So the operator records the pod count, and starts all of
 * them again before it shrinks to `numberOfInstances`.
 */

import { annotationOf } from '../core/kubernetes.ts'
import { recordHolderOf } from '../core/names.ts'
import { done, failed, type Outcome } from '../core/outcome.ts'
import type { ScopeByName } from './reconcile-scope.ts'

const STOPPED_WITH = 'matriarch/stopped-with'
const COUNT = /^(\d\d?|100)$/

/** Notes how many pods a cluster has, before it is stopped. @returns what went wrong */
export function recordStoppedSize({ api, manifest, budget }: ScopeByName, pods: number): Promise<string | null> {
  return api.annotate(recordHolderOf(manifest), { [STOPPED_WITH]: String(pods) }, budget)
}

/** @returns the number of pods, or 0 if the cluster was never stopped */
export async function readStoppedSize({ api, manifest, budget }: ScopeByName): Promise<Outcome<number>> {
  const found = await api.get(recordHolderOf(manifest), budget)
  if ('reason' in found) return failed(found.failure)
  const noted = annotationOf(found.object, STOPPED_WITH)
  return done(COUNT.test(noted) ? Number(noted) : 0)
}
