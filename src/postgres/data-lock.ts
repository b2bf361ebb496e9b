/**
 * Keeps a second server off a data directory. `postmaster.pid` does that only among processes that see each other, so not between
 * containers or hosts that share a volume.
 *
 * Invariant: all holders of the lock are in the PID namespace that the lock file names. Only the holder of an exclusive flock
 * writes that name, and then keeps a shared one. A later agent in the same namespace joins with a shared flock, and PostgreSQL's
 * own interlock decides from there. The postmaster inherits the descriptor, so the lock lasts until its last child has exited.
 */
import { spawn } from 'node:child_process'
import {
  closeSync,
  constants,
  ftruncateSync,
  openSync,
  readFileSync,
  readlinkSync,
  readSync,
  statSync,
  writeSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import { errorText } from './files.ts'

const POLL_MS = 500
const POLLS_PER_WARNING = 60
/** At most this many bytes of the lock file are read. */
const HOLDER_MAX = 200
/** The exit code of flock(1) for a lock that another process holds. BusyBox gives it for errors too, but then with a message. */
const CONFLICT = 1

/** The descriptors of the lock files, by data directory. A lock is held until this process ends. */
const descriptors = new Map<string, number>()

/** For the `stdio` of a program of PostgreSQL, which then holds the lock too. */
export function dataLockDescriptors(dataDir: string): readonly number[] {
  const descriptor = descriptors.get(dataDir)
  return descriptor === undefined ? [] : [descriptor]
}

/**
 * Waits until no process in another container or on another host uses the data directory. The wait has no limit, because going on
 * would corrupt the data. Where no lock can be had at all, the agent runs without one.
 * @returns false: the signal ended the wait
 */
export async function lockDataDirectory(
  dataDir: string,
  clock: Clock,
  log: Log,
  signal: AbortSignal,
): Promise<boolean> {
  if (process.platform !== 'linux') return true
  // The file is beside the data directory, which a reinitialization replaces and initdb wants empty. packaging/image/run-member knows this name.
  const path = join(dirname(dataDir), `.${basename(dataDir)}.lock`)
  let descriptor: number | null = null
  try {
    // In a world-writable directory any user could take the lock, and keep the agent from starting.
    if (statSync(dirname(path)).mode & constants.S_IWOTH) throw new Error(`${dirname(path)} is writable for all users`)
    descriptor = openSync(path, constants.O_RDWR | constants.O_CREAT | constants.O_NOFOLLOW, 0o600)
    for (let poll = 0; !signal.aborted; poll++) {
      if (await tryLock(descriptor)) {
        descriptors.set(dataDir, descriptor)
        return true
      }
      if (poll % POLLS_PER_WARNING === 0)
        log.warning(
          `Waiting for ${path}: an agent or PostgreSQL process in another container or on another host still uses ${dataDir}. Stop that one, and do not delete this file.`,
        )
      await clock.sleep(POLL_MS, signal)
    }
  } catch (error) {
    const text = 'The data directory is not locked against other containers'
    if ((error as NodeJS.ErrnoException).syscall === 'spawn flock')
      log.warning(`${text}: install flock, from util-linux`)
    else log.info(`${text}: ${errorText(error)}`)
  }
  if (descriptor !== null) closeSync(descriptor)
  return !signal.aborted
}

/** Makes one attempt to get the shared lock as the invariant demands. The namespace's name includes the boot ID, which tells hosts apart. */
async function tryLock(descriptor: number): Promise<boolean> {
  const ownNamespace = `${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()} ${readlinkSync('/proc/self/ns/pid')}\n`
  if (await flock(descriptor, '-x')) {
    writeSync(descriptor, ownNamespace, 0)
    ftruncateSync(descriptor, ownNamespace.length)
  }
  if (readHolderNamespace(descriptor) !== ownNamespace || !(await flock(descriptor, '-s'))) return false
  // Another namespace may have taken the lock before this process got its shared flock.
  if (readHolderNamespace(descriptor) === ownNamespace) return true
  await flock(descriptor, '-u')
  return false
}

function readHolderNamespace(descriptor: number): string {
  const buffer = Buffer.alloc(HOLDER_MAX)
  return buffer.toString('utf8', 0, readSync(descriptor, buffer, 0, HOLDER_MAX, 0))
}

/**
 * Runs flock(1) for an exclusive lock (`-x`), a shared one (`-s`) or to unlock (`-u`), because Node.js has no flock(2). It returns false on a
 * conflict. The lock belongs to the open file, so it outlives the program that takes it.
 */
function flock(descriptor: number, operation: '-x' | '-s' | '-u'): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const child = spawn('flock', ['-n', operation, '3'], { stdio: ['ignore', 'ignore', 'pipe', descriptor] })
    let stderr = ''
    child.stderr?.on('data', (chunk: Buffer) => {
      stderr += chunk.toString()
    })
    child.once('error', reject)
    child.once('close', (code) => {
      if (code === 0 || (code === CONFLICT && stderr === '')) resolve(code === 0)
      else reject(new Error(stderr.trim() || `flock ended with code ${code}`))
    })
  })
}
