import { randomBytes } from 'node:crypto'
import { lstat, open, rename, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { ForeignFileError, isOurs } from './own-file.ts'
import { withPath } from './write.ts'

/** A rename over another user's file or folder fails with one of these codes. */
const IN_THE_WAY = new Set(['EACCES', 'EPERM', 'EISDIR'])

/**
 * Replaces a file atomically, so that a reader, or a machine after a power failure, sees either the old file or the new one. The old file
 * is never written to, and a link is replaced instead of followed. That makes it safe for secrets in any folder.
 * @param owner the file's owner, when root writes it for another user
 * @throws ForeignFileError where another user's file is in the way and cannot be replaced, as in `/tmp`
 */
export async function putFile(
  path: string,
  text: string | Uint8Array,
  mode: number,
  owner?: { readonly uid: number; readonly gid: number },
): Promise<void> {
  const temporary = join(dirname(path), `.${basename(path)}.${randomBytes(6).toString('hex')}.tmp`)
  try {
    const file = await open(temporary, 'wx', mode)
    try {
      // The umask may have cleared some bits of the mode.
      await file.chmod(mode)
      if (owner) await file.chown(owner.uid, owner.gid)
      await file.writeFile(text)
      await file.sync()
    } finally {
      await file.close()
    }
    await rename(temporary, path)
  } catch (error) {
    await rm(temporary, { force: true }).catch(() => undefined)
    const found = await lstat(path).catch(() => null)
    if (!found || isOurs(found) || !IN_THE_WAY.has((error as NodeJS.ErrnoException).code ?? ''))
      throw withPath(error, path)
    throw new ForeignFileError(path, `belongs to another user (uid ${found.uid}) and cannot be replaced`)
  }
}
