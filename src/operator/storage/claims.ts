// Reads a cluster's PersistentVolumeClaims, and stands in for the StatefulSet controller while a WAL volume is being added.

import {
  nameOf,
  type Pod,
  type Reference,
  referenceOf,
  referenceTo,
  type StatefulSet,
  uidOf,
} from '../core/kubernetes.ts'
import { labelsOf } from '../core/names.ts'
import { type Claim, readClaim } from '../core/storage/claims.ts'
import { manualPodWork } from '../core/storage/stalled-set.ts'
import type { ReconcileScope, ScopeByName } from '../parts/reconcile-scope.ts'

type Scope = ScopeByName & Pick<ReconcileScope, 'settings'>

export const claimReference = (
  { manifest }: Pick<Scope, 'manifest'>,
  name: string,
): Reference<'PersistentVolumeClaim'> => referenceTo('PersistentVolumeClaim', manifest, name)

/**
 * Reads the cluster's claims, including those of removed members.
 * @param expected names to read one by one, because a claim made by hand, as from a snapshot, may lack the labels
 * @returns the claims, or a text that says why they are not known
 */
export async function readClaims(scope: Scope, expected: readonly string[] = []): Promise<readonly Claim[] | string> {
  const { api, manifest, settings, budget } = scope
  const listed = await api.list(
    { kind: 'PersistentVolumeClaim', namespace: manifest.namespace, labels: labelsOf(manifest, settings) },
    budget,
  )
  if (typeof listed === 'string') return `the PersistentVolumeClaims cannot be listed: ${listed}`
  const unlisted = expected.filter((name) => !listed.some((one) => nameOf(one) === name))
  const asked = await Promise.all(unlisted.map((name) => api.get(claimReference(scope, name), budget)))
  const objects = [...listed, ...asked.flatMap((one) => one.object ?? [])]
  return objects.flatMap((object) => readClaim(object, manifest.name) ?? [])
}

/**
 * Creates and removes pods for the StatefulSet controller while a WAL volume is being added, as `stalled-set.ts` explains. It creates their claims
 * too, for which the operator needs `create` on `persistentvolumeclaims`.
 * @returns what went wrong
 */
export async function helpStalledSet(
  { api, budget }: Scope,
  set: StatefulSet,
  pods: readonly Pod[],
): Promise<string | null> {
  const { create, remove } = manualPodWork(set, pods)
  for (const object of create) {
    const outcome = await api.create(object, budget)
    if ('reason' in outcome) return outcome.failure
  }
  for (const pod of remove) {
    const outcome = await api.delete(referenceOf(pod), budget, { uid: uidOf(pod) })
    if ('reason' in outcome) return outcome.failure
  }
  return null
}
