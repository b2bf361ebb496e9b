import { existsSync, readlinkSync } from 'node:fs'
import { chmod, cp, lstat, mkdir, readdir, realpath, rename, rm, stat, symlink } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { checkOwnFolder } from '../files/own-folder.ts'
import type { Clock } from '../ports/clock.ts'
import { peekSystemIdentifier } from './control-data.ts'
import { exists, syncDirectory } from './files.ts'
import { processIds, signalProcess, titleOf, workingDirectoryOf } from './processes/process-table.ts'

/** In a data directory these entries belong to one major version. All else is the administrator's: configuration, certificates, logs. */
const VERSION_SPECIFIC =
  /^(?:base|global|PG_VERSION|pg_(?:commit_ts|dynshmem|logical|multixact|notify|replslot|serial|snapshots|stat|stat_tmp|subtrans|tblspc|twophase|wal|xact)|pg_upgrade_output\.d|pgsql_tmp\.upgrade|postmaster\.\w+|backup_(?:label|manifest).*|\w+\.signal)$/
/** The programs that are killed if they still work in the folder. The shell of an administrator who looks around there does not match. */
const UPGRADE_PROGRAMS = /\b(?:postgres|initdb|pg_\w+|vacuumdb|psql)\b/
const KILL_ROUNDS = 100
const KILL_PAUSE_MS = 50

/**
 * The folder beside the data directory in which pg_upgrade converts the data during an in-place major upgrade. The data directory moves to `old`,
 * pg_upgrade fills `new`, and one of the two then moves back. The location of the directories shows how far it has come, and each step is one rename,
 * so `moveDataBack` can continue after any crash. A replica that links its files fills `new` itself, before its data directory moves.
 */
export class UpgradeFolder {
  readonly path: string
  readonly oldData: string
  readonly newData: string
  readonly #dataDir: string

  constructor(dataDir: string) {
    this.#dataDir = linkTarget(dataDir)
    this.path = `${this.#dataDir}.upgrade`
    this.oldData = join(this.path, 'old')
    this.newData = join(this.path, 'new')
  }

  /** Whether the upgrade folder exists. A folder of the same name without the entry `made-by-matriarch` is not the agent's, and is ignored. */
  get isThere(): boolean {
    return existsSync(this.#markerPath)
  }

  get #markerPath(): string {
    return join(this.path, 'made-by-matriarch')
  }

  /**
   * Creates the folder with its marker.
   * @throws {Error} if the data directory is a mount point or has an unsuitable path, or the folder is not empty
   */
  async make(): Promise<void> {
    if (/["$`\\\n]/.test(this.path)) throw new Error(`pg_upgrade cannot pass the path ${this.path} to its servers`)
    const [own, above] = await Promise.all([stat(this.#dataDir), stat(dirname(this.#dataDir))])
    if (own.dev !== above.dev)
      throw new Error(`${this.#dataDir} is a mount point and cannot be renamed: move the data into a subdirectory`)
    await mkdir(this.path, { mode: 0o700, recursive: true })
    await checkOwnFolder(this.path)
    if ((await readdir(this.path)).length > 0) throw new Error(`${this.path} is in the way: move it away`)
    await mkdir(this.#markerPath)
    await this.#sync()
  }

  /** Moves the data directory into this folder, so that the agent does not see the servers that pg_upgrade starts on it. No server may be running. */
  async moveDataIn(): Promise<void> {
    await rename(this.#dataDir, this.oldData)
    await this.#sync()
  }

  /**
   * Puts one of the two clusters in the place of the data directory, and removes this folder.
   * @param acceptedSystemId system identifier of the new cluster that the DCS has accepted; `null`: none
   */
  async moveDataBack(acceptedSystemId: string | null, clock: Clock, signal: AbortSignal): Promise<void> {
    if (!this.isThere) return
    await checkOwnFolder(this.path)
    await this.#killUpgradeProcesses(clock, signal)
    // Without `newData` the exchange is done. The old data must not come back then, because the new server may have changed their files through
    // hard links.
    if ((await exists(this.oldData)) && (await exists(this.newData))) {
      const isNewAccepted = acceptedSystemId !== null && (await peekSystemIdentifier(this.newData)) === acceptedSystemId
      await (isNewAccepted ? this.#useNew() : this.#useOld())
      await this.#sync()
    }
    // The folder is deleted below. That must not happen while it has the old data and no cluster is in the data directory.
    if ((await exists(this.oldData)) && (await peekSystemIdentifier(this.#dataDir)) === null)
      throw new Error(`${this.oldData} may have the only data: move it to ${this.#dataDir}, or delete it`)
    const names = (await readdir(this.path)).filter((name) => name !== basename(this.#markerPath))
    for (const name of names) await rm(join(this.path, name), { recursive: true, force: true })
    await rm(this.path, { recursive: true })
  }

  /** Moves the old data back. `pg_upgrade --link` may have renamed their pg_control to pg_control.old, which is undone first. */
  async #useOld(): Promise<void> {
    const control = join(this.oldData, 'global', 'pg_control')
    if (!(await exists(control))) await rename(`${control}.old`, control)
    await syncDirectory(dirname(control))
    await rename(this.oldData, this.#dataDir)
  }

  /** Moves the new data into place, together with the administrator's files from the old data directory. */
  async #useNew(): Promise<void> {
    for (const name of await readdir(this.oldData)) {
      if (VERSION_SPECIFIC.test(name)) continue
      await rm(join(this.newData, name), { recursive: true, force: true })
      await rename(join(this.oldData, name), join(this.newData, name))
    }
    await this.#moveWal()
    await chmod(this.newData, (await stat(this.oldData)).mode)
    await syncDirectory(this.newData)
    await rename(this.newData, this.#dataDir)
  }

  /**
   * If the old `pg_wal` is a symbolic link to a separate disk, the new cluster's WAL replaces the old WAL on that disk. The new `pg_wal` is moved
   * aside, copied to the disk, and replaced by a link.
   */
  async #moveWal(): Promise<void> {
    const [old, next, aside] = [join(this.oldData, 'pg_wal'), join(this.newData, 'pg_wal'), join(this.path, 'wal')]
    if (!(await lstat(old)).isSymbolicLink()) return
    if (!(await exists(aside))) await rename(next, aside)
    // The link is made last, so its presence shows that an earlier attempt has finished.
    if (await exists(next)) return
    const disk = await realpath(old)
    for (const name of await readdir(disk))
      if (name !== 'lost+found') await rm(join(disk, name), { recursive: true, force: true })
    await cp(aside, disk, { recursive: true })
    for (const name of [...(await readdir(aside)), '.']) await syncDirectory(join(disk, name))
    await symlink(disk, next)
  }

  /** Kills pg_upgrade and its servers, which outlive an agent that was killed. */
  async #killUpgradeProcesses(clock: Clock, signal: AbortSignal): Promise<void> {
    const inside = `${await realpath(this.path)}/`
    const isUpgradeProcess = (pid: number): boolean =>
      `${workingDirectoryOf(pid)}/`.startsWith(inside) && UPGRADE_PROGRAMS.test(titleOf(pid))
    for (let round = 0; round < KILL_ROUNDS; round += 1) {
      const found = processIds().filter(isUpgradeProcess)
      if (found.length === 0) return
      for (const pid of found) signalProcess(pid, 'SIGKILL')
      await clock.sleep(KILL_PAUSE_MS, signal)
    }
    throw new Error(`processes that work in ${this.path} do not end`)
  }

  async #sync(): Promise<void> {
    await syncDirectory(this.path)
    await syncDirectory(dirname(this.path))
  }
}

/** The target of a symbolic link, even of a dangling one, or the path itself if it is no link. */
function linkTarget(path: string): string {
  try {
    return resolve(dirname(path), readlinkSync(resolve(path)))
  } catch {
    return resolve(path)
  }
}
