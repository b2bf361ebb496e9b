/**
 * The lease guard may kill the primary while no agent runs. It records that kill in the lease file, so that an agent can report later why
 * PostgreSQL ended.
 */
import { rm, rmdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { openOwn } from '../files/own-file.ts'
import { checksumOf, parseLeaseRecord, RECORD_BYTES, readAt } from './lease-file.ts'

/** The lease guard has killed a server. */
export interface GuardKill {
  /** The wall-clock time of the kill, in milliseconds since 1970. */
  readonly atMs: number
  /** The process id of the postmaster. */
  readonly pid: number
}

const MAGIC = 0x5352544d
/** The size of `struct strike` in fence/guard.c, which follows the lease record. */
const BYTES = 32

/** Reads the guard's record of a kill and removes it from the lease file, so that it is reported at most once. `null`: there was no kill. */
export async function takeGuardKill(leaseFile: string): Promise<GuardKill | null> {
  const file = await openOwn(leaseFile, 'update').catch(() => null)
  if (!file) return null
  try {
    const kill = parseGuardKill(await readAt(file, RECORD_BYTES, BYTES))
    if (kill) await file.truncate(RECORD_BYTES)
    return kill
  } catch {
    return null
  } finally {
    await file.close()
  }
}

/** Removes the lease file if it guards no server and records no kill. A guard that still has it open notices the removal, and exits. */
export async function removeIdleLease(leaseFile: string): Promise<void> {
  if (await isIdle(leaseFile)) await rm(leaseFile, { force: true })
  // The folder stays if other members of this user have their files in it.
  await rmdir(dirname(leaseFile)).catch(() => undefined)
}

async function isIdle(leaseFile: string): Promise<boolean> {
  const file = await openOwn(leaseFile, 'read').catch(() => null)
  if (!file) return false
  try {
    const buffer = await readAt(file, 0, RECORD_BYTES + BYTES)
    return buffer.length === RECORD_BYTES && parseLeaseRecord(buffer)?.deadlineMs === 0
  } finally {
    await file.close()
  }
}

function parseGuardKill(buffer: Buffer): GuardKill | null {
  if (buffer.length < BYTES || buffer.readUInt32LE(0) !== MAGIC) return null
  if (buffer.readBigUInt64LE(BYTES - 8) !== checksumOf(buffer, BYTES)) return null
  return { atMs: Number(buffer.readBigUInt64LE(8)), pid: buffer.readUInt32LE(16) }
}
