import { execFileSync } from 'node:child_process'
import { statSync } from 'node:fs'

/**
 * The operating system user that owns the PostgreSQL server. `matriarch adopt` may run as root, but works in that user's directories as that user,
 * who could have put a symbolic link there that root would follow. Only systemd and /etc are handled as root.
 */
export class ServerOwner {
  readonly name: string
  readonly #uid: number
  readonly #gid: number
  readonly #groups: readonly number[]
  readonly #isRoot = process.getuid?.() === 0

  /** `path` is a path that the user owns, or the user's IDs. */
  constructor(path: string | { readonly uid: number; readonly gid: number }) {
    const { uid, gid } = typeof path === 'string' ? statSync(path) : path
    this.#uid = uid
    this.#gid = gid
    const id = (option: string): string => execFileSync('id', [option, '--', String(uid)], { encoding: 'utf8' }).trim()
    this.name = id('-nu')
    this.#groups = id('-G').split(' ').map(Number)
  }

  /** Sets the effective user and groups, which decide the access to files and sockets. */
  become(): void {
    if (!this.#isRoot) return
    process.setgroups?.([...this.#groups])
    process.setegid?.(this.#gid)
    process.seteuid?.(this.#uid)
  }

  /** Runs `work` as root. If the command was not started as root, `work` runs as it is and may fail. */
  async asRoot<T>(work: () => Promise<T>): Promise<T> {
    if (!this.#isRoot) return work()
    process.seteuid?.(0)
    process.setegid?.(0)
    try {
      return await work()
    } finally {
      this.become()
    }
  }

  get ids(): { readonly uid: number; readonly gid: number } {
    return { uid: this.#uid, gid: this.#gid }
  }
}
