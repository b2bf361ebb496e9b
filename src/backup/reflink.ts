/*
 * On XFS and Btrfs a file can share its blocks with another until either is changed. A copy on a member's host begins with such files, and
 * pgBackRest then fetches only those that differ from the backup's checksums. A plain copy would not pay: it reads, writes and reads again what a
 * download writes once, on the disk that the member needs.
 */
import { constants, copyFile, lstat, readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { makeFolder } from '../pg-tools/copy.ts'
import { BUNDLED_BYTES } from '../pg-tools/managed-command.ts'

/**
 * Reflinks the large relation files that the member has not written since `unchangedSinceMs`. The others would be fetched anyway, and sharing their
 * blocks would slow the member's writes.
 * @returns whether `into` now has files, and so needs a delta restore
 */
export async function reflinkUnchangedFiles(
  liveDir: string,
  into: string,
  unchangedSinceMs: number,
  signal: AbortSignal,
): Promise<boolean> {
  const reflink = (name: string): Promise<boolean> =>
    copyFile(join(liveDir, name), join(into, name), constants.COPYFILE_FICLONE_FORCE).then(
      () => true,
      () => false,
    )
  const namesIn = async (folder: string): Promise<readonly string[]> =>
    (await readdir(join(liveDir, folder)).catch(() => [])).map((name) => join(folder, name))
  // pgBackRest makes a delta restore only where it finds this file. A failure shows that there are no reflinks between the two directories.
  if (!(await reflink('PG_VERSION'))) return false
  for (const database of await namesIn('base'))
    for (const name of await namesIn(database)) {
      if (signal.aborted) return true
      const file = await lstat(join(liveDir, name)).catch(() => null)
      if (!file?.isFile() || file.size <= BUNDLED_BYTES || file.mtimeMs > unchangedSinceMs) continue
      await makeFolder(dirname(join(into, name)))
      await reflink(name)
    }
  return true
}
