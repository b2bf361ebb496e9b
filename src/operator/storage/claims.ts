// Reads a cluster's PersistentVolumeClaims, and stands in for the StatefulSet controller while a WAL volume is being added.

import type { JsonObject } from '../../cluster/text/json.ts'
import { apiFailureText, type Reference, referenceOf } from '../api.ts'
import { textAt } from '../core/fields.ts'
import { labelsOf } from '../core/names.ts'
import { type Claim, readClaim } from '../core/storage/claims.ts'
import { manualPodWork } from '../core/storage/stalled-set.ts'
import type { ReconcileScope, ScopeByName } from '../parts/reconcile-scope.ts'

type Scope = ScopeByName & Pick<ReconcileScope, 'settings'>

const CLAIM = { apiVersion: 'v1', kind: 'PersistentVolumeClaim' } as const

export function claimReference({ manifest }: Pick<Scope, 'manifest'>, name: string): Reference {
  return { ...CLAIM, namespace: manifest.namespace, name }
}

/**
 * Reads the cluster's claims, including those of removed members.
 * @param expected names to read one by one, because a claim made by hand, as from a snapshot, may lack the labels
 * @returns the claims, or a text that says why they are not known
 */
export async function readClaims(scope: Scope, expected: readonly string[] = []): Promise<readonly Claim[] | string> {
  const { api, manifest, settings, budget } = scope
  const listed = await api.list(CLAIM, manifest.namespace, labelsOf(manifest, settings), budget)
  if (typeof listed === 'string') return `the PersistentVolumeClaims cannot be listed: ${listed}`
  const unlisted = expected.filter((name) => !listed.items.some((one) => textAt(one, 'metadata', 'name') === name))
  const asked = await Promise.all(unlisted.map((name) => api.get(claimReference(scope, name), budget)))
  const objects = [...listed.items, ...asked.flatMap((one) => (one.kind === 'done' ? [one.object] : []))]
  return objects.flatMap((object) => readClaim(object, manifest.name) ?? [])
}

/**
 * Creates and removes pods for the StatefulSet controller while a WAL volume is being added, as `stalled-set.ts` explains. It creates their claims
 * too, for which the operator needs `create` on `persistentvolumeclaims`.
 * @returns what went wrong
 */
export async function helpStalledSet(
  { api, budget }: Scope,
  set: JsonObject,
  pods: readonly JsonObject[],
): Promise<string | null> {
  const { create, remove } = manualPodWork(set, pods)
  for (const object of create) {
    const outcome = await api.create(object, budget)
    if ('reason' in outcome) return apiFailureText(referenceOf(object), outcome)
  }
  for (const pod of remove) {
    const reference = { ...referenceOf(pod), apiVersion: 'v1', kind: 'Pod' }
    const outcome = await api.delete(reference, budget, { uid: textAt(pod, 'metadata', 'uid') })
    if ('reason' in outcome) return apiFailureText(reference, outcome)
  }
  return null
}
