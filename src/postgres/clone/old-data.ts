import {
  access,
  constants,
  mkdir,
  readdir,
  readFile,
  realpath,
  rename,
  rm,
  stat,
  statfs,
  symlink,
} from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { bytesText } from '../../cluster/quantities.ts'
import { directorySize } from '../../pg-tools/directory-size.ts'
import type { Log } from '../../ports/log.ts'
import { exists, isInside, readText, syncDirectory } from '../files.ts'
import { processIds } from '../process-table.ts'
import { type LinkedPlace, linkedPlaces } from './remove-data-directory.ts'
import { noteWalLink } from './wal-link.ts'

/*
 * The data that a new copy replaces are renamed, each directory on its own disk: `data`, `wal` and a tablespace become
 * `data.replaced-<time>`, `wal.replaced-<time>` and so on. With `.kept-<time>` the agent never deletes them.
 *
 * Invariant: the links in the renamed data directory say what is left to do, so a kill at any step needs no note. The data
 * directory is renamed first, and no copy begins before each link leads to a directory with the same suffix.
 */

const SUFFIX = /^\.(replaced|kept)-\d{8}T\d{9}Z$/
/** For the WAL that is written during the copy. */
const HEADROOM = 1.1
const IDENTIFIER_BYTES = 8

interface OldDirectory {
  readonly path: string
  readonly suffix: string
}

function resolved(path: string): Promise<string> {
  return realpath(path).catch(() => path)
}

/** The oldest first. */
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

async function outsidePlaces(directory: string): Promise<readonly LinkedPlace[]> {
  return (await linkedPlaces(directory)).filter(({ target }) => !isInside(target, directory))
}

/**
 * @param sourceBytes the size of the copy, where it is known
 * @returns why the data cannot stay beside a new copy; `null`: they can
 */
export async function whyNotKept(dataDir: string, sourceBytes: number, signal: AbortSignal): Promise<string | null> {
  const real = await resolved(dataDir)
  const mounts = await mountPoints()
  const disks = new Map<number, { readonly place: string; readonly bytes: number }>()
  for (const path of [real, ...(await outsidePlaces(real)).map(({ target }) => target)]) {
    if (!(await exists(path))) continue
    const place = await resolved(path)
    if (mounts.includes(place)) return `${path} is a mount point`
    if (!(await isWritable(dirname(place)))) return `${path} cannot be renamed in ${dirname(place)}`
    const { dev } = await stat(place)
    disks.set(dev, { place, bytes: (disks.get(dev)?.bytes ?? 0) + (await directorySize([place], signal)) })
  }
  const oldBytes = [...disks.values()].reduce((sum, { bytes }) => sum + bytes, 1)
  for (const { place, bytes } of disks.values()) {
    const { bavail, bsize } = await statfs(place)
    const needed = bytes * Math.max(1, sourceBytes / oldBytes) * HEADROOM
    if (bavail * bsize < needed)
      return `the disk of ${place} has ${bytesText(bavail * bsize)} free, and a second copy needs ${bytesText(needed)}`
  }
  return null
}

function isWritable(directory: string): Promise<boolean> {
  return access(directory, constants.W_OK).then(
    () => true,
    () => false,
  )
}

/** Comparing device numbers would miss a bind mount. */
async function mountPoints(): Promise<readonly string[]> {
  const unescaped = (path: string): string =>
    path.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
  return ((await readText('/proc/self/mountinfo')) ?? '').split('\n').map((line) => unescaped(line.split(' ')[4] ?? ''))
}

/** The server must not run. @returns where the data are now */
export async function setDataAside(
  dataDir: string,
  kind: 'replaced' | 'kept',
  wallMs: number,
  log: Log,
): Promise<string> {
  const suffix = `.${kind}-${new Date(wallMs).toISOString().replace(/[-:.]/g, '')}`
  await noteWalLink(dataDir, log)
  const moved = await renameReal(dataDir, suffix)
  await finishSettingAside(dataDir)
  return moved
}

/** A link to the directory stays, and leads to an empty one: the copy belongs on the same disk. */
async function renameReal(path: string, suffix: string): Promise<string> {
  const real = await resolved(path)
  await rename(real, `${real}${suffix}`)
  if (!(await exists(real)) && (await exists(path))) await mkdir(real, { mode: 0o700 })
  await syncDirectory(dirname(real))
  return `${real}${suffix}`
}

/** Before each copy into an empty data directory: moves the WAL and tablespaces that a killed agent has left in its way. */
export async function finishSettingAside(dataDir: string): Promise<void> {
  const newest = (await oldDirectories(dataDir)).at(-1)
  if (!newest) return
  const { path, suffix } = newest
  for (const { link, target } of await outsidePlaces(path)) {
    if (target.endsWith(suffix) || isInside(target, dataDir)) continue
    const aside = `${await resolved(target)}${suffix}`
    if (!(await exists(aside)) && (await exists(target))) await renameReal(target, suffix)
    const staged = join(path, 'matriarch.link')
    await rm(staged, { force: true })
    await symlink(aside, staged)
    await rename(staged, link)
    await syncDirectory(dirname(link))
  }
}

/** Once the new copy streams. The links go last, so that the next agent finds what a killed one has left. */
export async function deleteReplacedData(dataDir: string, log: Log): Promise<void> {
  const inService = await Promise.all((await linkedPlaces(dataDir)).map(({ target }) => resolved(target)))
  for (const { path, suffix } of await oldDirectories(dataDir)) {
    if (!suffix.startsWith('.replaced') || (await isWorkedIn(path))) continue
    if (await areOfDifferentSystems(path, dataDir)) {
      log.warning(
        `The old data in ${path} have another system identifier than the new copy: they stay until you delete them`,
      )
      continue
    }
    log.info(`The new copy streams: removing the old data in ${path}`)
    await rm(join(path, 'global', 'pg_control'), { force: true })
    for (const { target } of await outsidePlaces(path))
      if (target.endsWith(suffix) && !inService.includes(target)) await rm(target, { recursive: true, force: true })
    await rm(path, { recursive: true, force: true })
  }
}

/** The cluster may have been created anew while this member looked empty. `pg_control` begins with the system identifier. */
async function areOfDifferentSystems(...directories: readonly [string, string]): Promise<boolean> {
  const [one, other] = await Promise.all(
    directories.map((directory) => readFile(join(directory, 'global', 'pg_control')).catch(() => null)),
  )
  return !!one && !!other && !one.subarray(0, IDENTIFIER_BYTES).equals(other.subarray(0, IDENTIFIER_BYTES))
}

/** Somebody may have started a server there to rescue rows. */
async function isWorkedIn(directory: string): Promise<boolean> {
  for (const pid of processIds()) if ((await resolved(`/proc/${pid}/cwd`)) === directory) return true
  return false
}
