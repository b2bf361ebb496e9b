/**
 * The lease guard (fence/guard.c) is a separate process that kills the primary when its lease ends, even if the agent hangs or is gone. The agent
 * passes it the server's process id and the deadline in a small binary file. A checksum lets a reader reject an incomplete record.
 */
import type { FileHandle } from 'node:fs/promises'
import { openOwn } from '../files/own-file.ts'
import { onFile } from '../files/write.ts'

/** What the guard knows of the server and its lease; the layout is that of `struct record` in fence/guard.c. */
export interface LeaseRecord {
  /** Each new guard gets a higher number, and an older guard exits when it finds a higher number than its own in the file. */
  readonly generation: number
  /** The deadline on the boot clock, which goes on while the host sleeps. 0 means that there is nothing to guard. */
  readonly deadlineMs: number
  readonly pid: number
  /** Start of the process in clock ticks since boot, as in /proc/PID/stat. */
  readonly startTicks: number
  /** Counts the writes of the record. The guard does not use it. */
  readonly sequence: number
  /** The wall-clock time of the write, which is only for an operator to read. */
  readonly writtenMs: number
}

/** The first four bytes of a lease record, "MTRG" in ASCII. */
const MAGIC = 0x4752544d
/** The size of the lease record. The guard writes its record of a kill after it. */
export const RECORD_BYTES = 56

export function printLeaseRecord(record: LeaseRecord): Buffer {
  const buffer = Buffer.alloc(RECORD_BYTES)
  buffer.writeUInt32LE(MAGIC, 0)
  buffer.writeUInt32LE(record.generation, 4)
  buffer.writeBigUInt64LE(BigInt(Math.floor(record.deadlineMs)), 8)
  buffer.writeUInt32LE(record.pid, 16)
  buffer.writeBigUInt64LE(BigInt(record.startTicks), 24)
  buffer.writeBigUInt64LE(BigInt(record.sequence), 32)
  buffer.writeBigUInt64LE(BigInt(Math.floor(record.writtenMs)), 40)
  buffer.writeBigUInt64LE(checksumOf(buffer), RECORD_BYTES - 8)
  return buffer
}

/** @returns `null` for anything that was not written by `printLeaseRecord` as a whole */
export function parseLeaseRecord(buffer: Buffer, magic = MAGIC): LeaseRecord | null {
  if (buffer.length < RECORD_BYTES || buffer.readUInt32LE(0) !== magic) return null
  if (buffer.readBigUInt64LE(RECORD_BYTES - 8) !== checksumOf(buffer)) return null
  return {
    generation: buffer.readUInt32LE(4),
    deadlineMs: Number(buffer.readBigUInt64LE(8)),
    pid: buffer.readUInt32LE(16),
    startTicks: Number(buffer.readBigUInt64LE(24)),
    sequence: Number(buffer.readBigUInt64LE(32)),
    writtenMs: Number(buffer.readBigUInt64LE(40)),
  }
}

/**
 * The record for the short peer lease of fast failover, at whose deadline a second guard suspends the server. It has the same layout under another
 * magic number, so that neither guard accepts the other's file.
 */
export interface PeerRecord extends Pick<LeaseRecord, 'deadlineMs' | 'pid' | 'startTicks'> {
  /** The suspended server is killed this long after the deadline. */
  readonly killAfterMs: number
}

const PEER_MAGIC = 0x5052544d

export function printPeerRecord(record: PeerRecord): Buffer {
  const buffer = printLeaseRecord({ ...record, generation: 0, sequence: 0, writtenMs: 0 })
  buffer.writeUInt32LE(PEER_MAGIC, 0)
  buffer.writeUInt32LE(Math.min(record.killAfterMs, 0xffffffff), 20)
  buffer.writeBigUInt64LE(checksumOf(buffer), RECORD_BYTES - 8)
  return buffer
}

/**
 * Changes the deadline of an encoded record in place, because each heartbeat does so and encoding costs more than the write. The checksum is an XOR
 * of all words, so it can be updated from the old and the new deadline.
 */
export function moveDeadline(record: DataView, deadlineMs: number): void {
  const deadline = BigInt(Math.floor(deadlineMs))
  const check = record.getBigUint64(RECORD_BYTES - 8, true) ^ record.getBigUint64(8, true) ^ deadline
  record.setBigUint64(8, deadline, true)
  record.setBigUint64(RECORD_BYTES - 8, check, true)
}

export function parsePeerRecord(buffer: Buffer): PeerRecord | null {
  const record = parseLeaseRecord(buffer, PEER_MAGIC)
  return record && { ...record, killAfterMs: buffer.readUInt32LE(20) }
}

/** The XOR of all words of a record but the last. */
export function checksumOf(buffer: Buffer, bytes = RECORD_BYTES): bigint {
  let check = 0n
  for (let at = 0; at < bytes - 8; at += 8) check ^= buffer.readBigUInt64LE(at)
  return check
}

/**
 * The file that the agent and the guard share. It is never replaced once it exists, because guards of earlier agents have it open. Any user
 * who can write it decides how long a server takes writes, so it must belong to the agent's user alone.
 */
export class LeaseFile {
  readonly #find: () => Promise<string>
  #open: { readonly path: string; readonly handle: FileHandle } | null = null

  /** @param find returns the path of the file */
  constructor(find: () => Promise<string>) {
    this.#find = find
  }

  /** The path of the file; `null` before it was read or written. */
  get path(): string | null {
    return this.#open?.path ?? null
  }

  /** `null`: the file is missing, or has no valid record. @throws ForeignFileError */
  async read(): Promise<LeaseRecord | null> {
    this.#open ??= await this.#openExisting()
    return this.#open && parseLeaseRecord(await readAt(this.#open.handle, 0, RECORD_BYTES))
  }

  /** The whole record goes into one write, so that a reader sees either the old record or the new one. */
  async write(record: LeaseRecord): Promise<void> {
    this.#open ??= (await this.#openExisting()) ?? (await this.#create())
    await onFile(this.#open.path, this.#open.handle.write(printLeaseRecord(record), 0, RECORD_BYTES, 0))
  }

  async close(): Promise<void> {
    const open = this.#open
    this.#open = null
    await open?.handle.close()
  }

  async #openExisting(): Promise<{ readonly path: string; readonly handle: FileHandle } | null> {
    const path = await this.#find()
    try {
      return { path, handle: await openOwn(path, 'update') }
    } catch (error) {
      if (isMissing(error)) return null
      throw error
    }
  }

  async #create(): Promise<{ readonly path: string; readonly handle: FileHandle }> {
    for (let attempt = 1; ; attempt += 1) {
      const path = await this.#find()
      try {
        return { path, handle: await openOwn(path, 'create') }
      } catch (error) {
        // Another agent that exited at this moment has removed the empty folder, so the next attempt creates it again.
        if (!isMissing(error) || attempt === 3) throw error
      }
    }
  }
}

function isMissing(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'ENOENT'
}

/** The result is shorter than `bytes` where the file ends. */
export async function readAt(file: FileHandle, position: number, bytes: number): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read(Buffer.alloc(bytes), 0, bytes, position)
  return buffer.subarray(0, bytesRead)
}
