import { readdir, stat, statfs } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { bytesText } from '../../cluster/text/quantities.ts'
import { directorySize } from '../../pg-tools/directory-size.ts'
import type { Log } from '../../ports/log.ts'
import { peekSystemIdentifier } from '../control-data.ts'
import {
  directoriesOf,
  linkedDirectories,
  moveLinkedDirectories,
  renameAside,
  resolved,
  whyNotMovable,
} from '../data-change/move-aside.ts'
import { removeSynced } from '../data-change/remove.ts'
import { recordWalLinkTarget } from '../data-change/wal-link.ts'
import { processIds } from '../processes/process-table.ts'
import { readSpace } from '../wal/wal-disk.ts'

/*
 * A new copy can fail, or lose its source, so a member's old data are renamed beforehand instead of deleted. With the suffix `.replaced-<time>` the
 * agent deletes them later (replacement.ts). With `.kept-<time>` it never does.
 *
 * Invariant: the links in the renamed data directory show which WAL and tablespace directories have yet to be renamed, so the next agent can finish
 * after a kill at any step, without a marker. The data directory is renamed first, and no copy begins before each link leads to a directory with the
 * same suffix.
 */

const SUFFIX = /^\.(replaced|kept)-\d{8}T\d{9}Z$/
/** A new copy needs this multiple of its size in free space. The margin is for the WAL that is written during the copy. */
const HEADROOM = 1.1
/** A disk counts as full if it has no room for two WAL segments. */
const FULL_BELOW_BYTES = 32 * 2 ** 20

interface OldDirectory {
  readonly path: string
  readonly suffix: string
}

/** Lists the data directories that were set aside, the oldest first. */
export async function oldDirectories(dataDir: string): Promise<readonly OldDirectory[]> {
  const real = await resolved(dataDir)
  const names = await readdir(dirname(real)).catch((): string[] => [])
  return names
    .filter((name) => name.startsWith(basename(real)))
    .map((name) => name.slice(basename(real).length))
    .filter((suffix) => SUFFIX.test(suffix))
    .toSorted((a, b) => (a.slice(a.indexOf('-')) < b.slice(b.indexOf('-')) ? -1 : 1))
    .map((suffix) => ({ path: `${real}${suffix}`, suffix }))
}

/**
 * @param sourceBytes the size of the copy, where it is known
 * @returns why the data cannot stay beside a new copy; `null`: they can
 */
export async function whyOldDataCannotStay(
  dataDir: string,
  sourceBytes: number,
  signal: AbortSignal,
): Promise<string | null> {
  const obstacle = await whyNotMovable(dataDir)
  if (obstacle !== null) return obstacle
  const disks = new Map<number, { readonly place: string; readonly bytes: number }>()
  for (const place of await directoriesOf(dataDir)) {
    const { dev } = await stat(place)
    disks.set(dev, { place, bytes: (disks.get(dev)?.bytes ?? 0) + (await directorySize([place], signal)) })
  }
  // The copy is assumed to spread over the disks as the old data do, and to be no smaller. The sum starts at 1 to avoid a division by zero.
  const oldBytes = [...disks.values()].reduce((sum, { bytes }) => sum + bytes, 1)
  for (const { place, bytes } of disks.values()) {
    const { bavail, bsize } = await statfs(place)
    const needed = bytes * Math.max(1, sourceBytes / oldBytes) * HEADROOM
    if (bavail * bsize < needed)
      return `the disk of ${place} has ${bytesText(bavail * bsize)} free, and a second copy needs ${bytesText(needed)}`
  }
  return null
}

export function oldDataSuffix(kind: 'replaced' | 'kept', wallMs: number): string {
  return `.${kind}-${new Date(wallMs).toISOString().replace(/[-:.]/g, '')}`
}

export async function isDiskFull(dataDir: string): Promise<boolean> {
  const spaces = await Promise.all((await directoriesOf(dataDir)).map(readSpace))
  return spaces.some((space) => space !== null && space.freeBytes < FULL_BELOW_BYTES)
}

/**
 * Renames the data directory, and the WAL and tablespace directories that it links to. The server must not run.
 * @returns the new path of the data directory
 */
export async function setDataAside(
  dataDir: string,
  kind: 'replaced' | 'kept',
  wallMs: number,
  log: Log,
): Promise<string> {
  const suffix = oldDataSuffix(kind, wallMs)
  await recordWalLinkTarget(dataDir, log)
  const moved = await renameAside(dataDir, suffix, 'leave existing')
  await moveLinkedDirectories(moved, dataDir, suffix, 'leave existing')
  return moved
}

/** Moves aside the old WAL and tablespaces that a killed agent had not moved yet. This runs before each copy into an empty data directory. */
export async function finishSettingAside(dataDir: string): Promise<void> {
  const newest = (await oldDirectories(dataDir)).at(-1)
  if (!newest) return
  // The data directory is renamed already. If its path is a link, this gives the link an empty target again.
  await renameAside(dataDir, newest.suffix, 'leave existing')
  await moveLinkedDirectories(newest.path, dataDir, newest.suffix, 'leave existing')
}

/** Limits which old data directories `deleteReplacedData` may delete. */
export interface Deletion {
  /**
   * The system identifier whose old data may be deleted. It defaults to that of the data directory, and is the source's while there is no copy yet.
   */
  readonly system?: string
  /** The system identifier that the same database had before an upgrade or a rollback. */
  readonly former?: string | undefined
  /** If given, only these directories may be deleted. */
  readonly only?: readonly string[]
}

/**
 * Deletes the `.replaced` data of this database. The old data directory is deleted last, so that after a kill the next agent can still follow
 * its links to the old WAL and tablespaces.
 */
export async function deleteReplacedData(
  dataDir: string,
  log: Log,
  because: string,
  { system, former, only }: Deletion = {},
): Promise<void> {
  const wanted = system ?? (await peekSystemIdentifier(dataDir))
  // The WAL and tablespace directories of the present data are never deleted, even if the old data link to them too.
  const inService = await Promise.all((await linkedDirectories(dataDir)).map(({ target }) => resolved(target)))
  for (const { path, suffix } of await oldDirectories(dataDir)) {
    if (!suffix.startsWith('.replaced') || only?.includes(path) === false || (await isCwdOfAnyProcess(path))) continue
    // Old data with another system identifier stay: the cluster may have been created anew while this member looked empty.
    const oldSystem = await peekSystemIdentifier(path)
    if (oldSystem !== null && oldSystem !== wanted && oldSystem !== former) {
      log.warning(
        `The old data in ${path} have another system identifier than the reinitialized member: they stay until you delete them`,
      )
      continue
    }
    log.info(`${because}: removing the old data in ${path}`)
    // The control file goes first, so that no server can start on half-deleted data.
    await removeSynced(join(path, 'global', 'pg_control'))
    for (const { target } of await linkedDirectories(path))
      if (target.endsWith(suffix) && !inService.includes(target)) await removeSynced(target)
    await removeSynced(path)
  }
}

/** Whether a process works in this directory, as it does if a DBA has started a server on the old data to rescue rows. */
async function isCwdOfAnyProcess(directory: string): Promise<boolean> {
  for (const pid of processIds()) if ((await resolved(`/proc/${pid}/cwd`)) === directory) return true
  return false
}
