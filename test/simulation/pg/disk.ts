import type { Process } from '../engine/process.ts'

/** The disk of one server. It is healthy, slow by a factor, or hung. While it hangs, everything that waits for it is blocked. */
export class Disk {
  factor = 1
  /** The extra time that each fsync takes. It does not slow down reads. */
  syncMs = 0
  #hung = false
  #waiting: (() => void)[] = []

  get isHung(): boolean {
    return this.#hung
  }

  hang(): void {
    this.#hung = true
  }

  recover(): void {
    this.#hung = false
    for (const resume of this.#waiting.splice(0)) resume()
  }

  /** Like `io`, for work that ends with an fsync. */
  sync(process: Process, ms: number, then: () => void): void {
    this.io(process, ms + this.syncMs / this.factor, then)
  }

  /** Simulates disk work that takes `ms` on a healthy disk, and then runs `then` in `process`. */
  io(process: Process, ms: number, then: () => void): void {
    if (this.#hung) {
      this.#waiting.push(() => this.io(process, ms, then))
      return
    }
    process.after(ms * this.factor, () => {
      if (this.#hung) this.#waiting.push(() => this.io(process, 0, then))
      else then()
    })
  }
}
