import { type FileHandle, open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { syncDirectory } from '../../files/sync.ts'
import type { Entry, HardState, NodeId, Restored, Snapshot, Write } from '../core/types.ts'
import { NOTHING_RESTORED } from '../core/types.ts'
import { FORMAT, type LogRecord, replay } from './contents.ts'
import { fileNumbers, isShortage, makeFolder, removeFiles, StorageError, writeAtomically, writeError } from './files.ts'
import { decodeRecords, encodeRecord } from './record.ts'

export type OpenStorageResult =
  /** `cutBytes` is the length of a partly written record that a crash had left at the end of the log, and that was truncated. */
  | { readonly kind: 'opened'; readonly storage: Storage; readonly restored: Restored; readonly cutBytes: number }
  /** The files cannot be trusted. The text gives the cause and the remedy. */
  | { readonly kind: 'unusable'; readonly text: string }

const LOG_PREFIX = 'log-'
const SNAPSHOT_PREFIX = 'snapshot-'

const logName = (number: number): string => `${LOG_PREFIX}${number}`
const snapshotName = (index: number): string => `${SNAPSHOT_PREFIX}${index}`

/**
 * Stores one member's append-only log of entries and votes, and its latest snapshot. After each snapshot a new log file begins with the
 * records that are still needed, and the old file is deleted.
 */
export class Storage {
  readonly id: NodeId
  readonly #folder: string
  #file: FileHandle
  /** The number in the name of the current log file. */
  #number: number
  /** The file is valid up to this size. */
  #size: number
  #hardState: HardState
  #broken: StorageError | null = null
  /** The batch that is in the log already, while its `save` has yet to begin the next log file. */
  #appended: Write | null = null

  private constructor(
    folder: string,
    id: NodeId,
    log: { readonly file: FileHandle; readonly number: number; readonly size: number },
    hardState: HardState,
  ) {
    this.#folder = folder
    this.id = id
    this.#file = log.file
    this.#number = log.number
    this.#size = log.size
    this.#hardState = hardState
  }

  /** @param newId becomes the node ID if the folder has no data yet */
  static async open(folder: string, newId: NodeId): Promise<OpenStorageResult> {
    try {
      await makeFolder(folder)
      const numbers = await fileNumbers(folder, LOG_PREFIX)
      return numbers.length === 0 ? await Storage.#create(folder, newId) : await Storage.#load(folder, numbers)
    } catch (error) {
      return { kind: 'unusable', text: `${folder}: ${(error as Error).message}` }
    }
  }

  static async #create(folder: string, id: NodeId): Promise<OpenStorageResult> {
    const snapshots = await fileNumbers(folder, SNAPSHOT_PREFIX)
    if (snapshots.length > 0) return damaged(folder, 'there is a snapshot but no log')
    const begin = encodeLog([{ kind: 'begin', format: FORMAT, id, snapshotIndex: 0 }])
    await writeAtomically(folder, logName(1), begin)
    const file = await open(join(folder, logName(1)), 'r+')
    const restored = NOTHING_RESTORED
    const storage = new Storage(folder, id, { file, number: 1, size: begin.length }, restored.hardState)
    return { kind: 'opened', storage, restored, cutBytes: 0 }
  }

  static async #load(folder: string, numbers: readonly number[]): Promise<OpenStorageResult> {
    const snapshots = await fileNumbers(folder, SNAPSHOT_PREFIX)
    const newest = snapshots.at(-1)
    const snapshot = newest === undefined ? null : readSnapshot(await readFile(join(folder, snapshotName(newest))))
    if (snapshot === 'damaged') return damaged(folder, `${snapshotName(newest ?? 0)} is damaged`)
    const records: LogRecord[] = []
    const last = { number: 0, size: 0, cutBytes: 0 }
    for (const number of numbers) {
      const content = await readFile(join(folder, logName(number)))
      const { texts, end, rest } = decodeRecords(content)
      const isLast = number === numbers.at(-1)
      // A crash can leave a partly written record only at the end of the newest file.
      if (rest === 'damaged' || (rest === 'torn' && !isLast)) {
        return damaged(folder, `${logName(number)} is damaged at byte ${end} of ${content.length}`)
      }
      // The checksum shows that this is the text which was written, so it needs no validation.
      for (const text of texts) records.push(JSON.parse(text) as LogRecord)
      if (isLast) Object.assign(last, { number, size: end, cutBytes: content.length - end })
    }
    const restored = replay(snapshot, records)
    if (typeof restored === 'string') return damaged(folder, restored)
    const file = await open(join(folder, logName(last.number)), 'r+')
    if (last.cutBytes > 0) await file.truncate(last.size)
    // The last run may have ended between a write or a rename and its sync. This run acknowledges all that it has read, so that must be durable.
    await file.datasync()
    await syncDirectory(folder)
    const storage = new Storage(folder, restored.id, { file, ...last }, restored.hardState)
    // Older snapshots remain if the program ended between writing a snapshot and deleting its predecessor. They are harmless.
    await removeFiles(folder, snapshots.slice(0, -1).map(snapshotName))
    return { kind: 'opened', storage, restored, cutBytes: last.cutBytes }
  }

  /**
   * Writes and syncs one batch. A `snapshot` in it comes from the Raft leader, and the record `installed` says that it replaces the log so far.
   * @throws {StorageError} With `full` or `shortage`, the caller may retry the same batch. With `broken`, the state of the disk is unknown, and
   * every later call fails too.
   */
  async save(write: Write): Promise<void> {
    if (this.#broken) throw this.#broken
    // The failed attempt may have created the next file. A retry must not append to the older one, because only the newest may end in a torn record.
    if (write !== this.#appended) await this.#appendBatch(write)
    this.#appended = write
    if (write.snapshot) await this.#beginNewLog(write.snapshot, write.entries)
    this.#appended = null
  }

  async #appendBatch({ snapshot, entries, hardState }: Write): Promise<void> {
    const records: LogRecord[] = []
    if (snapshot) {
      await this.#writeSnapshot(snapshot)
      records.push({ kind: 'installed', index: snapshot.index, term: snapshot.term })
    }
    if (hardState) records.push({ kind: 'hard-state', hardState })
    for (const entry of entries) records.push({ kind: 'entry', entry })
    if (records.length > 0) await this.#append(encodeLog(records))
    this.#hardState = hardState ?? this.#hardState
  }

  /** Replaces the log up to the snapshot's index with the snapshot. `entries` are those that follow it. */
  async compact(snapshot: Snapshot, entries: readonly Entry[]): Promise<void> {
    if (this.#broken) throw this.#broken
    await this.#writeSnapshot(snapshot)
    await this.#beginNewLog(snapshot, entries)
  }

  async close(): Promise<void> {
    await this.#file.close()
  }

  async #append(bytes: Buffer): Promise<void> {
    const path = join(this.#folder, logName(this.#number))
    try {
      for (let done = 0; done < bytes.length; ) {
        done += (await this.#file.write(bytes, done, bytes.length - done, this.#size + done)).bytesWritten
      }
    } catch (error) {
      await this.#truncatePartialWrite(path)
      throw this.#rememberIfBroken(writeError(error, path))
    }
    try {
      await this.#file.datasync()
    } catch (error) {
      throw this.#rememberIfBroken(new StorageError('broken', `${path} cannot be synced: ${(error as Error).message}`))
    }
    this.#size += bytes.length
  }

  /** Removes a partly written batch, which would otherwise look like an acknowledged one. */
  async #truncatePartialWrite(path: string): Promise<void> {
    try {
      await this.#file.truncate(this.#size)
    } catch (error) {
      // The next attempt writes the same bytes over the remains, and after a crash they are a torn record at the end of the log.
      if (isShortage(error)) return
      throw this.#rememberIfBroken(
        new StorageError('broken', `${path} cannot be cut back: ${(error as Error).message}`),
      )
    }
  }

  #rememberIfBroken(error: StorageError): StorageError {
    if (error.kind === 'broken') this.#broken = error
    return error
  }

  async #writeSnapshot(snapshot: Snapshot): Promise<void> {
    await writeAtomically(this.#folder, snapshotName(snapshot.index), encodeRecord(JSON.stringify(snapshot)))
  }

  async #beginNewLog(snapshot: Snapshot, entries: readonly Entry[]): Promise<void> {
    const number = this.#number + 1
    const content = encodeLog([
      { kind: 'begin', format: FORMAT, id: this.id, snapshotIndex: snapshot.index },
      // This record supersedes the entries of all earlier files.
      { kind: 'installed', index: snapshot.index, term: snapshot.term },
      { kind: 'hard-state', hardState: this.#hardState },
      ...entries.filter(({ index }) => index > snapshot.index).map((entry) => ({ kind: 'entry', entry }) as const),
    ])
    await writeAtomically(this.#folder, logName(number), content)
    const file = await open(join(this.#folder, logName(number)), 'r+')
    const former = this.#file
    this.#file = file
    this.#number = number
    this.#size = content.length
    await former.close()
    const logs = await fileNumbers(this.#folder, LOG_PREFIX)
    await removeFiles(this.#folder, logs.filter((one) => one < number).map(logName))
    const snapshots = await fileNumbers(this.#folder, SNAPSHOT_PREFIX)
    await removeFiles(this.#folder, snapshots.filter((one) => one < snapshot.index).map(snapshotName))
    await syncDirectory(this.#folder)
  }
}

function encodeLog(records: readonly LogRecord[]): Buffer {
  return Buffer.concat(records.map((record) => encodeRecord(JSON.stringify(record))))
}

function readSnapshot(content: Buffer): Snapshot | 'damaged' {
  const { texts, rest } = decodeRecords(content)
  const [text] = texts
  return text === undefined || rest !== 'nothing' ? 'damaged' : (JSON.parse(text) as Snapshot)
}

function damaged(folder: string, what: string): OpenStorageResult {
  const help =
    'This member does not take part, since it may have forgotten what it voted for. To let it start over with the data ' +
    'of the others, move the directory away and start it again.'
  return { kind: 'unusable', text: `${folder}: ${what}. ${help}` }
}
