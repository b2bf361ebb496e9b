import { createHash } from 'node:crypto'
import { type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { type Reference, troubleOf } from '../api.ts'
import { isObserved, listAt, mapAt, textAt, valueAt } from '../core/fields.ts'
import { DATA_MOUNT } from '../core/manifest/manifest.ts'
import { podCount } from '../core/names.ts'
import { withNewestDefaults } from '../core/objects/defaults.ts'
import { withInheritance } from '../core/objects/metadata.ts'
import { applianceConfiguration } from '../core/objects/pod-environment.ts'
import { statefulSet } from '../core/objects/stateful-set.ts'
import { IMAGE_REVISIONS, sameButForImages, withoutImages } from '../core/steps/lazy-image.ts'
import { whyWalVolumeStays, withSizesInForce } from '../core/storage/claims.ts'
import { withoutOldPods } from '../core/storage/stalled-set.ts'
import { helpStalledSet, readClaims } from '../storage/claims.ts'
import { foreign, isOwn } from './objects.ts'
import type { ReconcileScope } from './reconcile-scope.ts'

type Scope = Pick<ReconcileScope, 'api' | 'log' | 'recent' | 'manifest' | 'settings' | 'budget'>

export interface StatefulSetState {
  readonly replicas: number
  /** Pods with another revision than this one of the template are outdated. It is `null` until Kubernetes has observed the template. */
  readonly revision: string | null
  /** Pods of these revisions differ from the template only by their images. */
  readonly olderImages?: readonly string[]
}

const UNPROCESSABLE = 422

/** @returns the StatefulSet, `null` if there is none, or a text that says what went wrong */
export async function findStatefulSet(scope: Scope): Promise<JsonObject | null | string> {
  const reference = statefulSetOf(scope.manifest)
  const existing = await scope.api.get(reference, scope.budget)
  if ('reason' in existing) return troubleOf(reference, existing)
  if (existing.kind !== 'done') return null
  return isOwn(scope, existing.object) ? existing.object : foreign(scope, reference)
}

/** If the StatefulSet is gone, one of its pods stands in for its template. */
export function templateOf(set: JsonObject | null, pods: readonly JsonObject[]): JsonObject | undefined {
  return set ? mapAt(set, 'spec', 'template') : pods[0]
}

/**
 * Gives the StatefulSet the manifest's template, and leaves its number of pods as it is. A new StatefulSet gets `size` pods, unless more
 * exist.
 * @param before the result of `findStatefulSet`
 * @returns its state, or a text that says what went wrong
 */
export async function keepStatefulSet(
  scope: Scope,
  before: JsonObject | null,
  pods: readonly JsonObject[],
  { size, passwordChanges }: { readonly size: number; readonly passwordChanges: number },
): Promise<StatefulSetState | string> {
  const { api, log, settings, budget } = scope
  const claims = await readClaims(scope)
  if (typeof claims === 'string') return claims
  const manifest = { ...scope.manifest, spec: withSizesInForce(scope.manifest.spec, claims) }
  const reference = statefulSetOf(manifest)
  const replicas = before ? replicasOf(before) : Math.max(size, podCount(pods, manifest.name))
  if (before && textAt(before, 'metadata', 'deletionTimestamp') !== '') return { replicas, revision: null }
  const template = templateOf(before, pods)
  const made = statefulSet(manifest, settings, {
    replicas,
    firstConfiguration: firstConfiguration(template, applianceConfiguration(manifest, settings)),
    before: template,
    passwordChanges,
  })
  const bare = withoutOldPods(withNewestDefaults(made, manifest, settings, template), before, pods)
  const digest = createHash('sha256')
    .update(JSON.stringify(withoutImages(mapAt(bare, 'spec', 'template'))))
    .digest('hex')
  const olderImages = sameButForImages(before, digest, pods)
  const annotations = { [IMAGE_REVISIONS]: JSON.stringify({ digest, revisions: olderImages }) }
  const wanted = withInheritance({ ...bare, metadata: { ...mapAt(bare, 'metadata'), annotations } }, manifest, settings)
  const folder = manifest.spec.volume.subPath ?? ''
  if (template && dataFolder(template) !== folder)
    return `spec.volume.subPath is "${folder}": expected "${dataFolder(template)}", where the data of the members are`
  const inUse = whyWalVolumeStays(manifest.spec, claims)
  if (inUse !== null) return inUse
  const trial = trialPod(wanted, manifest.namespace)
  const refusal = await scope.recent.unlessDone(`${manifest.uid} trial`, trial, () => whyNoPod(scope, trial))
  if (refusal !== null) return refusal
  const applied = await api.apply(wanted, budget)
  if (applied.kind === 'refused' && applied.status === UNPROCESSABLE && before) {
    // Either an immutable field has changed, or the template is invalid. A dry run tells which, and for an invalid one the old object stays.
    const rehearsal = await api.rehearse(wanted, budget)
    if (rehearsal.kind !== 'done') return troubleOf(reference, rehearsal)
    log.info(`StatefulSet ${manifest.name} is recreated, its pods stay: ${applied.reason}`)
    const deleted = await api.delete(reference, budget, { orphan: true })
    return 'reason' in deleted ? troubleOf(reference, deleted) : { replicas, revision: null }
  }
  if (applied.kind !== 'done') return troubleOf(reference, applied)
  const { object } = applied
  const stalled = isObserved(object) ? await helpStalledSet(scope, object, pods) : null
  if (stalled !== null) return stalled
  return { replicas, revision: isObserved(object) ? textAt(object, 'status', 'updateRevision') : null, olderImages }
}

/** Tries a pod in a dry run, because Kubernetes validates much of a template only when it creates a pod. By then the old pod is gone. */
async function whyNoPod({ api, budget }: Scope, pod: JsonObject): Promise<string | null> {
  const outcome = await api.rehearse(pod, budget)
  // An exceeded quota is no obstacle, because a replacement takes the share of the old pod. The API has no code for this refusal.
  if (!('reason' in outcome) || outcome.reason.includes('exceeded quota')) return null
  return `Kubernetes would not create the pods: ${outcome.reason}`
}

/** Returns the data's subPath within the volume. */
function dataFolder(pod: JsonObject): string {
  const mounts = listAt(pod, 'spec', 'containers').flatMap((one) => listAt(one, 'volumeMounts'))
  const mount = mounts.find((one) => textAt(one, 'mountPath') === DATA_MOUNT)
  return textAt(mount, 'subPath') || textAt(mount, 'subPathExpr')
}

function trialPod(set: JsonObject, namespace: string): JsonObject {
  const template = mapAt(set, 'spec', 'template')
  const claimed = listAt(set, 'spec', 'volumeClaimTemplates').map((one) => textAt(one, 'metadata', 'name'))
  const volumes = [...listAt(template, 'spec', 'volumes'), ...claimed.map((name) => ({ name, emptyDir: {} }))]
  const metadata = { ...mapAt(template, 'metadata'), namespace }
  return { apiVersion: 'v1', kind: 'Pod', metadata, spec: { ...mapAt(template, 'spec'), volumes } }
}

export function statefulSetOf({ namespace, name }: Pick<Reference, 'namespace' | 'name'>): Reference {
  return { apiVersion: 'apps/v1', kind: 'StatefulSet', namespace, name }
}

/** The `bootstrap` section stays as the pods got it, because a change would replace them all and have no effect on an existing cluster. */
function firstConfiguration(pod: JsonObject | undefined, wanted: JsonObject): string {
  const variables = listAt(pod, 'spec', 'containers').flatMap((one) => listAt(one, 'env'))
  const entry = variables.find((one) => textAt(one, 'name') === 'SPILO_CONFIGURATION')
  const bootstrap = valueAt(parseJson(textAt(entry, 'value')), 'bootstrap')
  return JSON.stringify(bootstrap === undefined ? wanted : { ...wanted, bootstrap })
}

function replicasOf(object: JsonObject): number {
  const replicas = valueAt(object, 'spec', 'replicas')
  return typeof replicas === 'number' ? replicas : 0
}
