import { mkdir, open, readdir, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { onFile } from '../../files/write.ts'
import { budgetOf, type Clock } from '../../ports/clock.ts'
import { failureText, type SqlConnection, type SqlRow, textColumn } from '../connection/sql.ts'
import { dataDirectoryModes, syncDirectory } from '../files.ts'
import { oldestWal, type WalRange, walFilesIn } from './copy-limits.ts'

/** All arguments are given, because the rewind user is granted only these signatures of the functions. */
const LIST = "SELECT pg_catalog.pg_ls_dir('pg_wal', false, false) AS name"
const READ = "SELECT pg_catalog.pg_read_binary_file('pg_wal/' || $1, $2, $3, false) AS bytes"
/** WAL is read in chunks of the smallest possible segment size. */
const CHUNK_BYTES = 1024 * 1024
const ANSWER_LIMIT_MS = 3000

/**
 * A logical slot that is copied from the primary needs the WAL from its `restart_lsn` on, but the WAL of a new or rewound standby begins at its own
 * checkpoint. This class reads the missing segments from the primary with SQL, and moves them into `pg_wal` while the standby is down.
 */
export class OlderWal {
  readonly #dataDir: string
  readonly #segmentBytes: number
  readonly #wal: string
  /** The directory in which fetched segments wait. In pg_wal the running server would remove them before the slot exists to retain them. */
  readonly #stagingDir: string
  #fetched: WalRange | null = null

  constructor(dataDir: string, segmentBytes: number) {
    this.#dataDir = dataDir
    this.#segmentBytes = segmentBytes
    this.#wal = join(dataDir, 'pg_wal')
    this.#stagingDir = join(this.#wal, 'matriarch_slot_wal')
  }

  /** The LSN at which the oldest segment in pg_wal begins; `null`: there is none. */
  async oldest(): Promise<number | null> {
    return oldestWal(await readdir(this.#wal).catch(() => []), this.#segmentBytes)
  }

  /**
   * Downloads the segments of `range` into the staging directory, and discards any that were fetched earlier.
   * @throws {Error} with the error text of the primary or of the disk
   */
  async fetch(primary: SqlConnection, range: WalRange, clock: Clock, signal: AbortSignal): Promise<void> {
    const ask = async (sql: string, parameters: readonly unknown[]): Promise<readonly SqlRow[]> => {
      const outcome = await primary.query(sql, parameters, budgetOf(clock, ANSWER_LIMIT_MS, signal))
      if (outcome.kind !== 'rows') throw new Error(failureText(outcome))
      return outcome.rows
    }
    const modes = await dataDirectoryModes(this.#dataDir)
    await this.discard()
    await mkdir(this.#stagingDir, { mode: modes.directory })
    const listed = (await ask(LIST, [])).map((row) => textColumn(row, 'name'))
    for (const name of walFilesIn(listed, range, this.#segmentBytes)) {
      const file = await open(join(this.#stagingDir, name), 'wx', modes.file)
      try {
        for (let offset = 0; offset < this.#segmentBytes; offset += CHUNK_BYTES) {
          const bytes = (await ask(READ, [name, offset, CHUNK_BYTES]))[0]?.['bytes']
          if (!(bytes instanceof Uint8Array) || bytes.length !== CHUNK_BYTES) throw new Error(`${name} is incomplete`)
          await onFile(this.#stagingDir, file.appendFile(bytes))
        }
        await onFile(this.#stagingDir, file.sync())
      } finally {
        await file.close()
      }
    }
    this.#fetched = range
  }

  /** Call this while the server is down. The newest segment is moved first, so that a crash leaves no gap. */
  async putInPlace(): Promise<void> {
    // If a restartpoint has removed more WAL meanwhile, the fetched segments would not join up with the rest.
    if (this.#fetched === null || this.#fetched.to !== (await this.oldest())) return
    const { file: mode } = await dataDirectoryModes(this.#dataDir)
    // A segment's name without its first eight digits, the timeline, sorts by LSN.
    const position = (name: string): string => name.slice(8)
    const names = await readdir(this.#stagingDir)
    for (const name of names.sort((a, b) => position(b).localeCompare(position(a)))) {
      // The segment is marked as archived: archiving it is the primary's job, and many archive commands fail for a file that exists.
      await writeFile(join(this.#wal, 'archive_status', `${name}.done`), '', { mode })
      await rename(join(this.#stagingDir, name), join(this.#wal, name))
    }
    await syncDirectory(this.#wal)
  }

  discard(): Promise<void> {
    return rm(this.#stagingDir, { recursive: true, force: true })
  }
}
