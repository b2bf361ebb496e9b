import { createHash } from 'node:crypto'
import { mkdir, readdir, rm, rmdir, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import * as v from 'valibot'
import { isObject, parseJson } from '../cluster/text/json.ts'
import * as s from '../cluster/text/schema.ts'
import { readOwn } from '../files/own-file.ts'
import { checkOwnFolder, isPrivateFolder, ownFolder } from '../files/own-folder.ts'
import { putFile } from '../files/put-file.ts'
import { peekClusterState } from './control-data.ts'
import { judgeInterruption } from './core/rewind-outcome.ts'
import { errorCode, errorText, exists, isInside, readText, syncDirectory } from './files.ts'
import { argumentsOf, executableOf, processIds } from './processes/process-table.ts'

/**
 * The marker of work that leaves a data directory unusable if it is interrupted: making or removing one, or a pg_rewind that has begun to
 * write. PostgreSQL would not notice such an interruption. pg_rewind changes pg_control last, so a half-rewound directory looks like a cleanly
 * stopped server, and would start and serve a mixture of two histories. The marker is beside the data directory, because pg_rewind removes every
 * file that its source lacks. A rewind also has a second marker inside. That one travels with a volume whose parent directory is created anew,
 * and pg_rewind removes it only in its last steps.
 *
 * Invariant: the marker is on disk before the first change, and goes only when the data are whole, synced and set up, or out of the way.
 * Only a program's exit status shows that it has finished: its last files can reach the disk before the others.
 *
 * A marker can cause data to be deleted. So the agent trusts it only if no other user can have written it: the file must be its own, in a
 * directory that only its user and root can change, or in its own directory below such a place.
 */
export type UnfinishedWork = CopyWork | RewindWork

/** Data are being made or removed. The optional fields distinguish them from data that a DBA puts in their place: see marked-data.ts. */
export type CopyWork = s.Output<typeof CopyWork>
export const CopyWork = s.lazy(() =>
  s.object({
    kind: s.or(v.literal('copy'), 'copy'),
    /** Directories outside the data directory that were empty before the copy began. */
    places: s.orAbsent(v.pipe(s.goodItems(v.pipe(s.text, v.startsWith('/'))), v.nonEmpty())),
    by: s.orAbsent(v.picklist(['replica method', 'bootstrap'])),
    /** The backup label of this run of pg_basebackup, which no other backup has. */
    label: s.orAbsent(s.text),
    /** Identifies the control file that the work has made. */
    control: s.orAbsent(s.text),
    /** A bootstrap has made a whole database, and has still to set it up: see bootstrap-marker.ts. */
    awaitsSetup: s.mark,
  }),
)

/** A marker as it was found on disk. `paths` are its copies, and `isInDataDirectory` says that one of them is in the data directory. */
export interface Marker {
  readonly work: UnfinishedWork
  readonly paths: readonly string[]
  readonly isInDataDirectory: boolean
  /** When the marker was written, by the wall clock. */
  readonly writtenMs: number
}

export type RewindWork = s.Output<typeof RewindWork>
export const RewindWork = s.lazy(() =>
  s.object({
    kind: v.literal('rewind'),
    /** The fingerprint of the files before pg_rewind ran. */
    fingerprint: s.text,
    /** The timeline of the source. */
    timeline: s.number,
    /** The kernel's boot ID. After a reboot any unsynced write may be missing, so the files prove nothing. Without the ID a reboot is assumed. */
    boot: s.orAbsent(s.text),
  }),
)

/** The marker of a rewind that cannot be resumed: without a boot ID, `rewindState` always finds it `lost`. */
export const BEYOND_REPAIR: RewindWork = { kind: 'rewind', fingerprint: '', timeline: 0 }

const BYTES_MAX = 100_000

interface MarkerLocation {
  readonly path: string
  /** A directory that was made for the marker alone; `null`: the marker is in a directory with other files. */
  readonly ownFolder: string | null
}

interface FoundMarker extends MarkerLocation {
  readonly text: string
  readonly work: UnfinishedWork
}

/** The marker of one data directory. */
export class UnfinishedWorkMarker {
  readonly #dataDir: string
  readonly #outsideDirectories: readonly string[]
  readonly #insidePath: string

  /** @param others directories to use if the agent cannot write beside the data directory, for example because that is a mount point */
  constructor(dataDir: string, others: readonly string[]) {
    this.#dataDir = dataDir
    this.#outsideDirectories = [dirname(dataDir), ...others].filter(
      (place) => place !== dataDir && !isInside(place, dataDir),
    )
    this.#insidePath = join(dataDir, 'matriarch.unfinished')
  }

  async read(): Promise<UnfinishedWork | null> {
    return (await this.#readAll())[0]?.work ?? null
  }

  /** Like `read`, but also says where the copies of the marker are, and when it was written. */
  async marker(): Promise<Marker | null> {
    const found = await this.#readAll()
    const [first] = found
    if (!first) return null
    const paths = [...new Set(found.map(({ path }) => path))]
    const document = parseJson(first.text)
    const at = isObject(document) ? document['at'] : null
    const writtenMs = typeof at === 'number' ? at : (await stat(first.path)).mtimeMs
    return { work: first.work, paths, isInDataDirectory: paths.includes(this.#insidePath), writtenMs }
  }

  /** The marker is on disk when this returns. @throws if it can be written nowhere; the work must then not begin */
  async write(work: UnfinishedWork): Promise<void> {
    const text = JSON.stringify({ ...work, data_dir: this.#dataDir, at: Date.now() })
    if (Buffer.byteLength(text) > BYTES_MAX) throw new Error('the copy would write to too many places')
    if (work.kind === 'rewind') {
      await putFile(this.#insidePath, text, 0o600)
      await syncDirectory(this.#dataDir)
    }
    // Before the first copy the parent may not exist yet. The tool that makes the data directory would create it too.
    await mkdir(dirname(this.#dataDir), { recursive: true, mode: 0o700 }).catch(() => undefined)
    let refusal = 'there is no directory for it'
    for (const place of this.#outsideDirectories) {
      try {
        const { path, ownFolder: folder } = await markerLocationIn(place, this.#dataDir)
        if (folder !== null) await ownFolder(folder).then(() => syncDirectory(place))
        await putFile(path, text, 0o600)
        await syncDirectory(dirname(path))
        return
      } catch (error) {
        refusal = errorText(error)
      }
    }
    throw new Error(`cannot note that the data directory is about to be changed: ${refusal}`)
  }

  /**
   * Rewrites the marker in place before the agent acts on it, to prove that it can be removed. If the marker stayed after the data were deleted, the
   * agent would delete the next copy too.
   * @throws if the marker cannot be replaced
   */
  async proveRemovable(): Promise<void> {
    for (const { path, text } of await this.#readAll()) {
      await putFile(path, text, 0o600).catch((error: unknown) => {
        throw new Error(`${this.#dataDir} is left as it is: the note about it cannot be removed (${errorText(error)})`)
      })
    }
  }

  /** @throws if one of the markers cannot be removed */
  async remove(): Promise<void> {
    for (const { path, ownFolder: folder } of await this.#readAll()) {
      await rm(path, { force: true })
      // The marker's folder may be gone already, because two places can be the same, such as the parent and the home directory.
      if (!(await exists(dirname(path)))) continue
      // A marker that came back after a power loss would make the agent discard good data.
      await syncDirectory(dirname(path))
      if (folder !== null) await rmdir(folder).catch(() => undefined)
    }
  }

  /** Finds all copies of the marker that can be trusted. The one inside the data directory comes last. */
  async #readAll(): Promise<readonly FoundMarker[]> {
    const places = await Promise.all(this.#outsideDirectories.map((place) => markerLocationIn(place, this.#dataDir)))
    const found: FoundMarker[] = []
    for (const { path, ownFolder: folder } of [...places, { path: this.#insidePath, ownFolder: null }]) {
      if (folder !== null && !(await checkOwnFolder(folder).catch(() => null))) continue
      const text = await readOwn(path, BYTES_MAX).catch(async (error: unknown) => {
        // These errors do not show that the file is missing or foreign. A marker that exists must not be overlooked because of them.
        if (['EIO', 'EMFILE', 'ENFILE', 'ENOMEM'].includes(errorCode(error)) && (await exists(path))) throw error
        return null
      })
      const work = text === null ? null : parseWork(text, this.#dataDir, path === this.#insidePath)
      if (text !== null && work) found.push({ path, ownFolder: folder, text, work })
    }
    return found
  }
}

/** If other users can write to the directory, the marker goes into a subdirectory that only the agent's user can enter. */
async function markerLocationIn(folder: string, dataDir: string): Promise<MarkerLocation> {
  if (await isPrivateFolder(folder)) return { path: join(folder, `.${basename(dataDir)}.unfinished`), ownFolder: null }
  const name = createHash('sha256').update(dataDir).digest('hex').slice(0, 16)
  const own = join(folder, `.matriarch-${process.geteuid?.() ?? 0}-${name}`)
  return { path: join(own, 'unfinished'), ownFolder: own }
}

function parseWork(text: string, dataDir: string, isInsideDataDir: boolean): UnfinishedWork | null {
  const document = parseJson(text)
  // An unreadable marker shows that some work was under way, but not which. So the data are neither started nor deleted.
  if (!isObject(document)) return BEYOND_REPAIR
  // A marker inside may have moved with its directory. A marker outside that names another path is about another directory.
  if (document['data_dir'] !== dataDir && !isInsideDataDir) return null
  // Up to release 5.2 a marker did not name its writer, but only that of a replica's copy had the field `places`.
  const writer = 'places' in document && { by: 'replica method' }
  const copy = { ...writer, ...document, ...(isInsideDataDir && { places: [] }) }
  return s.read(RewindWork, document) ?? s.readFields(CopyWork, copy)
}

/**
 * The fingerprint changes once pg_rewind has begun to write. It covers the inode, size and times of files that pg_rewind always replaces,
 * and of those that it replaces first. Nothing else writes them while the server is down.
 */
export async function dataFingerprint(dataDir: string): Promise<string> {
  const hash = createHash('sha256')
  for (const directory of ['base', 'global', 'pg_xact', 'pg_clog', 'pg_multixact/members', 'pg_multixact/offsets']) {
    for (const name of (await readdir(join(dataDir, directory)).catch((): string[] => [])).toSorted()) {
      const path = join(directory, directory === 'base' ? join(name, 'pg_filenode.map') : name)
      const found = await stat(join(dataDir, path), { bigint: true }).catch(() => null)
      if (found) hash.update(`${path} ${found.ino} ${found.size} ${found.mtimeNs} ${found.ctimeNs}\n`)
    }
  }
  return hash.digest('hex')
}

/** Builds the marker for a pg_rewind that is about to begin, against a source on `timeline`. */
export async function rewindWork(dataDir: string, timeline: number): Promise<RewindWork> {
  return { kind: 'rewind', fingerprint: await dataFingerprint(dataDir), timeline, boot: await bootId() }
}

/**
 * What an interrupted pg_rewind has left: data that it has not changed, data that a second run can complete, or
 * neither.
 */
export async function rewindState(dataDir: string, work: RewindWork): Promise<'untouched' | 'resumable' | 'lost'> {
  return judgeInterruption({
    isSameBoot: Boolean(work.boot) && work.boot === (await bootId()),
    hasChangedFiles: work.fingerprint !== (await dataFingerprint(dataDir)),
    hasBackupLabel: await exists(join(dataDir, 'backup_label')),
    clusterState: await peekClusterState(dataDir),
  })
}

async function bootId(): Promise<string> {
  return (await readText('/proc/sys/kernel/random/boot_id'))?.trim() ?? ''
}

/**
 * Processes that an earlier agent left behind and that still write into this data directory. pg_rewind takes no lock,
 * so a second one, or a start, would not notice the first.
 */
export function orphanedTools(dataDir: string): readonly number[] {
  // The check of `executableOf` only shows that the process lives. The kernel reports an executable even if its file has since been replaced.
  const isOrphan = (pid: number): boolean => isToolOn(argumentsOf(pid), dataDir) && executableOf(pid) !== null
  return processIds().filter((pid) => pid !== process.pid && isOrphan(pid))
}

/** Whether this command line is that of pg_rewind, initdb or a copying tool that works on the data directory. */
function isToolOn(argv: readonly string[], dataDir: string): boolean {
  const tool = basename(argv[0] ?? '')
  if (tool.includes('pg_rewind')) return argv.some((word, i) => word === '-D' && argv[i + 1] === dataDir)
  if (tool === 'initdb') return argv.includes(dataDir)
  return argv.some((word) => word === `--pgdata=${dataDir}` || word === `--datadir=${dataDir}`)
}
