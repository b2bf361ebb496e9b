import type { JsonObject } from '../../../cluster/text/json.ts'
import { mapAt, textAt } from '../fields.ts'
import { API_VERSION, type Manifest } from '../manifest/manifest.ts'
import { inherited } from '../names.ts'
import { listOf, type Settings } from '../settings.ts'

/**
 * These annotations protect an object from Argo CD, which may track its objects by a label of any name. Without them it would treat an object that
 * has inherited that label as removed from Git and prune it, or delete it with the application in spite of deletion protection. `IgnoreExtraneous`
 * keeps the object out of the application's sync status.
 */
const NOT_FROM_GIT = {
  'argocd.argoproj.io/compare-options': 'IgnoreExtraneous',
  'argocd.argoproj.io/sync-options': 'Prune=false,Delete=false',
} as const

/** The labels, annotations and owner reference that an object of this kind gets from its manifest. Empty parts are left out. */
export function inheritedMetadata(manifest: Manifest, settings: Settings, kind: string): JsonObject {
  const labels = inherited(manifest, settings, 'labels')
  const annotations = {
    ...(Object.keys(labels).length > 0 ? NOT_FROM_GIT : {}),
    ...inherited(manifest, settings, 'annotations'),
    ...(kind === 'StatefulSet' || kind === 'Deployment' ? forDownscaler(manifest, settings) : {}),
  }
  // The garbage collector ignores deletion protection (`isGuarded`), and also runs when the CRD is deleted. So a
  // protected cluster gets no owner references, and a Secret never does.
  const isOwned = settings.enable_owner_references && !manifest.isGuarded && kind !== 'Secret'
  const owner = {
    apiVersion: API_VERSION,
    kind: 'postgresql',
    name: manifest.name,
    uid: manifest.uid,
    controller: true,
  }
  return {
    ...(Object.keys(labels).length > 0 ? { labels } : {}),
    ...(Object.keys(annotations).length > 0 ? { annotations } : {}),
    ...(isOwned ? { ownerReferences: [owner] } : {}),
  }
}

/** Adds the metadata that an object inherits from the manifest. The object's own labels and annotations take precedence. */
export function withInheritance(object: JsonObject, manifest: Manifest, settings: Settings): JsonObject {
  const added = inheritedMetadata(manifest, settings, textAt(object, 'kind'))
  const own = mapAt(object, 'metadata')
  const merged = ['labels', 'annotations']
    .filter((key) => key in added)
    .map((key) => [key, { ...mapAt(added, key), ...mapAt(own, key) }] as const)
  return { ...object, metadata: { ...added, ...own, ...Object.fromEntries(merged) } }
}

/** Picks the manifest's annotations that `downscaler_annotations` names. `downscaler/*` and `downscaler/.*` both match all keys with that prefix. */
function forDownscaler({ annotations }: Manifest, settings: Settings): JsonObject {
  const matches = (key: string, pattern: string): boolean =>
    pattern.endsWith('*') ? key.startsWith(pattern.replace(/\.?\*$/, '')) : key === pattern
  const patterns = listOf(settings.downscaler_annotations)
  return Object.fromEntries(Object.entries(annotations).filter(([key]) => patterns.some((one) => matches(key, one))))
}
