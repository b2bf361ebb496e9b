import { constants, type Stats } from 'node:fs'
import { open, readdir, readFile, stat } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { isOurs } from '../files/own-file.ts'
import { type LeaseRecord, parseLeaseRecord, RECORD_BYTES, readAt } from './lease-file.ts'

/** The name of the guard's program, such as `guard-linux-x64`. */
const PROGRAM = /^guard-linux-\w+$/

/**
 * Finds the lease guards that watch a server. A guard is a separate process that kills PostgreSQL when the lease in its file runs out. An earlier
 * agent may have left one whose lease file cannot be found again, because it was removed or an older version put it elsewhere. No agent renews such a
 * lease, so that guard would kill a healthy server.
 * @returns their process ids, including those of guards that are still needed
 */
export async function earlierGuards(server: Pick<LeaseRecord, 'pid' | 'startTicks'>): Promise<readonly number[]> {
  const found: number[] = []
  for (const entry of await readdir('/proc')) {
    if (!/^\d+$/.test(entry) || !(await isGuard(entry))) continue
    const record = await leaseWatchedBy(entry)
    if (record?.pid === server.pid && record.startTicks === server.startTicks) found.push(Number(entry))
  }
  return found
}

// A process may exit while it is being examined.
const statOrNull = (path: string): Promise<Stats | null> => stat(path).catch(() => null)

async function isGuard(pid: string): Promise<boolean> {
  const [program = ''] = (await readFile(`/proc/${pid}/cmdline`, 'latin1').catch(() => '')).split('\0')
  if (!PROGRAM.test(basename(program))) return false
  const found = await statOrNull(`/proc/${pid}`)
  return found !== null && isOurs(found)
}

/** Reads the lease through the guard's own file descriptor, because the file's name may be gone. */
async function leaseWatchedBy(pid: string): Promise<LeaseRecord | null> {
  const folder = `/proc/${pid}/fd`
  for (const descriptor of await readdir(folder).catch(() => [])) {
    const path = join(folder, descriptor)
    const record = (await statOrNull(path))?.isFile() ? await recordIn(path) : null
    if (record) return record
  }
  return null
}

async function recordIn(path: string): Promise<LeaseRecord | null> {
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK).catch(() => null)
  if (!file) return null
  try {
    return parseLeaseRecord(await readAt(file, 0, RECORD_BYTES))
  } finally {
    await file.close()
  }
}
