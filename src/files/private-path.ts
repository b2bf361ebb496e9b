import { lstat, mkdtemp, readdir } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { ForeignFileError } from './own-file.ts'
import { checkOwnFolder, ownFolder } from './own-folder.ts'

/** Another user can create any number of folders with a matching name, so the search is limited. */
const FOLDERS_CHECKED_MAX = 1000

export interface PrivateFilePath {
  readonly path: string
  /** Why the usual folder cannot be used, or `null` if it can. Another user has no honest reason to take that name. */
  readonly obstacle: string | null
}

/**
 * Chooses the path of a file that a later process must find again, below a world-writable folder such as `/dev/shm` or `/tmp`. The file
 * goes into the private folder `matriarch-UID`. If another user has taken that name, the folder gets an unpredictable suffix, and the next
 * process recognizes it by the file in it.
 */
export async function privateFilePath(base: string, file: string): Promise<PrivateFilePath> {
  const usual = usualFolder(base)
  const random = await randomFolders(usual)
  let obstacle: string | null = null
  const known = await ownFolder(usual).catch((error: unknown) => {
    if (!(error instanceof ForeignFileError)) throw error
    obstacle = error.message
    return null
  })
  for (const folder of random) if (await isThere(join(folder, file))) return { path: join(folder, file), obstacle }
  const folder = known ?? random[0] ?? (await mkdtemp(`${usual}-`))
  return { path: join(folder, file), obstacle }
}

/** @param uid the owner, which is this process's user by default */
export function usualFolder(base: string, uid = process.geteuid?.() ?? 0): string {
  return join(base, `matriarch-${uid}`)
}

/** Lists our folders with a random suffix, which were created because the usual name was taken. */
async function randomFolders(usual: string): Promise<readonly string[]> {
  const names = (await readdir(dirname(usual)).catch(() => [])).filter((name) => name.startsWith(`${basename(usual)}-`))
  const folders: string[] = []
  for (const name of names.slice(0, FOLDERS_CHECKED_MAX)) {
    const folder = await checkOwnFolder(join(dirname(usual), name)).catch(() => null)
    if (folder !== null) folders.push(folder)
  }
  return folders
}

async function isThere(path: string): Promise<boolean> {
  return lstat(path).then(
    () => true,
    () => false,
  )
}
