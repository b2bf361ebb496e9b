import { type AnyObject, fullName, type Kind, labelOf, type Reference, referenceOf } from './core/kubernetes.ts'

/** The operator watches these kinds, so that it notices at once when such an object of a cluster is deleted. */
export const OWNED_KINDS = ['Service', 'Secret', 'StatefulSet', 'Deployment', 'PodDisruptionBudget'] as const

/** `owner` is the name of its cluster or its Database. */
export type OwnedObject = Reference & { readonly owner: string }

/** Reports changes and deletions among the objects of one kind, including those that happen between two watches. */
export class OwnedObjects {
  readonly #kind: Kind
  readonly #ownerLabel: string
  readonly #changed: (object: OwnedObject) => void
  readonly #known = new Map<string, OwnedObject & { readonly version: string | undefined }>()

  constructor(kind: Kind, ownerLabel: string, changed: (object: OwnedObject) => void) {
    this.#kind = kind
    this.#ownerLabel = ownerLabel
    this.#changed = changed
  }

  onEvent(object: AnyObject, isGone: boolean): void {
    // Edits are noticed only for these two kinds, because the others have a status that changes all the time.
    const isEditNoticed = this.#kind === 'Secret' || this.#kind === 'Service'
    const version = isEditNoticed ? object.metadata?.resourceVersion : object.metadata?.uid
    const now = { ...referenceOf(object), kind: this.#kind, owner: labelOf(object, this.#ownerLabel), version }
    const before = this.#known.get(keyOf(object))
    if (isGone) this.#known.delete(keyOf(object))
    else this.#known.set(keyOf(object), now)
    if (isGone || (before && before.version !== now.version)) this.#changed(now)
  }

  /** Reports each known object that is missing from `all`, the list of the objects that exist now. */
  detectDeletions(all: readonly AnyObject[]): void {
    const present = new Set(all.map(keyOf))
    for (const [key, object] of this.#known) {
      if (present.has(key)) continue
      this.#known.delete(key)
      this.#changed(object)
    }
  }
}

const keyOf = (object: AnyObject): string => fullName(referenceOf(object))
