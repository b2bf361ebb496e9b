import type { Replica } from '../../../src/raft/replica/replica.ts'
import { Violation } from './checks.ts'

/** Tracks the keys of one member through its change notifications, as a DCS adapter on top of it does. */
export class Watcher {
  readonly #replica: Replica
  /** Version by key. */
  #keys = new Map<string, number>()

  constructor(replica: Replica) {
    this.#replica = replica
    this.#readAll()
    replica.onChange((changes) => {
      if (changes === null) this.#readAll()
      for (const { key, after } of changes ?? []) {
        if (after) this.#keys.set(key, after.version)
        else this.#keys.delete(key)
      }
    })
  }

  compare(): void {
    const present = this.#replica.kvs.withPrefix('')
    const missed = present.find(({ key, version }) => this.#keys.get(key) !== version)
    if (missed || present.length !== this.#keys.size) {
      throw new Violation('watches', `a change of ${missed?.key ?? 'a key that is gone'} was not told`)
    }
  }

  #readAll(): void {
    this.#keys = new Map(this.#replica.kvs.withPrefix('').map(({ key, version }) => [key, version]))
  }
}
