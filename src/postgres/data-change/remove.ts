import { lstat, readdir, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Log } from '../../ports/log.ts'
import { errorText, exists, syncDirectory } from '../files.ts'
import { linkedDirectories, moveDataDirectoryAside } from './move-aside.ts'
import { recordWalLinkTarget } from './wal-link.ts'

/**
 * Deletes a data directory with everything that belongs to it (spec postgres.md 5.6). Where the operating system
 * refuses, it is moved aside instead. @throws where that fails too
 */
export async function removeDataDirectory(dataDir: string, log: Log): Promise<void> {
  log.info(`The data in ${dataDir} are being deleted`)
  try {
    if ((await exists(dataDir)) && (await lstat(dataDir)).isDirectory()) {
      await recordWalLinkTarget(dataDir, log)
      // pg_control goes first, so that the remains of an interrupted removal are not taken for a database.
      await removeSynced(join(dataDir, 'global', 'pg_control'))
      for (const { link, target } of await linkedDirectories(dataDir))
        await removeSynced(target).catch((error: unknown) => {
          if (!dirname(link).endsWith('pg_tblspc')) throw error
          log.warning(`Could not remove tablespace ${target}: ${errorText(error)}`)
        })
    }
    await removeSynced(dataDir)
  } catch (error) {
    log.error(`The data in ${dataDir} could not be deleted: ${errorText(error)}`)
    await moveDataDirectoryAside(dataDir, log)
  }
}

/** Removes a file or directory durably. A mount point, or a directory whose parent the agent cannot write to, is only emptied. */
export async function removeSynced(path: string): Promise<void> {
  if (!(await exists(path))) return
  try {
    await rm(path, { recursive: true, force: true })
  } catch (error) {
    if (!(await lstat(path)).isDirectory()) throw error
    for (const name of await readdir(path))
      await rm(join(path, name), { recursive: true, force: true }).catch((refusal: unknown) => {
        if (name !== 'lost+found') throw refusal
      })
    return syncDirectory(path)
  }
  await syncDirectory(dirname(path))
}
