import { entriesOf } from '../kinds/field.ts'
import type { Metadata, Texts } from '../kinds/parts.ts'
import { type AnyObject, typeOf } from '../kubernetes.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { inherited } from '../names.ts'
import type { Settings } from '../settings.ts'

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
export function inheritedMetadata(manifest: Manifest, settings: Settings, kind: string): Metadata {
  const labels = inherited(manifest, settings, 'labels')
  const annotations = {
    ...(Object.keys(labels).length > 0 ? NOT_FROM_GIT : {}),
    ...inherited(manifest, settings, 'annotations'),
    ...(kind === 'StatefulSet' || kind === 'Deployment' ? forDownscaler(manifest, settings) : {}),
  }
  // The garbage collector ignores deletion protection (`isGuarded`), and also runs when the CRD is deleted. So a
  // protected cluster gets no owner references, and a Secret never does.
  const isOwned = settings.enable_owner_references && !manifest.isGuarded && kind !== 'Secret'

  return {
    ...(Object.keys(labels).length > 0 ? { labels } : {}),
    ...(Object.keys(annotations).length > 0 ? { annotations } : {}),
    ...(isOwned ? { ownerReferences: [ownerReferenceOf(manifest)] } : {}),
  }
}

/** Adds the metadata that an object inherits from the manifest. The object's own labels and annotations take precedence. */
export function withInheritance<T extends AnyObject>(object: T, manifest: Manifest, settings: Settings): T {
  const added = inheritedMetadata(manifest, settings, object.kind ?? '')
  const own = object.metadata
  const labels = added.labels && { labels: { ...added.labels, ...own?.labels } }
  const annotations = added.annotations && { annotations: { ...added.annotations, ...own?.annotations } }
  return { ...object, metadata: { ...added, ...own, ...labels, ...annotations } }
}

export function ownerReferenceOf({ name, uid }: Manifest): NonNullable<Metadata['ownerReferences']>[number] {
  return { ...typeOf('postgresql'), name, uid, controller: true }
}

/** Picks the manifest's annotations that `downscaler_annotations` names. `downscaler/*` and `downscaler/.*` both match all keys with that prefix. */
function forDownscaler({ annotations }: Manifest, settings: Settings): Texts {
  const matches = (key: string, pattern: string): boolean =>
    pattern.endsWith('*') ? key.startsWith(pattern.replace(/\.?\*$/, '')) : key === pattern
  const patterns = entriesOf(settings.downscaler_annotations)
  return Object.fromEntries(Object.entries(annotations).filter(([key]) => patterns.some((one) => matches(key, one))))
}
