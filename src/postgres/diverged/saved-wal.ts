import { constants, copyFile, mkdir, open, readdir, rename, rm, statfs } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { parseJson } from '../../cluster/text/json.ts'
import { bytesText } from '../../cluster/text/quantities.ts'
import { abridged, type DivergedWal, parseDivergedWal } from '../../cluster/wal/diverged-wal.ts'
import { readOwn } from '../../files/own-file.ts'
import { checkOwnFolder, ownFolder } from '../../files/own-folder.ts'
import { putFile } from '../../files/put-file.ts'
import { onFile } from '../../files/write.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Context } from '../context.ts'
import { errorCode, errorText, syncDirectory, withFile } from '../files.ts'

const REPORT = 'report.json'
const REPORT_BYTES_MAX = 2_000_000
/** The directory of saved WAL is named by system identifier, timeline and fork point. The agent reads or deletes nothing with another name. */
const SAVE_NAME = /^\d+-[0-9A-F]{8}-[0-9A-F]{16}$/
/** The time is limited because the rejoin waits while the WAL is copied. */
const COPY_LIMIT_MS = 120_000
/** Saving leaves this much free, because the rewind or the new copy needs room on what is usually the same disk. */
const RESERVE_BYTES = 256 * 1024 ** 2

/** The files to save. `path` is the directory that has them. */
export interface WalFiles {
  readonly path: string
  readonly segmentBytes: number
  /** The most valuable segments come first. */
  readonly segments: readonly string[]
  readonly historyFiles: readonly string[]
}

/**
 * How many bytes of WAL may be saved, and what sets that limit.
 * The rejoin needs room too, so a save takes at most half of the free space and leaves 256 MB.
 */
export function saveLimit(maxBytes: number, freeBytes: number): { readonly bytes: number; readonly reason: string } {
  const spare = Math.max(0, Math.min(freeBytes / 2, freeBytes - RESERVE_BYTES))
  return spare < maxBytes
    ? { bytes: spare, reason: `the disk of diverged_wal.dir has only ${bytesText(freeBytes)} free` }
    : { bytes: maxBytes, reason: `diverged_wal.max_size allows only ${bytesText(maxBytes)}` }
}

/**
 * Keeps the WAL with commits that the leader lacks, so that a DBA can recover them after a rewind or a new copy. `diverged_wal.dir` has one directory
 * for each divergence, with its WAL segments and a report, within a limit of size and age.
 */
export class SavedWal {
  readonly #context: Pick<Context, 'config' | 'clock' | 'log' | 'settings'>
  #onDisk: readonly DivergedWal[] = []
  /** Reports that could not be written, by their directory. They are shown as long as this agent runs. */
  readonly #unwrittenReports = new Map<string, DivergedWal>()
  /** The directory that was read last. */
  #readFrom: string | null = null
  #isRefreshing = false
  /** Counts the reads: a slow one must not overwrite the result of a later one. */
  #readCount = 0
  /** The directory of the running save. Until the save ends, its report says that it was interrupted, in case the agent dies. */
  #saving: string | null = null
  /** The error of the last refresh is kept so that it is logged only once. */
  #failure: string | null = null

  constructor(context: Pick<Context, 'config' | 'clock' | 'log' | 'settings'>) {
    this.#context = context
  }

  /** The reports of all saves that have not expired, the newest first. They come from memory. */
  get reports(): readonly DivergedWal[] {
    const written = this.#onDisk.filter(
      ({ directory }) => directory !== this.#saving && !this.#unwrittenReports.has(directory),
    )
    return [...written, ...this.#unwrittenReports.values()]
      .filter((report) => !this.#isExpired(report))
      .sort((a, b) => b.found_at - a.found_at)
  }

  /** Deletes what has expired, except in a pause, and notices what a DBA has removed. It touches no disk while nothing is saved. Never fails. */
  async refresh(): Promise<void> {
    const { config, log } = this.#context
    const isKnownEmpty = this.#readFrom === config().divergedWal.dir && this.#onDisk.length === 0
    if (this.#isRefreshing || this.#saving !== null || isKnownEmpty) return
    this.#isRefreshing = true
    try {
      for (const report of await this.#readReports()) {
        if (!this.#isExpired(report) || this.#context.settings().paused) continue
        await rm(report.directory, { recursive: true, force: true })
        log.info(`Removed ${report.directory}: it is older than diverged_wal.retention_days`)
      }
      this.#failure = null
    } catch (error) {
      if (errorText(error) !== this.#failure) log.warning(`diverged_wal.dir cannot be cleaned up: ${errorText(error)}`)
      this.#failure = errorText(error)
    } finally {
      this.#isRefreshing = false
    }
  }

  /**
   * Copies the diverged WAL into a directory of its own, and writes its report. It never rejects, and ends in time even if the disk hangs.
   * @returns the report, with the number of saved bytes and any error
   */
  async save(found: DivergedWal, files: WalFiles, signal: AbortSignal): Promise<DivergedWal> {
    const { clock } = this.#context
    let latest = found
    this.#saving = found.directory
    try {
      await withBudget(clock, COPY_LIMIT_MS, signal, (budget) => {
        const work = this.#write(found, files, (report) => (latest = report), budget.signal)
        const late = new Promise<never>((_, reject) => {
          const reason = `the copy was cancelled or took more than ${COPY_LIMIT_MS / 1000} s`
          budget.signal.addEventListener('abort', () => reject(new Error(reason)), { once: true })
        })
        return Promise.race([work, late])
      })
      this.#unwrittenReports.delete(found.directory)
    } catch (error) {
      latest = { ...latest, save_error: errorText(error) }
      this.#unwrittenReports.set(found.directory, abridged(latest))
    }
    this.#saving = null
    return latest
  }

  /**
   * Copies the segments that fit into the size limit, and the history files. A file that cannot be copied is named in the report, and the others are
   * still copied. `onProgress` gets the report after each file, so that `save` has one if the time runs out.
   */
  async #write(
    found: DivergedWal,
    { path, segments, segmentBytes, historyFiles }: WalFiles,
    onProgress: (report: DivergedWal) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const { directory } = found
    await mkdir(dirname(directory), { recursive: true, mode: 0o700 })
    await ownFolder(directory, 'write')
    await writeReport({ ...found, save_error: 'the agent was interrupted while it copied the WAL' })
    await syncDirectory(dirname(directory))
    const { bavail, bsize } = await statfs(directory)
    const limit = saveLimit(this.#context.config().divergedWal.maxBytes, bavail * bsize)
    // An earlier attempt may have saved some of the segments.
    const present = new Set(await readdir(directory))
    const fitting = segments.filter((name, i) => present.has(name) || (i + 1) * segmentBytes <= limit.bytes)
    let report = { ...found, save_error: fitting.length < segments.length ? limit.reason : found.save_error }
    if (fitting.length > 0) await this.#makeRoom(directory, fitting.length * segmentBytes)
    for (const name of [...fitting, ...historyFiles]) {
      try {
        if (!present.has(name)) await copyDurably(join(path, name), join(directory, name), signal)
        if (!historyFiles.includes(name)) report = { ...report, saved_bytes: report.saved_bytes + segmentBytes }
      } catch (error) {
        report = { ...report, save_error: errorText(error) }
      }
      signal.throwIfAborted()
      onProgress(report)
    }
    onProgress(report)
    await writeReport(report)
    await this.#readReports()
  }

  /** Deletes the WAL of older saves, the oldest first, to stay within `diverged_wal.max_size`. Their reports stay. */
  async #makeRoom(directory: string, bytes: number): Promise<void> {
    const { config, log } = this.#context
    const others = (await this.#readReports()).filter((one) => one.directory !== directory && one.saved_bytes > 0)
    let total = bytes
    for (const older of others.sort((a, b) => b.found_at - a.found_at)) {
      total += older.saved_bytes
      if (total <= config().divergedWal.maxBytes) continue
      const reason = 'it was deleted to keep newer WAL within diverged_wal.max_size'
      log.warning(`The WAL in ${older.directory} is gone: ${reason}`)
      for (const name of await readdir(older.directory))
        if (/^[0-9A-F]{24}$/.test(name)) await rm(join(older.directory, name))
      await writeReport({ ...older, saved_bytes: 0, save_error: reason })
    }
  }

  /** Reads the report of each save on the disk. Unless a later read has begun, it also keeps them in memory, with shortened lists of tables. */
  async #readReports(): Promise<readonly DivergedWal[]> {
    const { dir } = this.#context.config().divergedWal
    this.#readCount += 1
    const readNumber = this.#readCount
    const names = await readdir(dir).catch((error: unknown) => {
      if (errorCode(error) === 'ENOENT') return []
      throw error
    })
    const reports: DivergedWal[] = []
    for (const name of names.filter((one) => SAVE_NAME.test(one))) {
      const report = await readReport(join(dir, name)).catch(() => null)
      if (report) reports.push(report)
    }
    if (readNumber !== this.#readCount) return reports
    this.#readFrom = dir
    this.#onDisk = reports.map((report) => abridged(report))
    return reports
  }

  #isExpired(report: DivergedWal): boolean {
    const { clock, config } = this.#context
    return clock.wallMs() - report.found_at > config().divergedWal.retentionMs
  }
}

/**
 * Reads a report if the agent's user owns it. The permission bits are not checked, because Kubernetes opens all files of a volume to its `fsGroup`
 * when it mounts it.
 */
async function readReport(directory: string): Promise<DivergedWal | null> {
  await checkOwnFolder(directory, 'write')
  const text = await readOwn(join(directory, REPORT), REPORT_BYTES_MAX, { othersMay: 'write' })
  const report = parseDivergedWal(parseJson(text ?? ''))
  return report && { ...report, directory }
}

async function writeReport(report: DivergedWal): Promise<void> {
  await putFile(join(report.directory, REPORT), `${JSON.stringify(report, null, 2)}\n`, 0o600)
  await syncDirectory(report.directory)
}

/** Copies a file and syncs it, so that it appears whole or not at all. A hard link would not do, because pg_rewind overwrites segments in place. */
export async function copyDurably(from: string, to: string, signal: AbortSignal): Promise<void> {
  const unfinished = `${to}.tmp`
  try {
    await copyFile(from, unfinished, constants.COPYFILE_FICLONE)
    await withFile(open(unfinished, 'r'), (file) => onFile(to, file.sync()))
    // A copy that ends after the time limit is discarded: the rewind may have begun by then, and put the leader's WAL into the segment.
    signal.throwIfAborted()
    await rename(unfinished, to)
  } finally {
    await rm(unfinished, { force: true })
  }
}
