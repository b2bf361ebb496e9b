import type { Log } from '../../ports/log.ts'
import type { Keys } from './tree.ts'

/** How many characters all keys of a cluster may have together. An adapter can read 8 MiB at once, in base64. */
const READABLE = 6 * 1024 * 1024

/**
 * Warns when the keys reach half of the size that can be read at once. A running agent receives single changes, and would not notice that the
 * whole tree has become too large to read. It could then never recover from a lost connection.
 */
export class SizeWatch {
  readonly #log: Log
  #hasWarned = false

  constructor(log: Log) {
    this.#log = log
  }

  check(keys: Keys): void {
    let sum = 0
    let largest = { key: '', size: 0 }
    for (const [key, { text }] of keys) {
      sum += text.length
      if (text.length > largest.size) largest = { key, size: text.length }
    }
    const isLarge = sum > READABLE / 2
    if (isLarge && !this.#hasWarned) {
      this.#log.warning(
        `The keys of this cluster take ${megabytes(sum)} in the DCS, the largest is ${largest.key} with ` +
          `${megabytes(largest.size)}. From ${megabytes(READABLE)} on no member can read them: make it smaller`,
      )
    }
    this.#hasWarned = isLarge
  }
}

function megabytes(size: number): string {
  return `${(size / 1024 / 1024).toFixed(1)} MB`
}
