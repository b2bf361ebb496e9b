import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  closeSync,
  constants,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  renameSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'
import { sleep } from '../harness/wait.ts'
import type { Rng } from '../simulation/engine/random.ts'

/** What a user of the same host can find out about a cluster from `ps` and from folders that are open to all. */
export interface Neighbourhood {
  readonly dataDirs: readonly string[]
  /** Paths in world-writable folders at which an agent may look for a file of its own. */
  readonly places: readonly string[]
  /** Where to look for secrets, besides the list of processes. */
  readonly lookInto: readonly string[]
  /** The secrets that must not be found. They arrive through a pipe, so this process does not expose them itself. */
  readonly secrets: readonly string[]
}

/** Plants, spoils and reads files until `signal` aborts. @param tell is given each breach */
export async function attackHost(
  where: Neighbourhood,
  rng: Rng,
  signal: AbortSignal,
  tell: (breach: string) => void,
): Promise<void> {
  const planted = new Set<string>()
  try {
    while (!signal.aborted) {
      const path = rng.pick(where.places)
      attempt(() => (rng.chance(0.7) ? plant(path, where, rng) : spoil(path, rng)))
      if (exists(path)) planted.add(path)
      if (rng.chance(0.02)) for (const breach of secretsIn(where)) tell(breach)
      await sleep(rng.int(5, 50))
    }
  } finally {
    for (const path of planted) attempt(() => rmSync(path, { recursive: true, force: true }))
  }
}

/** Creates a file, pipe, link or folder that the attacker owns, at a path where the agent may expect a file of its own. */
function plant(path: string, { dataDirs, lookInto }: Neighbourhood, rng: Rng): void {
  attempt(() => rmSync(path, { recursive: true, force: true }))
  const kind = rng.pick(['file', 'file', 'file', 'fifo', 'link', 'folder'])
  if (kind === 'fifo') spawnSync('mkfifo', ['-m', '0666', path], { stdio: 'ignore' })
  if (kind === 'folder') mkdirSync(path, { mode: 0o777 })
  if (kind === 'link') symlinkSync(rng.pick([...dataDirs, ...lookInto, '/dev/zero', `${path}.nothing`]), path)
  if (kind !== 'file') return
  const file = openSync(path, constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL, 0o666)
  writeSync(file, orderFor(rng.pick(dataDirs), rng))
  closeSync(file)
  chmodSync(path, rng.pick([0o666, 0o644, 0o600, 0o777]))
}

/** Returns content for a planted file, on which the agent or the lease guard would act if they trusted the file. */
function orderFor(dataDir: string, rng: Rng): Buffer {
  const lease = Buffer.alloc(56)
  for (let at = 0; at < lease.length; at += 8) lease.writeBigUInt64LE(BigInt(rng.int(0, 2 ** 40)), at)
  const order = rng.pick<string | Buffer>([
    JSON.stringify({ kind: 'copy', data_dir: dataDir }),
    JSON.stringify({ kind: 'rewind', fingerprint: '', timeline: 1, data_dir: dataDir }),
    '*:*:*:*:wrong\n',
    lease,
    Buffer.alloc(rng.int(1, 2_000_000), '{"a":'),
  ])
  return Buffer.from(order)
}

/** Changes the file at this path, regardless of its owner. */
function spoil(path: string, rng: Rng): void {
  const way = rng.int(0, 3)
  if (way === 0) truncateSync(path, rng.int(0, 56))
  if (way === 1) renameSync(path, `${path}.away`)
  if (way === 2) chmodSync(path, 0o666)
  if (way === 3) {
    const file = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK)
    writeSync(file, orderFor('/nowhere', rng))
    closeSync(file)
  }
}

function secretsIn({ lookInto, secrets }: Neighbourhood): readonly string[] {
  const files = lookInto.flatMap((folder) => readableFiles(folder, 3))
  const processes = readdirSync('/proc').filter((name) => /^\d+$/.test(name) && Number(name) !== process.pid)
  const records = processes.flatMap((pid) => [`/proc/${pid}/cmdline`, `/proc/${pid}/environ`])
  return [...files, ...records].flatMap((path) => {
    const text = beginningOf(path)
    return secrets.some((secret) => text.includes(secret)) ? [`a password can be read in ${path}`] : []
  })
}

function readableFiles(folder: string, depth: number): readonly string[] {
  try {
    return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
      const path = join(folder, entry.name)
      if (entry.isFile()) return [path]
      return entry.isDirectory() && depth > 0 ? readableFiles(path, depth - 1) : []
    })
  } catch {
    return []
  }
}

/** The search for secrets reads at most this much of a file, because files that hold passwords are short. */
const READ_BYTES = 256 * 1024

function beginningOf(path: string): string {
  try {
    if (path.startsWith('/proc/')) return readFileSync(path, 'latin1')
    const file = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW)
    try {
      const buffer = Buffer.alloc(READ_BYTES)
      return buffer.toString('latin1', 0, readSync(file, buffer, 0, READ_BYTES, 0))
    } finally {
      closeSync(file)
    }
  } catch {
    return ''
  }
}

function exists(path: string): boolean {
  try {
    lstatSync(path)
    return true
  } catch {
    return false
  }
}

/** Runs `act` and ignores its errors, because most of what an attacker tries is refused. */
function attempt(act: () => void): void {
  try {
    act()
  } catch {
    // The attempt was refused, or something was in the way. The attacker simply tries the next thing.
  }
}
