/** The user who plants files in tests. This is `nobody` on every Linux. */
const STRANGER = 65534
/** The user that the code under test runs as, when root's rights would hide what is tested. */
const SERVER_USER = 65533

/** Only root can make files of other users. */
export const needsRoot = process.geteuid?.() === 0 ? false : 'only root can make files of other users'

/** Runs `work` as another user, who then owns the files that it creates. */
export function asStranger<T>(work: () => Promise<T>): Promise<T> {
  return as(STRANGER, work)
}

/** Runs `work` without root's rights, which override the sticky bit and file modes. */
export function asServerUser<T>(work: () => Promise<T>): Promise<T> {
  return as(SERVER_USER, work)
}

async function as<T>(uid: number, work: () => Promise<T>): Promise<T> {
  process.setegid?.(uid)
  process.seteuid?.(uid)
  try {
    return await work()
  } finally {
    process.seteuid?.(0)
    process.setegid?.(0)
  }
}
