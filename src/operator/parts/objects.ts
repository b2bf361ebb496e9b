/*
 * Applies and deletes a cluster's Kubernetes objects, without touching an object of the same name that lacks the cluster's label.
 */

import { isForbidden } from '../api.ts'
import { type AnyObject, labelOf, type Pod, type Reference, referenceOf, referenceTo } from '../core/kubernetes.ts'
import { certificateSecret, dcsKind, labelsOf, statefulSetOf } from '../core/names.ts'
import { changeableNames } from '../core/objects/access.ts'
import { withInheritance } from '../core/objects/metadata.ts'
import type { ReconcileScope, ScopeByName } from './reconcile-scope.ts'

type Scope = Pick<ReconcileScope, 'api' | 'recent' | 'manifest' | 'settings' | 'budget'>

/**
 * Applies the objects in their order, because a RoleBinding needs its Role. An object of the same name that is not the cluster's stays as it
 * is.
 * @returns what went wrong
 */
export async function applyObjects(scope: Scope, objects: readonly AnyObject[]): Promise<readonly string[]> {
  const { api, recent, budget } = scope
  const failures: string[] = []
  for (const bare of objects) {
    // An object with the cluster's label also gets the labels and annotations that it inherits from the manifest.
    const object = isOwn(scope, bare) ? withInheritance(bare, scope.manifest, scope.settings) : bare
    const reference = referenceOf(object)
    const failure = await recent.unlessDone(keyOf(scope, reference), object, async () => {
      const obstacle = isOwn(scope, object) ? await whyObjectIsUnusable(scope, reference) : null
      if (obstacle !== null) return obstacle
      const outcome = await api.apply(object, budget)
      if (outcome.kind === 'absent')
        return `${reference.kind} ${reference.name}: Kubernetes has no such kind; install its CRD`
      return outcome.failure
    })
    if (failure !== null) failures.push(failure)
  }
  return failures
}

/** Deletes those of the objects that are there and belong to the cluster. @returns what went wrong */
export async function deleteObjects(scope: Scope, references: readonly Reference[]): Promise<readonly string[]> {
  const { api, recent, budget } = scope
  const failures = references.map((reference) =>
    recent.unlessDone(keyOf(scope, reference), null, async () => {
      const found = await api.get(reference, budget)
      // An installation without RBAC for an optional kind has made no such object.
      if (isForbidden(found)) return null
      const outcome = found.kind === 'done' && isOwn(scope, found.object) ? await api.delete(reference, budget) : found
      return outcome.failureUnlessAbsent
    }),
  )
  return (await Promise.all(failures)).filter((failure) => failure !== null)
}

/**
 * Looks for another application's object that has a name which the cluster needs. The application `shop` may well have a ConfigMap `shop-config`.
 * The agents of a cluster `shop` would take that over, and it would be deleted with the cluster.
 * @returns which object is in the way
 */
export function findNameConflict(scope: Scope): Promise<string | null> {
  const { recent, manifest, settings } = scope
  const { name, spec } = manifest
  const { dcsObjects, pods } = changeableNames(name, settings, spec.instances)
  const references = [
    statefulSetOf(manifest),
    ...dcsObjects.map((one) => referenceTo(dcsKind(settings), manifest, one)),
    ...pods.map((one) => referenceTo('Pod', manifest, one)),
    ...(spec.pod.tls ? [] : [referenceTo('Secret', manifest, certificateSecret(name))]),
  ]
  return recent.unlessDone(`${manifest.uid} names`, references, async () => {
    const obstacles = await Promise.all(references.map((reference) => whyObjectIsUnusable(scope, reference)))
    return obstacles.find((one) => one !== null) ?? null
  })
}

/**
 * Returns a reason if an object of this name exists without the cluster's label, or cannot be read. `null`: the name is free or the cluster's own.
 */
export async function whyObjectIsUnusable(scope: Scope, reference: Reference): Promise<string | null> {
  const found = await scope.api.get(reference, scope.budget)
  if ('reason' in found) return found.failure
  return found.kind === 'done' && !isOwn(scope, found.object) ? foreignObjectText(scope, reference) : null
}

export function isOwn(
  { manifest, settings }: Pick<ScopeByName, 'manifest'> & Pick<ReconcileScope, 'settings'>,
  object: AnyObject,
): boolean {
  return labelOf(object, settings.cluster_name_label) === manifest.name
}

export function foreignObjectText(
  { manifest, settings }: Pick<ReconcileScope, 'manifest' | 'settings'>,
  { kind, name }: Reference,
): string {
  return `${kind} ${name} exists and is not part of this cluster: it lacks the label ${settings.cluster_name_label}=${manifest.name}`
}

function keyOf({ manifest }: Scope, reference: Reference): string {
  return workKey(manifest.uid, reference)
}

/** Returns the key under which `RecentWork` remembers an object of the cluster with this UID. */
export function workKey(uid: string, { kind, name }: Pick<Reference, 'kind' | 'name'>): string {
  return `${uid} ${kind} ${name}`
}

/** @returns the cluster's member pods, or why they cannot be listed */
export function listMembers({
  api,
  manifest,
  settings,
  budget,
}: ScopeByName & Pick<Scope, 'settings'>): Promise<readonly Pod[] | string> {
  return api.list({ kind: 'Pod', namespace: manifest.namespace, labels: labelsOf(manifest, settings) }, budget)
}
