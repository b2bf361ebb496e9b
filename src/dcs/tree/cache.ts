import { type StoredValue, version } from '../../cluster/keys/stored.ts'
import { isNewer, newest } from './revision.ts'
import type { Keys } from './tree.ts'

/** What has become of a key. `revision`: of the store, decimal, growing with each change. */
export interface Change {
  /** Relative to the prefix. */
  readonly key: string
  readonly revision: string
  /** `null`: it was deleted. */
  readonly to: StoredValue | null
}

/** All keys as of one revision. */
export interface Listing {
  readonly revision: string
  /** Each key once, with the revision that last changed it. */
  readonly keys: readonly Change[]
}

/**
 * All keys of the cluster as of one revision. Fed by lists, by watch events and by our own writes, in whatever order
 * they arrive: older news about a key never replaces newer.
 */
export class Cache {
  readonly #keys = new Map<string, StoredValue>()
  /** Of each key, and of deleted ones, so that a late answer to a write does not bring them back. */
  readonly #revisions = new Map<string, string>()
  #snapshot: Keys | null = null
  /** Everything up to here is known. */
  revision = '0'

  get(key: string): StoredValue | null {
    return this.#keys.get(key) ?? null
  }

  /** The same object until something changes. */
  get keys(): Keys {
    this.#snapshot ??= new Map(this.#keys)
    return this.#snapshot
  }

  /**
   * What a complete list tells that was not known. It is the truth about everything but our own later writes. A revision
   * older than what was seen already means a store that was restored from a backup: revisions have begun anew, and those
   * that are known mean nothing any more.
   */
  newsIn({ revision, keys }: Listing): Change[] {
    if (isNewer(this.revision, revision)) this.forgetRevisions()
    const listed = new Set(keys.map(({ key }) => key))
    const gone = [...this.#keys.keys()].filter((key) => !listed.has(key))
    return [...keys, ...gone.map((key) => ({ key, revision, to: null }))].filter((change) => {
      if (isNewer(this.#knownRevision(change.key), revision)) return false
      return change.to === null || !this.#keys.has(change.key) || this.#revisions.get(change.key) !== change.revision
    })
  }

  /** Takes over what `newsIn` has returned. @returns the key as it was before */
  correct(change: Change): StoredValue | null {
    const before = this.get(change.key)
    this.#apply(change)
    return before
  }

  /** Everything up to `revision` has been applied. */
  reached(revision: string): void {
    this.revision = newest(this.revision, revision)
  }

  /** @returns the key as it was before; `undefined` when the change was known already */
  apply(change: Change): StoredValue | null | undefined {
    if (!isNewer(change.revision, this.#knownRevision(change.key))) return undefined
    if (change.to === null && !this.#keys.has(change.key)) return undefined
    return this.correct(change)
  }

  /** The store is another one than before: no version that is known can be compared with one of its own. */
  forgetRevisions(): void {
    for (const [key, stored] of this.#keys) this.#keys.set(key, { ...stored, version: version('0') })
    this.#revisions.clear()
    this.#snapshot = null
    this.revision = '0'
  }

  /** For a key that is not there: since when, as far as we know. */
  #knownRevision(key: string): string {
    const own = this.#revisions.get(key) ?? '0'
    return this.#keys.has(key) ? own : newest(own, this.revision)
  }

  #apply({ key, revision, to }: Change): void {
    this.#snapshot = null
    this.#revisions.set(key, revision)
    if (to) this.#keys.set(key, to)
    else this.#keys.delete(key)
  }
}
