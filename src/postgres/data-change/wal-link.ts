import { readlink, rm } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { readOwn } from '../../files/own-file.ts'
import { putFile } from '../../files/put-file.ts'
import type { Log } from '../../ports/log.ts'
import { errorText, isInside, syncDirectory } from '../files.ts'

/*
 * If pg_wal is a link to another disk, its target is often in no configuration. A new copy must put its WAL there again. So the target is recorded in
 * a file beside the data directory, from the removal of the old data until a copy succeeds, which may take several attempts and several agents.
 */

const PATH_MAX = 4096

function recordPath(dataDir: string): string {
  return join(dirname(dataDir), `.${basename(dataDir)}.waldir`)
}

/** Where `pg_wal` of the removed data led; `null`: there is no record. */
export function recordedWalLinkTarget(dataDir: string): Promise<string | null> {
  return readOwn(recordPath(dataDir), PATH_MAX).catch(() => null)
}

async function linkTarget(dataDir: string): Promise<string | null> {
  const target = await readlink(join(dataDir, 'pg_wal')).catch(() => null)
  return target && resolve(dataDir, target)
}

/** Records where `pg_wal` leads, if that is outside the data directory. Call this before the data directory is removed or renamed. */
export async function recordWalLinkTarget(dataDir: string, log: Log): Promise<void> {
  const target = await linkTarget(dataDir)
  if (target === null || isInside(target, dataDir)) return
  await putFile(recordPath(dataDir), target, 0o600)
    .then(() => syncDirectory(dirname(dataDir)))
    .catch((error: unknown) =>
      log.warning(
        `pg_wal is a link to ${target}. Reinitializing keeps it only with waldir in postgresql.basebackup: ${errorText(error)}`,
      ),
    )
}

/** Removes the record, and warns if the new copy has no link. Call this after a copy has succeeded, whichever method has made it. */
export async function clearWalLinkRecord(dataDir: string, log: Log): Promise<void> {
  const target = await recordedWalLinkTarget(dataDir)
  if (target === null) return
  if ((await linkTarget(dataDir)) === null)
    log.warning(`pg_wal was a link to ${target}, but the reinitialized member has its WAL in the data directory`)
  await rm(recordPath(dataDir), { force: true })
}
