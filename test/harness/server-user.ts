import { execFileSync } from 'node:child_process'
import { closeSync, constants, fchownSync, fstatSync, openSync } from 'node:fs'

export interface ServerUser {
  readonly name: string
  readonly uid: number
  readonly gid: number
}

/**
 * Returns the user that servers run as, because PostgreSQL refuses to run as root.
 * @returns `null` if this process is not root
 * @throws when this process is root and the user (`MATRIARCH_SERVER_USER`, else `postgres`) does not exist
 */
export function serverUser(): ServerUser | null {
  if (process.getuid?.() !== 0) return null
  const name = process.env['MATRIARCH_SERVER_USER'] ?? 'postgres'
  return { name, uid: idOf(name, '-u'), gid: idOf(name, '-g') }
}

function idOf(name: string, flag: '-u' | '-g'): number {
  try {
    return Number(execFileSync('id', [flag, name], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }))
  } catch {
    throw new Error(
      `servers do not run as root, and there is no user ${name} to run them as: set MATRIARCH_SERVER_USER`,
    )
  }
}

/**
 * Runs file operations as the servers' user. That user's folders may contain symlinks to files that only root may
 * change, and root must not follow them.
 */
export function asUser<T>(user: ServerUser | null, work: () => T): T {
  if (!user) return work()
  const groups = process.getgroups?.() ?? []
  process.setgroups?.([user.gid])
  process.setegid?.(user.gid)
  process.seteuid?.(user.uid)
  try {
    return work()
  } finally {
    process.seteuid?.(0)
    process.setegid?.(0)
    process.setgroups?.(groups)
  }
}

/** Changes the owner of files and folders to the servers' user. @throws for a symlink, or a file with a second hard link */
export function giveTo(user: ServerUser | null, ...paths: readonly string[]): void {
  if (!user) return
  for (const path of paths) {
    const file = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
    try {
      const found = fstatSync(file)
      if (found.isFile() && found.nlink > 1) throw new Error(`${path} has a second name (a hard link)`)
      fchownSync(file, user.uid, user.gid)
    } finally {
      closeSync(file)
    }
  }
}
