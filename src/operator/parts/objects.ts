/*
 * Applies and deletes a cluster's Kubernetes objects, without touching an object of the same name that lacks the cluster's label. `recent.unlessDone`
 * skips a request that has just succeeded with the same input.
 */
import type { JsonObject } from '../../cluster/text/json.ts'
import { apiFailureText, type Reference, referenceOf } from '../api.ts'
import { textAt } from '../core/fields.ts'
import { certificateSecret } from '../core/names.ts'
import { changeableNames } from '../core/objects/access.ts'
import { withInheritance } from '../core/objects/metadata.ts'
import type { ReconcileScope, ScopeByName } from './reconcile-scope.ts'

const FORBIDDEN = 403

type Scope = Pick<ReconcileScope, 'api' | 'recent' | 'manifest' | 'settings' | 'budget'>

/**
 * Applies the objects in their order, because a RoleBinding needs its Role. An object of the same name that is not the cluster's stays as it
 * is.
 * @returns what went wrong
 */
export async function applyObjects(scope: Scope, objects: readonly JsonObject[]): Promise<readonly string[]> {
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
      return outcome.kind === 'done' ? null : apiFailureText(reference, outcome)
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
      if (found.kind === 'refused' && found.status === FORBIDDEN) return null
      const outcome = found.kind === 'done' && isOwn(scope, found.object) ? await api.delete(reference, budget) : found
      return 'reason' in outcome ? apiFailureText(reference, outcome) : null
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
  const { namespace, name, spec } = manifest
  // `keys` names the objects that hold the agents' DCS keys, and `members` the pods.
  const { keys, members } = changeableNames(name, settings, spec.instances)
  const references = [
    { apiVersion: 'apps/v1', kind: 'StatefulSet', name },
    ...keys.map((key) => ({ kind: settings.kubernetes_use_configmaps ? 'ConfigMap' : 'Endpoints', name: key })),
    ...members.map((member) => ({ kind: 'Pod', name: member })),
    ...(spec.pod.tls ? [] : [{ kind: 'Secret', name: certificateSecret(name) }]),
  ].map((one) => ({ apiVersion: 'v1', namespace, ...one }))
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
  if ('reason' in found) return apiFailureText(reference, found)
  return found.kind === 'done' && !isOwn(scope, found.object) ? foreignObjectText(scope, reference) : null
}

export function isOwn(
  { manifest, settings }: Pick<ScopeByName, 'manifest'> & Pick<ReconcileScope, 'settings'>,
  object: JsonObject,
): boolean {
  return textAt(object, 'metadata', 'labels', settings.cluster_name_label) === manifest.name
}

/** Explains that an object of this name belongs to something else. */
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
