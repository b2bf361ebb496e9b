import { randomUUID } from 'node:crypto'
import { mkdir, readdir, realpath, rm, writeFile } from 'node:fs/promises'
import { join, normalize } from 'node:path'
import type { PostgresqlConfig } from '../../config/types.ts'
import type { Log } from '../../ports/log.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { askUpstream } from '../connection/upstream.ts'
import type { Context } from '../context.ts'
import { renameAside } from '../data-change/move-aside.ts'
import { removeSynced } from '../data-change/remove.ts'
import { recordedWalLinkTarget } from '../data-change/wal-link.ts'
import { errorText, unusedDirectories } from '../files.ts'
import { processIds } from '../processes/process-table.ts'
import { newWalDirectoryPath } from '../wal/wal-place.ts'

/*
 * A "place" is a tablespace or WAL directory outside the data directory. pg_basebackup writes tablespaces first, to the paths that they have at the
 * source, and the links to them last. An interrupted run leaves them behind, and the next run refuses directories that are not empty. So the agent
 * records before the copy which directories were empty: what they contain afterwards belongs to that copy alone.
 *
 * Such a directory can also outlive a data directory that was lost or removed by hand. It then blocks a new copy, and is renamed to `<name>.failed`.
 * Only the latest such directory is kept.
 */

/** What PostgreSQL makes in a tablespace: `PG_15_202209061`. */
const VERSION_FOLDER = /^PG_\d+(?:\.\d+)?_\d+$/
/** The entries of `pg_wal`: segments (also partial ones), history files, backup history files, subdirectories and the agent's own files. */
const WAL_ENTRY =
  /^(?:[0-9A-F]{24}(?:\.partial|\.[0-9A-F]{8}\.backup)?|[0-9A-F]{8}\.history|archive_status|summaries|xlogtemp\.\d+|pgsql_tmp\.matriarch_\w+)$/

/** The WAL directory that the options of pg_basebackup name; `null`: it is in the data directory. */
export function walDirectoryOf(args: readonly string[]): string | null {
  const option = args.findLast((arg) => arg.startsWith('--waldir=/'))
  return option === undefined ? null : normalize(option.slice(option.indexOf('=') + 1))
}

/**
 * Sets leftover WAL and tablespace directories aside, because pg_basebackup with these `args` needs them empty. The
 * tablespaces are left out if none of the agent's users may query the source for them.
 * @returns the directories outside the data directory that only this copy writes to
 */
export async function prepareOutsideDirectories(
  context: Context,
  upstream: Upstream | null,
  args: readonly string[],
  signal: AbortSignal,
): Promise<readonly string[]> {
  const wal = walDirectoryOf(args)
  if (wal !== null) await setOldWalAside(wal, context.log)
  const mappedPaths = new Map(args.flatMap(mappingOf))
  const rows = (await askUpstream(context, upstream, { sql: TABLESPACES }, signal)) ?? []
  const tablespaces = rows.flatMap(({ place }) =>
    typeof place === 'string' && place.startsWith('/') ? [mappedPaths.get(place) ?? place] : [],
  )
  for (const place of tablespaces) await setOldTablespaceAside(context, upstream, place, signal)
  return unusedDirectories([...tablespaces, ...(wal === null ? [] : [wal])])
}

/** `--tablespace-mapping=OLD=NEW`; a `=` within a path is written `\=`. */
function mappingOf(arg: string): [string, string][] {
  const found = /^--tablespace-mapping=((?:\\=|[^=])+)=((?:\\=|[^=])+)$/.exec(arg)
  const [from, to] = (found?.slice(1) ?? []).map((path) => normalize(path.replaceAll('\\=', '=')))
  return from === undefined || to === undefined ? [] : [[from, to]]
}

const TABLESPACES = `SELECT pg_catalog.pg_tablespace_location(oid) AS place FROM pg_catalog.pg_tablespace WHERE spcname NOT IN ('pg_default', 'pg_global')`

/** Removes what a copy left in directories that were empty before it. Files of a kind that no copy makes stay. */
export async function emptyOutsideDirectories(places: readonly string[], log: Log): Promise<void> {
  for (const place of places) {
    const entries = await readdir(place).catch((): string[] => [])
    const copied = entries.filter((name) => VERSION_FOLDER.test(name) || WAL_ENTRY.test(name))
    if (copied.length > 0) log.info(`Removing what an unfinished copy left in ${place}`)
    for (const name of copied) await removeSynced(join(place, name))
  }
}

/**
 * The WAL directory of this member outlives a data directory that was lost or removed by hand, and pg_basebackup wants it empty.
 * It may hold the last transactions of a former primary: it is moved to `<name>.failed`, not deleted.
 */
export async function setOldWalAside(wal: string, log: Log): Promise<void> {
  if (await isLeftOver(wal, WAL_ENTRY)) await setAside(wal, 'WAL', log)
}

/**
 * Sets a leftover tablespace aside. Its path comes from the source server, so the agent first proves that the source does not use this very
 * directory.
 */
export async function setOldTablespaceAside(
  context: Context,
  upstream: Upstream | null,
  place: string,
  signal: AbortSignal,
): Promise<void> {
  if (!(await isLeftOver(place, VERSION_FOLDER))) return
  // On shared storage, or in another container of this host, the source's processes cannot be seen. So the agent writes a test file, which the source
  // would see if the directory were its own.
  const testFile = `.matriarch-${randomUUID()}`
  try {
    await writeFile(join(place, testFile), '', { flag: 'wx' })
    const seen = await askUpstream(context, upstream, { sql: SEES_FILE, parameters: [testFile] }, signal)
    await rm(join(place, testFile))
    // No row means that the source sees the file in none of its tablespaces. Without an answer (`null`) nothing is proven.
    if (seen?.length === 0) await setAside(place, 'a tablespace', context.log)
    else context.log.error(`${place} is left as it is: it may be the tablespace of the source itself`)
  } catch (error) {
    context.log.error(`${place} holds a tablespace, and cannot be set aside: ${errorText(error)}`)
  }
}

const SEES_FILE = `SELECT oid FROM pg_tablespace WHERE (pg_stat_file('pg_tblspc/' || oid || '/' || $1, true)).size IS NOT NULL`

/** A directory is left over only if no running server uses it, and it holds nothing but what PostgreSQL puts there. */
async function isLeftOver(place: string, entry: RegExp): Promise<boolean> {
  const entries = await readdir(place).catch((): string[] => [])
  return entries.length > 0 && entries.every((name) => entry.test(name)) && !(await isInUse(place))
}

/**
 * Renames a directory that blocks a new copy to `<name>.failed`, and deletes an earlier directory of that name (`replace`). The renaming fails for a
 * mount point or below a read-only parent, and the DBA must then empty it.
 */
async function setAside(place: string, what: string, log: Log): Promise<void> {
  try {
    const aside = await renameAside(place, '.failed', 'replace')
    log.warning(`${place} holds ${what} of a data directory that is gone: renamed to ${aside}`)
  } catch (error) {
    log.error(`${place} holds ${what} of a data directory that is gone, and could not be renamed: ${errorText(error)}`)
  }
}

/** Whether a running server uses this directory. A server works in its data directory, whose links show where its WAL and tablespaces are. */
async function isInUse(place: string): Promise<boolean> {
  const real = await realpath(place)
  for (const pid of processIds()) {
    const oids = await readdir(`/proc/${pid}/cwd/pg_tblspc`).catch((): string[] => [])
    for (const link of ['pg_wal', ...oids.map((oid) => `pg_tblspc/${oid}`)])
      if ((await realpath(`/proc/${pid}/cwd/${link}`).catch(() => null)) === real) return true
  }
  return false
}

/**
 * The option of pg_basebackup that puts the WAL into `wal_dir`, or, without that setting, into the directory that `pg_wal` linked to before; none if
 * the copy would fail with it. In that case it warns, and the copy goes ahead.
 */
export async function waldirArguments(
  { dataDir, walDir }: Pick<PostgresqlConfig, 'dataDir' | 'walDir'>,
  log: Log,
): Promise<readonly string[]> {
  // A `wal_dir` that cannot be used is ignored here, and reported when the copied server starts.
  const target = await (walDir === null
    ? recordedWalLinkTarget(dataDir)
    : newWalDirectoryPath(dataDir, walDir, log).catch(() => null))
  if (target === null) return []
  try {
    await setOldWalAside(target, log)
    await mkdir(target, { recursive: true, mode: 0o700 })
    if ((await readdir(target)).length === 0) return [`--waldir=${target}`]
    log.warning(`pg_basebackup cannot put the WAL into ${target}: the directory is not empty`)
  } catch (error) {
    log.warning(`pg_basebackup cannot put the WAL into ${target}: ${errorText(error)}`)
  }
  return []
}
