/*
 * Any member of a cluster that was scaled to 0 may be the only one with the last commits. So the operator records the pod count, and starts all of
 * them again before it shrinks to `numberOfInstances`.
 */
import { apiFailureText, type Reference } from '../api.ts'
import { textAt } from '../core/fields.ts'
import { podsService } from '../core/names.ts'
import { done, failed, type Outcome } from '../core/outcome.ts'
import type { ScopeByName } from './reconcile-scope.ts'

/** This annotation is on a Service that lives as long as the cluster, because the StatefulSet may be recreated. */
const STOPPED_WITH = 'matriarch/stopped-with'
const COUNT = /^(\d\d?|100)$/

/** Notes how many pods a cluster has, before it is stopped. @returns what went wrong */
export async function recordStoppedSize({ api, manifest, budget }: ScopeByName, pods: number): Promise<string | null> {
  const service = serviceOf(manifest)
  const outcome = await api.merge(service, { metadata: { annotations: { [STOPPED_WITH]: String(pods) } } }, budget)
  return outcome.kind === 'done' ? null : apiFailureText(service, outcome)
}

/** @returns the number of pods, or 0 if the cluster was never stopped */
export async function readStoppedSize({ api, manifest, budget }: ScopeByName): Promise<Outcome<number>> {
  const service = serviceOf(manifest)
  const found = await api.get(service, budget)
  if ('reason' in found) return failed(apiFailureText(service, found))
  const noted = found.kind === 'done' ? textAt(found.object, 'metadata', 'annotations', STOPPED_WITH) : ''
  return done(COUNT.test(noted) ? Number(noted) : 0)
}

function serviceOf({ namespace, name }: ScopeByName['manifest']): Reference {
  return { apiVersion: 'v1', kind: 'Service', namespace, name: podsService(name) }
}
