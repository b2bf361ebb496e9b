import { closeSync, openSync, readSync } from 'node:fs'
import { isDead, isSameProcessAlive, type ProcessIdentity, parseStat } from './process-table.ts'

/** The longest line of /proc/PID/stat: a name, and fifty numbers of up to twenty digits. */
const LINE_BYTES = 1200

/**
 * Watches a process that is checked very often. Its stat file stays open, so that a check is a single read. The open file belongs to this
 * very process, and never shows a later one with the same PID (ESRCH, proc(5)). If the file cannot be opened or read, the process table is
 * asked.
 */
export class WatchedProcess {
  readonly #identity: ProcessIdentity
  readonly #line = Buffer.alloc(LINE_BYTES)
  readonly #childrenPath: string
  #file: number | null = null
  #children: number | null = null

  constructor(identity: ProcessIdentity, root = '/proc') {
    this.#identity = identity
    this.#childrenPath = `${root}/${identity.pid}/task/${identity.pid}/children`
    try {
      this.#file = openSync(`${root}/${identity.pid}/stat`, 'r')
    } catch {
      return
    }
    if (parseStat(this.#read() ?? '')?.startTicks !== identity.startTicks) this.close()
  }

  isAlive(): boolean {
    const statLine = this.#read()
    if (statLine === null) return isSameProcessAlive(this.#identity)
    return !isDead({ state: statLine[statLine.lastIndexOf(')') + 2] ?? '?' })
  }

  /** `false` only if the kernel lists no child of this single-threaded process. Some kernels have no such list. */
  mayHaveChildren(): boolean {
    if (this.#file === null) return true
    try {
      this.#children ??= openSync(this.#childrenPath, 'r')
      return readSync(this.#children, this.#line, 0, LINE_BYTES, 0) > 0
    } catch {
      return true
    }
  }

  close(): void {
    for (const file of [this.#file, this.#children]) if (file !== null) closeSync(file)
    this.#file = null
    this.#children = null
  }

  #read(): string | null {
    try {
      return this.#file === null
        ? null
        : this.#line.toString('latin1', 0, readSync(this.#file, this.#line, 0, LINE_BYTES, 0))
    } catch {
      return null
    }
  }
}
