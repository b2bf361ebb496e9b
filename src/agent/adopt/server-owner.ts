import { execFileSync } from 'node:child_process'

/**
 * The operating system user that owns the PostgreSQL server. `matriarch adopt` may run as root, but works in that user's directories as that user,
 * who could have put a symbolic link there that root would follow. Only systemd and /etc are handled as root.
 */
export class ServerOwner {
  readonly name: string
  readonly ids: { readonly uid: number; readonly gid: number }
  readonly #groups: readonly number[]
  readonly #isRoot = process.getuid?.() === 0

  constructor(ids: ServerOwner['ids']) {
    this.ids = ids
    const id = (option: string): string =>
      execFileSync('id', [option, '--', String(ids.uid)], { encoding: 'utf8' }).trim()
    this.name = id('-nu')
    this.#groups = id('-G').split(' ').map(Number)
  }

  /** Sets the effective user and groups, which decide the access to files and sockets. */
  become(): void {
    if (!this.#isRoot) return
    process.setgroups?.([...this.#groups])
    process.setegid?.(this.ids.gid)
    process.seteuid?.(this.ids.uid)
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
}
