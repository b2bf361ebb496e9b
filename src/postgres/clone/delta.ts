/*
 * The replica method of `backups --setup --replicas-from-backup` can reuse old files, because pgBackRest checks each against the backup's checksum.
 * It does so only with data that would be deleted anyway. `keep_data` is not used for this, because it would keep old data from being set aside.
 */
import { lstat, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { BackupPlan } from '../../cluster/settings/backup-plan.ts'
import { BUNDLED_BYTES } from '../../pg-tools/managed-command.ts'
import { linkedDirectories } from '../data-change/move-aside.ts'
import { removeSynced } from '../data-change/remove.ts'

/** Whether `backups --setup` has written this command. A user's own command is run as it is. */
export function isManagedRestore(command: string, plan: BackupPlan | null): boolean {
  return plan?.storageId !== undefined && command.replace(/ --stanza=\S+ restore$/, '') === plan.command.join(' ')
}

/**
 * Deletes a data directory except for the files with which a delta restore begins.
 * @returns `false` if the directory is of no use for that, and has to be removed as usual
 */
export async function reduceToLargeFiles(dataDir: string): Promise<boolean> {
  const isOwnFile = async (name: string, minimumBytes: number): Promise<boolean> => {
    const file = await lstat(join(dataDir, name))
    // pgBackRest writes into the file, which must not change the data of before an upgrade through a hard link.
    return file.isFile() && file.nlink === 1 && file.size > minimumBytes
  }
  const reduce = async (folder: string): Promise<void> => {
    for (const entry of await readdir(join(dataDir, folder), { withFileTypes: true })) {
      const name = join(folder, entry.name)
      if (entry.isDirectory() && /^base(?:\/\d+)?$/.test(name)) await reduce(name)
      else if (name !== 'PG_VERSION' && !(folder !== '' && (await isOwnFile(name, BUNDLED_BYTES))))
        await rm(join(dataDir, name), { recursive: true, force: true })
    }
  }
  try {
    const isPlain = (await lstat(dataDir)).isDirectory() && (await linkedDirectories(dataDir)).length === 0
    // pgBackRest makes a delta restore only where it finds PG_VERSION.
    if (!isPlain || !(await isOwnFile('PG_VERSION', 0))) return false
    // pg_control goes first, so that the remains of an interrupted run are not taken for a database.
    await removeSynced(join(dataDir, 'global', 'pg_control'))
    await reduce('')
    return true
  } catch {
    return false
  }
}
