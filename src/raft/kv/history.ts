import * as v from 'valibot'
import * as s from '../../cluster/text/schema.ts'

/** The current state of a key. `version` is the index of the entry that last wrote its value. */
export type KeyValue = s.Output<typeof KeyValue>
export const KeyValue = s.lazy(() =>
  s.object({
    key: s.text,
    value: s.text,
    version: s.number,
    lease: v.nullable(s.text),
  }),
)

/** What an entry of the log did to one key. */
export interface KeyChange {
  readonly key: string
  /** The index of the entry. */
  readonly index: number
  /** `null` if the key did not exist. */
  readonly before: KeyValue | null
  /** `null` if the key was deleted. */
  readonly after: KeyValue | null
  /** The session that made the change, or `null` if the key's lease expired. */
  readonly session: number | null
}

/** At least this many changes are kept, so that a watch can resume. */
const KEPT_MAX = 1000

/** Keeps the latest changes for watchers that have briefly fallen behind. */
export class History {
  #changes: KeyChange[] = []
  /** Every change after the entry with this index is kept. */
  #from: number

  constructor(from: number) {
    this.#from = from
  }

  add(change: KeyChange): void {
    this.#changes.push(change)
    if (this.#changes.length <= 2 * KEPT_MAX) return
    this.#changes = this.#changes.slice(-KEPT_MAX)
    this.#from = this.#changes[0]?.index ?? this.#from
  }

  /** @returns the changes after the entry `index`, in order, or `null` if some are no longer kept, so that the caller must read all keys */
  after(index: number): readonly KeyChange[] | null {
    return index < this.#from ? null : this.#changes.filter((change) => change.index > index)
  }
}
