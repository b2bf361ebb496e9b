import { lstat, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import { directorySize } from '../../pg-tools/directory-size.ts'

/** A measurement reads the size of every file of the database, so it is rare. */
const EVERY_MS = 300_000
const LIMIT_MS = 30_000

/** Measures how much of a nearly full data disk is used outside the data directory. The check of the free space does not wait for that. */
export class OtherFiles {
  #last: { readonly at: Instant; bytes: number | null } = { at: LONG_AGO, bytes: null }
  #isMeasuring = false

  /**
   * Begins a measurement if one is due.
   * @param hasWal the WAL is on the same disk as the data
   * @returns the result of the last measurement, or `null` if there is none yet
   */
  bytes(now: Instant, dataDir: string, hasWal: boolean): number | null {
    if (this.#isMeasuring || elapsedMs(this.#last.at, now) < EVERY_MS) return this.#last.bytes
    const next = { at: now, bytes: this.#last.bytes }
    this.#last = next
    this.#isMeasuring = true
    void usedOutside(dataDir, hasWal)
      .catch(() => null)
      .then((bytes) => {
        next.bytes = bytes
        this.#isMeasuring = false
      })
    return next.bytes
  }

  /** Called while the disk has plenty of room, because the next shortage may have another cause. */
  forget(): void {
    this.#last = { at: LONG_AGO, bytes: null }
  }
}

async function usedOutside(dataDir: string, hasWal: boolean): Promise<number> {
  const wal = join(dataDir, 'pg_wal')
  const isLinked = hasWal && (await lstat(wal)).isSymbolicLink()
  const own = await directorySize(isLinked ? [dataDir, wal] : [dataDir], AbortSignal.timeout(LIMIT_MS))
  const { blocks, bfree, bsize } = await statfs(dataDir)
  return Math.max(0, (blocks - bfree) * bsize - own)
}
