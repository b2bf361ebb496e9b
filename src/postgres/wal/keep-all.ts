/**
 * A standby recycles WAL that it has left unarchived as a primary. So while such WAL is only in `pg_wal`, a marker there gives the standby the
 * greatest `wal_keep_size`. The marker is written before the standby starts, and removed once that WAL is archived or saved.
 */
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { exists } from '../files.ts'

/** pg_basebackup and pg_rewind do not copy files with this prefix. */
const MARKER = 'pgsql_tmp.matriarch_unarchived'

/** The greatest `wal_keep_size` that every build accepts, in MB. Used as `wal_keep_segments` before PostgreSQL 13, it keeps even more WAL. */
export const KEEP_ALL = String(2 ** 21 - 1)

export function walKeepParameter(major: number): string {
  return major >= 13 ? 'wal_keep_size' : 'wal_keep_segments'
}

export function keepsAllWal(wal: string): Promise<boolean> {
  return exists(join(wal, MARKER))
}

export function setKeepsAllWal(wal: string, keepsAll: boolean): Promise<void> {
  return keepsAll ? writeFile(join(wal, MARKER), '') : rm(join(wal, MARKER), { force: true })
}
