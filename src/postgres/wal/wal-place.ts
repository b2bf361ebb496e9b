/*
 * Keeps `pg_wal` in `postgresql.wal_dir`. Whatever made the data directory (initdb, a restore, a replica method, an upgrade), its WAL
 * is moved there before PostgreSQL starts.
 *
 * Invariants:
 * - Two data directories never share a WAL directory. Each WAL directory gets a random name, so the WAL of a data directory that was lost or set
 *   aside is neither used nor deleted, and on another member's volume the link leads nowhere.
 * - The original is whole until `pg_wal` is a link to a whole copy that is on disk. Up to that rename, a crash undoes the move.
 */

import { randomBytes } from 'node:crypto'
import {
  chmod,
  copyFile,
  lstat,
  mkdir,
  readdir,
  readlink,
  realpath,
  rename,
  rm,
  rmdir,
  stat,
  symlink,
  utimes,
} from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { bytesText } from '../../cluster/text/quantities.ts'
import { SEGMENT_NAME } from '../../cluster/wal/wal-segment.ts'
import { directorySize } from '../../pg-tools/directory-size.ts'
import type { Context } from '../context.ts'
import { removeSynced } from '../data-change/remove.ts'
import { dataDirectoryModes, entriesOf, errorText, exists, isInside, syncDirectory } from '../files.ts'
import { RESERVE_FILE, readSpace } from './wal-disk.ts'

/** The headroom is for the first segments that the server writes. */
const HEADROOM_BYTES = 64 * 2 ** 20
const ARCHIVE_STATUS = 'archive_status'
const WAL_DIRECTORY_NAME = /^pg_wal-[0-9a-f]{8}$/

/** `link` (pg_wal.next) points to the copy while that is made, and is then renamed to `wal` (pg_wal). The old pg_wal becomes `original`. */
function pathsIn(dataDir: string): Readonly<Record<'wal' | 'link' | 'original', string>> {
  const wal = join(dataDir, 'pg_wal')
  return { wal, link: `${wal}.next`, original: `${wal}.moved` }
}

/**
 * Moves `pg_wal` into `wal_dir` if it is not there yet. It is called before each start, while no process of the server runs. A move that fails is
 * reported, and the server starts with its WAL where it is.
 * @throws when the server must not start
 */
export async function moveWalToWalDir(
  { config, log, problems }: Pick<Context, 'config' | 'log' | 'problems'>,
  signal: AbortSignal,
): Promise<void> {
  const { dataDir, walDir } = config().postgresql
  await finishOrUndoWalMove(dataDir)
  const { wal } = pathsIn(dataDir)
  let obstacle: string | null = null
  if (walDir !== null && (await lstat(wal)).isSymbolicLink()) {
    const real = await requireWalBehindLink(dataDir)
    const isThere = isInside(real, await realpath(walDir).catch(() => walDir))
    if (!isThere) obstacle = `it is a link to ${real}. Reinitializing this member puts it in the right place`
  } else if (walDir !== null) {
    obstacle = await move(dataDir, walDir, log, signal).then(() => null, errorText)
    await finishOrUndoWalMove(dataDir)
  }
  problems.report('wal_dir_unused', obstacle ? { walDir: String(walDir), obstacle } : null, (text) => log.error(text))
}

/**
 * Checks that the directory to which the link `pg_wal` leads has WAL. With an empty `pg_wal`, a standby would fetch the leader's WAL, and replay it
 * over pages that its own lost WAL may have changed.
 * @returns where the link leads
 * @throws when there is no WAL
 */
async function requireWalBehindLink(dataDir: string): Promise<string> {
  const { wal } = pathsIn(dataDir)
  const names = await entriesOf(wal)
  // A restored base backup may have no segment yet, because it fetches its WAL from the archive.
  const isRestored = names.includes(ARCHIVE_STATUS) && (await exists(join(dataDir, 'backup_label')))
  if (isRestored || names.some((name) => SEGMENT_NAME.test(name))) return realpath(wal)
  throw new Error(
    `its WAL in ${await readlink(wal)} is missing. Mount this member's own WAL volume. If it is lost, reinitialize this member once another one leads`,
  )
}

/**
 * A new directory name in `walDir`. Empty directories there, as a failed copy leaves them, are removed.
 * @throws where `walDir` is missing: it is never created, since its volume may not be mounted
 */
export async function newWalDirectoryPath(dataDir: string, walDir: string, log: Context['log']): Promise<string> {
  const [data, volume] = await Promise.all([realpath(dataDir).catch(() => dataDir), realpath(walDir)])
  if (volume === data || isInside(volume, data)) throw new Error('that is within the data directory')
  for (const name of (await readdir(walDir)).filter((one) => WAL_DIRECTORY_NAME.test(one)))
    await rmdir(join(walDir, name)).catch(() =>
      log.warning(
        `${join(walDir, name)} holds the WAL of another data directory, and stays. Delete it when those data are gone for good`,
      ),
    )
  return join(walDir, `pg_wal-${randomBytes(4).toString('hex')}`)
}

async function move(dataDir: string, walDir: string, log: Context['log'], signal: AbortSignal): Promise<void> {
  const { wal, link, original } = pathsIn(dataDir)
  const place = await newWalDirectoryPath(dataDir, walDir, log)
  const bytes = await directorySize([wal], signal)
  const space = await readSpace(walDir)
  if (space && space.freeBytes < bytes + HEADROOM_BYTES)
    throw new Error(
      `it needs ${bytesText(bytes + HEADROOM_BYTES)}, and ${bytesText(space.freeBytes)} are free. The next start of PostgreSQL tries again`,
    )
  const { directory: mode } = await dataDirectoryModes(dataDir)
  log.info(`Moving ${bytesText(bytes)} of WAL to ${place}`)
  await symlink(place, link)
  await syncDirectory(dataDir)
  await copyToDisk(wal, place, mode, signal)
  await syncDirectory(dirname(place))
  await rename(wal, original)
  await syncDirectory(dataDir)
  await rename(link, wal)
  await syncDirectory(dataDir)
}

async function copyToDisk(from: string, to: string, mode: number, signal: AbortSignal): Promise<void> {
  await mkdir(to, { recursive: true })
  await chmod(to, mode)
  for (const name of await readdir(from)) {
    signal.throwIfAborted()
    // This file only reserves space on the WAL disk.
    if (name === RESERVE_FILE) continue
    const [source, copy] = [join(from, name), join(to, name)]
    const found = await stat(source)
    if (found.isDirectory()) await copyToDisk(source, copy, mode, signal)
    else {
      await copyFile(source, copy)
      // The modification time of a history file is the time of the promotion, so the copy must keep it.
      await utimes(copy, found.atime, found.mtime)
      await syncDirectory(copy)
    }
  }
  await syncDirectory(to)
}

/** Undoes an interrupted move, or finishes one whose link is in place. It must run before anything reads `pg_wal`. */
export async function finishOrUndoWalMove(dataDir: string): Promise<void> {
  const { wal, link, original } = pathsIn(dataDir)
  if (await exists(original)) {
    // The rename that put the link in place may not be on disk yet.
    await syncDirectory(dataDir)
    const found = await lstat(wal).catch(() => null)
    // The crash came between the two renames of `move`, so the original goes back.
    if (found === null) await rename(original, wal)
    else if (!found.isSymbolicLink())
      throw new Error(`both ${wal} and ${original} are directories: find out which one has the WAL`)
    // If the copy is missing, the remains of the original are the only WAL, and must stay.
    else if (await exists(join(wal, ARCHIVE_STATUS))) await rm(original, { recursive: true })
    await syncDirectory(dataDir)
  }
  // If pg_wal.next still exists, its copy was never put in place, and is removed.
  const copy = await readlink(link).catch(() => null)
  if (copy === null) return
  await removeSynced(copy)
  await removeSynced(link)
}
