import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { errorText } from '../cluster/text/error-text.ts'
import { checkOwnFolder } from '../files/own-folder.ts'
import { type OwnPlace, ownPlace, usualFolder } from '../files/own-place.ts'
import type { Log } from '../ports/log.ts'

/** In memory first, so that a disk that hangs delays neither the renewal nor the guard. */
const FOLDERS = ['/dev/shm', '/tmp']

/**
 * Where the lease file for a data directory lies: always the same, because an agent that starts has to find the file that
 * the guard of the agent before still watches.
 */
export class LeasePlace {
  readonly #name: string
  readonly #log: Log
  readonly #folders: readonly string[]
  #found: string | null = null
  #told = ''

  constructor(dataDir: string, log: Log, folders: readonly string[] = leaseFolders(dataDir)) {
    this.#name = fileName(dataDir)
    this.#log = log
    this.#folders = folders
  }

  /** @throws where there is no folder for it */
  async path(): Promise<string> {
    // Another user who makes very many folders could hide a random one from the next search.
    if (this.#found !== null && (await checkOwnFolder(dirname(this.#found)).catch(() => null))) return this.#found
    this.#found = await this.#search()
    return this.#found
  }

  async #search(): Promise<string> {
    const refusals: string[] = []
    for (const folder of this.#folders.filter((one) => existsSync(one))) {
      try {
        const place = await ownPlace(folder, this.#name)
        this.#tell(place)
        return place.path
      } catch (error) {
        refusals.push(errorText(error))
      }
    }
    throw new Error(`no directory for the lease file: ${refusals.join('; ') || `no ${this.#folders.join(', no ')}`}`)
  }

  #tell({ path, obstacle }: OwnPlace): void {
    if (obstacle === null || obstacle === this.#told) return
    this.#told = obstacle
    this.#log.error(
      `Another user of this machine may be trying to disarm the lease guard: ${obstacle}. The guard works, with ${path}`,
    )
  }
}

/** At last one that each data directory has, and whose content neither pg_basebackup nor pg_rewind copies. */
export function leaseFolders(dataDir: string): readonly string[] {
  return [...FOLDERS, join(dataDir, 'pg_stat_tmp')]
}

/** Where the file lies if no other user took the name of its folder; for whoever removes what killed agents left. */
export function leaseFilePath(dataDir: string, uid?: number): string {
  return join(usualFolder(FOLDERS.find((one) => existsSync(one)) ?? '', uid), fileName(dataDir))
}

function fileName(dataDir: string): string {
  const hash = createHash('sha256').update(dataDir).digest('hex').slice(0, 16)
  // For people: which server it is about.
  return `${dataDir.replace(/\W+/g, '-').slice(-80)}-${hash}.lease`
}
