/*
 * From PostgreSQL 19 on, a subscription with `retain_dead_tuples` makes a slot on its primary. Only the server may advance or drop
 * it, and a standby does neither. Through `hot_standby_feedback`, a former primary that kept it would hold back VACUUM on the next
 * primary for ever.
 */
import { rename } from 'node:fs/promises'
import { join } from 'node:path'
import { exists } from '../files.ts'
import { dataDirectoryVersion } from '../version.ts'

const CONFLICT_SLOT = 'pg_conflict_detection'
/** Before this version a user may have a slot with the name of the conflict slot. */
const RESERVED_FROM = 190000

/** A condition on pg_replication_slots that leaves out the server's own slot for `retain_dead_tuples`. */
export const NOT_THE_SERVERS_SLOT = `(slot_name <> '${CONFLICT_SLOT}' OR pg_catalog.current_setting('server_version_num')::int < ${RESERVED_FROM})`

const folderOf = (dataDir: string): string => join(dataDir, 'pg_replslot', CONFLICT_SLOT)

export async function hasConflictSlot(dataDir: string): Promise<boolean> {
  return (await exists(folderOf(dataDir))) && dataDirectoryVersion(dataDir) >= RESERVED_FROM
}

/** The server must be stopped. PostgreSQL begins the drop of a slot with the same rename, and deletes such a folder when it starts. */
export async function dropConflictSlot(dataDir: string): Promise<void> {
  if (await hasConflictSlot(dataDir)) await rename(folderOf(dataDir), `${folderOf(dataDir)}.tmp`)
}
