import { closeSync, constants, mkdirSync, openSync, readFileSync, rmdirSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'

/** The default port range lies below the range from which Linux takes the local ports of outgoing connections. */
const DEFAULT_RANGE = '20000-32000'

/**
 * A process owns a block of this many ports as long as it lives. A member that is down does not listen, so a concurrent
 * test could otherwise take its port.
 */
const BLOCK = 100

const range = process.env['MATRIARCH_PORTS'] ?? DEFAULT_RANGE
const [low = 0, high = 0] = range.split('-').map(Number)
/** The unused ports of the block that was claimed last. */
let left: number[] = []

/** The folder with the files that claim blocks of ports. All processes of this machine must share it, so it is not a suite's own temporary folder. */
const CLAIMS = process.env['MATRIARCH_PORT_CLAIMS'] ?? '/tmp'

/** Ports of 127.0.0.1 on which nothing listens, each given out once. `MATRIARCH_PORTS=21000-21999` says where to look. */
export async function freePorts(count: number): Promise<readonly number[]> {
  const ports: number[] = []
  while (ports.length < count) {
    if (left.length === 0) left = claimBlock()
    const port = left.shift()
    if (port !== undefined && (await isFree(port))) ports.push(port)
  }
  return ports
}

function claimBlock(): number[] {
  for (let first = low; first + BLOCK <= high + 1; first += BLOCK) {
    const claim = join(CLAIMS, `matriarch-ports-${first}`)
    if (!claimed(claim)) continue
    process.once('exit', () => rmSync(claim, { force: true }))
    return Array.from({ length: BLOCK }, (_, i) => first + i)
  }
  throw new Error(`no free ports in ${range} (MATRIARCH_PORTS, such as ${DEFAULT_RANGE})`)
}

function claimed(claim: string): boolean {
  try {
    if (isForsaken(claim)) removeForsaken(claim)
    writeFileSync(claim, String(process.pid), { flag: 'wx' })
    return true
  } catch {
    return false
  }
}

/** Removes the port claim of a dead process. It checks again under a lock, because another process may have replaced the stale claim with its own. */
function removeForsaken(claim: string): void {
  const lock = `${claim}.lock`
  mkdirSync(lock)
  try {
    if (isForsaken(claim)) rmSync(claim, { force: true })
  } finally {
    rmdirSync(lock)
  }
}

function isForsaken(claim: string): boolean {
  let file: number | null = null
  try {
    // Any user may have put something at this path, even a named pipe.
    file = openSync(claim, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
    process.kill(Number(readFileSync(file, 'utf8')), 0)
    return false
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'ESRCH'
  } finally {
    if (file !== null) closeSync(file)
  }
}

function isFree(port: number): Promise<boolean> {
  return new Promise((answer) => {
    const server = createServer()
    server.once('error', () => answer(false))
    server.listen(port, '127.0.0.1', () => server.close(() => answer(true)))
  })
}
