import { type StoredValue, version } from '../../cluster/keys/stored.ts'
import { type StoreOutcome } from '../../ports/dcs.ts'
import { isNewer, newest } from './revision.ts'
import type { Keys } from './tree.ts'

/** What has become of a key. `revision` is that of the DCS: a decimal number that grows with each change. */
export interface Change {
  /** Relative to the prefix. */
  readonly key: string
  readonly revision: string
  /** `null`: it was deleted. */
  readonly newValue: StoredValue | null
}

/** All keys as of one revision. */
export interface Listing {
  readonly revision: string
  /** Each key once, with the revision that last changed it. */
  readonly keys: readonly Change[]
}

/** The outcome of a read that has given this listing, or has failed for this reason. */
export function readOutcomeOf(listing: Listing | string): StoreOutcome<Keys> {
  return typeof listing === 'string'
    ? { kind: 'unknown', reason: listing }
    : { kind: 'done', value: keysOfListing(listing) }
}

export function keysOfListing({ keys }: Listing): Keys {
  return new Map(keys.flatMap(({ key, newValue }) => (newValue ? [[key, newValue] as const] : [])))
}

/**
 * An agent's cache of the cluster's DCS keys. Listings, watch events and this agent's own writes update it, in whatever order they arrive. An older
 * change of a key never replaces a newer one.
 */
export class Cache {
  readonly #keys = new Map<string, StoredValue>()
  /** The revision of each key. Deleted keys keep theirs, so that a late answer to a write does not bring them back. */
  readonly #revisions = new Map<string, string>()
  #snapshot: Keys | null = null
  /** All changes up to this revision are known. */
  revision = '0'

  get(key: string): StoredValue | null {
    return this.#keys.get(key) ?? null
  }

  /** This is the same object until something changes. */
  get keys(): Keys {
    this.#snapshot ??= new Map(this.#keys)
    return this.#snapshot
  }

  /**
   * Returns the changes that a complete listing shows and the cache lacks. The listing overrules everything except this agent's own later writes. A
   * listing with an older revision than the cache's means that the DCS was restored from a backup, and the cached revisions are then forgotten.
   */
  changesIn({ revision, keys }: Listing): Change[] {
    if (isNewer(this.revision, revision)) this.forgetRevisions()
    const listed = new Set(keys.map(({ key }) => key))
    const gone = [...this.#keys.keys()].filter((key) => !listed.has(key))
    return [...keys, ...gone.map((key) => ({ key, revision, newValue: null }))].filter((change) => {
      // The cache already knows a change of this key that came after the listing.
      if (isNewer(this.#knownRevision(change.key), revision)) return false
      // What remains is a change if the key is gone, is new, or has another revision than the cached one.
      return (
        change.newValue === null || !this.#keys.has(change.key) || this.#revisions.get(change.key) !== change.revision
      )
    })
  }

  /** Applies a change that `changesIn` has returned, without checking its revision. @returns the key as it was before */
  applyUnchecked({ key, revision, newValue }: Change): StoredValue | null {
    const before = this.get(key)
    this.#snapshot = null
    this.#revisions.set(key, revision)
    if (newValue) this.#keys.set(key, newValue)
    else this.#keys.delete(key)
    return before
  }

  /** Notes that all changes up to `revision` have been applied. */
  advanceTo(revision: string): void {
    this.revision = newest(this.revision, revision)
  }

  /**
   * Applies a watch event or an own write, unless the cache has a newer state of the key.
   * @returns the key as it was before; `undefined` when the change was known already
   */
  apply(change: Change): StoredValue | null | undefined {
    if (!isNewer(change.revision, this.#knownRevision(change.key))) return undefined
    if (change.newValue === null && !this.#keys.has(change.key)) return undefined
    return this.applyUnchecked(change)
  }

  /** The DCS was replaced, so no known version can be compared with one of the new DCS. */
  forgetRevisions(): void {
    for (const [key, stored] of this.#keys) this.#keys.set(key, { ...stored, version: version('0') })
    this.#revisions.clear()
    this.#snapshot = null
    this.revision = '0'
  }

  /** The revision of the key's last known change. For a missing key, this is the revision up to which it is known to be missing. */
  #knownRevision(key: string): string {
    const own = this.#revisions.get(key) ?? '0'
    return this.#keys.has(key) ? own : newest(own, this.revision)
  }
}
