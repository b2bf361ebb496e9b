import { open } from 'node:fs/promises'
import { onFile } from './write.ts'

/** Makes renames, creations and deletions in a directory survive a power failure. Given a file, it syncs its contents. */
export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r')
  try {
    await onFile(path, directory.sync())
  } finally {
    await directory.close()
  }
}
