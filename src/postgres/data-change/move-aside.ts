/*
 * Data that cannot be used, but may still be of value, are moved out of the way of a new copy. That is done by renaming each directory on its own
 * disk: `data`, `wal` and a tablespace become `data.failed`, `wal.failed` and so on. No server may run on them.
 *
 * Invariant: each step is synced before the next, and throws if it fails. The targets of the symbolic links to the WAL and the tablespaces show which
 * directories are renamed already, so repeating an interrupted call finishes it.
 */
import { access, constants, mkdir, readdir, readlink, realpath, rename, rm, symlink } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import type { Log } from '../../ports/log.ts'
import { entriesOf, errorCode, errorText, exists, isInside, readText, syncDirectory } from '../files.ts'
import { recordWalLinkTarget } from './wal-link.ts'

/** The real path. For a link whose target has just been renamed, this is the path that the link still names. */
export function resolved(path: string): Promise<string> {
  return realpath(path).catch(async () => resolve(dirname(path), await readlink(path).catch(() => path)))
}

/** The WAL directory and the tablespaces that are outside of a data directory. */
export async function linkedDirectories(
  dataDir: string,
): Promise<{ readonly link: string; readonly target: string }[]> {
  const oids = await readdir(join(dataDir, 'pg_tblspc')).catch(() => [])
  const places = []
  for (const name of ['pg_wal', ...oids.map((oid) => join('pg_tblspc', oid))]) {
    const link = join(dataDir, name)
    const target = await readlink(link).catch(() => null)
    if (target !== null) places.push({ link, target: resolve(dirname(link), target) })
  }
  return places.filter(({ target }) => !isInside(target, dataDir))
}

/** The real paths of a data directory and of the WAL and tablespace directories that it links to, as far as they exist. */
export async function directoriesOf(dataDir: string): Promise<readonly string[]> {
  const paths = [dataDir, ...(await linkedDirectories(await resolved(dataDir))).map(({ target }) => target)]
  return (await Promise.all(paths.map((path) => realpath(path).catch(() => [])))).flat()
}

/** Why the data cannot be moved aside; `null`: nothing known prevents it. */
export async function whyNotMovable(dataDir: string): Promise<string | null> {
  const mounts = await mountPoints()
  for (const place of await directoriesOf(dataDir)) {
    if (mounts.includes(place)) return `${place} is a mount point`
    const refusal = await access(dirname(place), constants.W_OK).then(() => null, errorText)
    if (refusal !== null) return `${place} cannot be renamed (${refusal})`
  }
  return null
}

/** Reads the kernel's list of mount points, because comparing device numbers would miss a bind mount. */
async function mountPoints(): Promise<readonly string[]> {
  const unescaped = (path: string): string =>
    path.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
  return ((await readText('/proc/self/mountinfo')) ?? '').split('\n').map((line) => unescaped(line.split(' ')[4] ?? ''))
}

/**
 * Moves the data aside, and replaces data that were moved aside earlier with the same suffix. The data directory is renamed last, so that after an
 * interruption its marker makes the next agent repeat the move.
 */
export async function moveDataDirectoryAside(dataDir: string, log: Log, suffix = '.failed'): Promise<void> {
  const obstacle = await whyNotMovable(dataDir)
  if (obstacle !== null) throw new Error(obstacle)
  log.info(`The data are being moved aside to ${await resolved(dataDir)}${suffix}`)
  // If pg_wal already leads to the renamed directory, an interrupted attempt has recorded the original target, which must not be overwritten.
  if (!(await resolved(join(dataDir, 'pg_wal'))).endsWith(suffix)) await recordWalLinkTarget(dataDir, log)
  await moveLinkedDirectories(await resolved(dataDir), dataDir, suffix, 'replace')
  await renameAside(dataDir, suffix, 'replace')
}

/** What to do if a directory with the new name exists already: `replace` it, or leave it and regard the renaming as done. */
type Older = 'replace' | 'leave existing'

/**
 * Moves the linked WAL directory and tablespaces aside, and points their links at the new names.
 * @param directory the current location of the data directory `dataDir`
 */
export async function moveLinkedDirectories(
  directory: string,
  dataDir: string,
  suffix: string,
  older: Older,
): Promise<void> {
  for (const { link, target } of await linkedDirectories(directory)) {
    // A link with the suffix was moved by an interrupted call. A target inside the data directory moves together with it.
    if (target.endsWith(suffix) || isInside(target, dataDir)) continue
    // The new link is made under another name and renamed over the old one, so that a crash never leaves the data without a link.
    const staged = join(directory, 'matriarch.link')
    await rm(staged, { force: true })
    await symlink(await renameAside(target, suffix, older), staged)
    await rename(staged, link)
    await syncDirectory(dirname(link))
  }
}

/**
 * Renames a directory. If `path` is a link, the link stays and leads to a new empty directory, because a new copy belongs on the same disk.
 * @returns the new name
 */
export async function renameAside(path: string, suffix: string, older: Older): Promise<string> {
  const real = await resolved(path)
  const aside = `${real}${suffix}`
  if (!(await exists(aside))) {
    if (!(await exists(real))) return aside
    await rename(real, aside)
  } else if (older === 'replace' && (await entriesOf(real)).length > 0) {
    await rename(real, aside).catch(async (error: unknown) => {
      // The older data are deleted only if nothing else prevents the renaming.
      if (!['ENOTEMPTY', 'EEXIST', 'ENOTDIR'].includes(errorCode(error))) throw error
      await rm(aside, { recursive: true })
      await rename(real, aside)
    })
  }
  // After the renaming, `path` still exists if it is a link, which gets an empty target again.
  if (await exists(path)) await mkdir(real, { recursive: true, mode: 0o700 })
  await syncDirectory(dirname(real))
  return aside
}
