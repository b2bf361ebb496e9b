import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { errorText } from '../cluster/text/error-text.ts'
import { checkOwnFolder } from '../files/own-folder.ts'
import { type PrivateFilePath, privateFilePath, usualFolder } from '../files/private-path.ts'
import type { Log } from '../ports/log.ts'

/** A file system in memory comes first, so that a hung disk delays neither the renewal nor the guard. */
const FOLDERS = ['/dev/shm', '/tmp']

/**
 * Chooses the path of the lease file, in which the agent renews its lease and which the lease guard (a separate process) watches. The path for a data
 * directory is always the same, because a new agent has to find the file that the previous agent's guard still watches.
 */
export class LeaseFileLocator {
  readonly #name: string
  readonly #log: Log
  readonly #folders: readonly string[]
  #found: string | null = null
  #loggedObstacle = ''

  constructor(dataDir: string, log: Log, folders: readonly string[] = leaseFolders(dataDir)) {
    this.#name = fileName(dataDir)
    this.#log = log
    this.#folders = folders
  }

  /** @throws if no folder can hold the lease file */
  async path(): Promise<string> {
    // The path is remembered instead of being searched for again. If another user has taken the usual folder name, the folder has a random name, and
    // that user could hide it from a search by creating very many folders.
    if (this.#found !== null && (await checkOwnFolder(dirname(this.#found)).catch(() => null))) return this.#found
    this.#found = await this.#search()
    return this.#found
  }

  async #search(): Promise<string> {
    const refusals: string[] = []
    for (const folder of this.#folders.filter((one) => existsSync(one))) {
      try {
        const place = await privateFilePath(folder, this.#name)
        this.#logObstacle(place)
        return place.path
      } catch (error) {
        refusals.push(errorText(error))
      }
    }
    throw new Error(`no directory for the lease file: ${refusals.join('; ') || `no ${this.#folders.join(', no ')}`}`)
  }

  /** Logs once that the usual folder could not be used, and why. */
  #logObstacle({ path, obstacle }: PrivateFilePath): void {
    if (obstacle === null || obstacle === this.#loggedObstacle) return
    this.#loggedObstacle = obstacle
    this.#log.error(
      `Another user of this machine may be trying to disarm the lease guard: ${obstacle}. The guard works, with ${path}`,
    )
  }
}

/** The folders to try for the lease file. The last resort is `pg_stat_tmp`, whose content neither pg_basebackup nor pg_rewind copies. */
export function leaseFolders(dataDir: string): readonly string[] {
  return [...FOLDERS, join(dataDir, 'pg_stat_tmp')]
}

/** The path of the file if no other user has taken the name of its folder. It is for code that removes what killed agents have left. */
export function leaseFilePath(dataDir: string, uid?: number): string {
  return join(usualFolder(FOLDERS.find((one) => existsSync(one)) ?? '', uid), fileName(dataDir))
}

function fileName(dataDir: string): string {
  const hash = createHash('sha256').update(dataDir).digest('hex').slice(0, 16)
  // The readable part tells an operator which server the file belongs to.
  return `${dataDir.replace(/\W+/g, '-').slice(-80)}-${hash}.lease`
}
