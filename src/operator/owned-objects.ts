import type { JsonObject } from '../cluster/text/json.ts'
import type { WatchedKind } from './api.ts'
import { textAt } from './core/fields.ts'

/** The operator watches these kinds, so that it notices at once when such an object of a cluster is deleted. */
export const OWNED_KINDS: readonly WatchedKind[] = [
  { apiVersion: 'v1', kind: 'Service' },
  { apiVersion: 'v1', kind: 'Secret' },
  { apiVersion: 'apps/v1', kind: 'StatefulSet' },
  { apiVersion: 'apps/v1', kind: 'Deployment' },
  { apiVersion: 'policy/v1', kind: 'PodDisruptionBudget' },
].map((kind) => ({ ...kind, isMetadataOnly: true }))

export interface OwnedObject {
  readonly kind: string
  readonly namespace: string
  readonly name: string
  readonly cluster: string
}

/** Reports changes and deletions among the objects of one kind, including those that happen between two watches. */
export class OwnedObjects {
  readonly #kind: string
  readonly #clusterLabel: string
  readonly #changed: (object: OwnedObject) => void
  readonly #known = new Map<string, OwnedObject & { readonly version: string }>()

  constructor(kind: string, clusterLabel: string, changed: (object: OwnedObject) => void) {
    this.#kind = kind
    this.#clusterLabel = clusterLabel
    this.#changed = changed
  }

  onEvent(object: JsonObject, isGone: boolean): void {
    const field = (...path: readonly string[]): string => textAt(object, 'metadata', ...path)
    // Edits are noticed only for these two kinds, because the others have a status that changes all the time.
    const isEditNoticed = this.#kind === 'Secret' || this.#kind === 'Service'
    const now = {
      kind: this.#kind,
      namespace: field('namespace'),
      name: field('name'),
      cluster: field('labels', this.#clusterLabel),
      version: isEditNoticed ? field('resourceVersion') : field('uid'),
    }
    const before = this.#known.get(keyOf(object))
    if (isGone) this.#known.delete(keyOf(object))
    else this.#known.set(keyOf(object), now)
    if (isGone || (before && before.version !== now.version)) this.#changed(now)
  }

  /** Reports each known object that is missing from `all`, the list of the objects that exist now. */
  detectDeletions(all: readonly JsonObject[]): void {
    const present = new Set(all.map(keyOf))
    for (const [key, object] of this.#known) {
      if (present.has(key)) continue
      this.#known.delete(key)
      this.#changed(object)
    }
  }
}

const keyOf = (object: JsonObject): string =>
  `${textAt(object, 'metadata', 'namespace')}/${textAt(object, 'metadata', 'name')}`
