import { randomUUID } from 'node:crypto'
import { mkdir, readdir, realpath, rename, rm, writeFile } from 'node:fs/promises'
import { join, normalize } from 'node:path'
import type { Log } from '../../ports/log.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { askUpstream } from '../ask-upstream.ts'
import type { Context } from '../context.ts'
import { errorCode, errorText } from '../files.ts'
import { processIds } from '../process-table.ts'

/*
 * pg_basebackup writes tablespaces first, to the paths that they have at the source, and the links to them last. One that is cut
 * off leaves them behind, and does not begin again before they are empty. So it is remembered before the copy begins which
 * places were free: what lies there afterwards is of that copy alone.
 */

/** What PostgreSQL makes in a tablespace: `PG_15_202209061`. */
const VERSION_FOLDER = /^PG_\d+(?:\.\d+)?_\d+$/
/** What lies in `pg_wal`: segments, also unfinished ones, histories, labels of backups, and folders. */
const WAL_ENTRY =
  /^(?:[0-9A-F]{24}(?:\.partial|\.[0-9A-F]{8}\.backup)?|[0-9A-F]{8}\.history|archive_status|summaries|xlogtemp\.\d+)$/

/** The WAL directory that the options of pg_basebackup name; `null`: it is in the data directory. */
export function walDirectoryOf(args: readonly string[]): string | null {
  const option = args.findLast((arg) => /^--(?:wal|xlog)dir=\//.test(arg))
  return option === undefined ? null : normalize(option.slice(option.indexOf('=') + 1))
}

/** Where a copy will put the tablespaces of its source. None if the source lets none of our users ask for them. */
export async function tablespacePlaces(
  context: Context,
  upstream: Upstream | null,
  args: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const moved = new Map(args.flatMap(mappingOf))
  const rows = (await askUpstream(context, upstream, { sql: TABLESPACES }, signal)) ?? []
  return rows.flatMap(({ place }) =>
    typeof place === 'string' && place.startsWith('/') ? [moved.get(place) ?? place] : [],
  )
}

/** Those that are empty or missing now. */
export async function freePlaces(places: readonly string[]): Promise<string[]> {
  const free: string[] = []
  for (const place of places) {
    const entries = await readdir(place).catch((error: unknown) => (errorCode(error) === 'ENOENT' ? [] : null))
    if (entries?.length === 0) free.push(place)
  }
  return free
}

/** `--tablespace-mapping=OLD=NEW`; a `=` within a path is written `\=`. */
function mappingOf(arg: string): [string, string][] {
  const found = /^--tablespace-mapping=((?:\\=|[^=])+)=((?:\\=|[^=])+)$/.exec(arg)
  const [from, to] = (found?.slice(1) ?? []).map((path) => normalize(path.replaceAll('\\=', '=')))
  return from === undefined || to === undefined ? [] : [[from, to]]
}

const TABLESPACES = `SELECT pg_catalog.pg_tablespace_location(oid) AS place FROM pg_catalog.pg_tablespace WHERE spcname NOT IN ('pg_default', 'pg_global')`

/** Removes what a copy left in places that were free before it. Anything that no copy makes stays. */
export async function emptyPlaces(places: readonly string[], log: Log): Promise<void> {
  for (const place of places) {
    const entries = await readdir(place).catch((): string[] => [])
    const copied = entries.filter((name) => VERSION_FOLDER.test(name) || WAL_ENTRY.test(name))
    if (copied.length > 0) log.info(`Removing what an unfinished copy left in ${place}`)
    for (const name of copied)
      await rm(join(place, name), { recursive: true, force: true }).catch((error: unknown) =>
        log.warning(`Could not remove ${join(place, name)}: ${errorText(error)}`),
      )
  }
}

/**
 * The WAL directory of this member outlives a data directory that was lost or removed by hand, and pg_basebackup wants it empty.
 * It may hold the last transactions of a former primary: it is moved to `<name>.failed`, not deleted.
 */
export async function setOldWalAside(wal: string, log: Log): Promise<void> {
  if (await isLeftOver(wal, WAL_ENTRY)) await setAside(wal, 'WAL', log)
}

/** The same for a tablespace. Its path comes from the source, so it is first proved not to be the source's own directory. */
export async function setOldTablespaceAside(
  context: Context,
  upstream: Upstream | null,
  place: string,
  signal: AbortSignal,
): Promise<void> {
  if (!(await isLeftOver(place, VERSION_FOLDER))) return
  // On shared storage, or in another container of this host, the source's processes cannot be seen. But it would see this file.
  const marker = `.matriarch-${randomUUID()}`
  try {
    await writeFile(join(place, marker), '', { flag: 'wx' })
    const seen = await askUpstream(context, upstream, { sql: SEES_FILE, parameters: [marker] }, signal)
    await rm(join(place, marker))
    if (seen?.length === 0) await setAside(place, 'a tablespace', context.log)
    else context.log.error(`${place} is left as it is: it may be the tablespace of the source itself`)
  } catch (error) {
    context.log.error(`${place} holds a tablespace, and cannot be set aside: ${errorText(error)}`)
  }
}

const SEES_FILE = `SELECT oid FROM pg_tablespace WHERE (pg_stat_file('pg_tblspc/' || oid || '/' || $1, true)).size IS NOT NULL`

async function isLeftOver(place: string, entry: RegExp): Promise<boolean> {
  const entries = await readdir(place).catch((): string[] => [])
  return entries.length > 0 && entries.every((name) => entry.test(name)) && !(await isInUse(place))
}

async function setAside(place: string, what: string, log: Log): Promise<void> {
  try {
    // Not a link to it: the copy would then land on the disk of the link.
    const real = await realpath(place)
    const aside = `${real}.failed`
    await rm(aside, { recursive: true, force: true })
    await rename(real, aside)
    if (real !== place) await mkdir(real, { mode: 0o700 })
    log.warning(`${place} holds ${what} of a data directory that is gone: renamed to ${aside}`)
  } catch (error) {
    log.error(`${place} holds ${what} of a data directory that is gone, and could not be renamed: ${errorText(error)}`)
  }
}

/** A server works in its data directory: the links there tell where its WAL and its tablespaces are. */
async function isInUse(place: string): Promise<boolean> {
  const real = await realpath(place)
  for (const pid of processIds()) {
    const oids = await readdir(`/proc/${pid}/cwd/pg_tblspc`).catch((): string[] => [])
    for (const link of ['pg_wal', ...oids.map((oid) => `pg_tblspc/${oid}`)])
      if ((await realpath(`/proc/${pid}/cwd/${link}`).catch(() => null)) === real) return true
  }
  return false
}
