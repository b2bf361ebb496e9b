import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'

/** What a postmaster writes about itself into `postmaster.pid`. */
export interface PostmasterFile {
  /** Negative: a single-user backend. */
  readonly pid: number
  readonly dataDir: string
  /** Seconds since 1970. */
  readonly startedAt: number
  readonly port: string
  /** It is empty until the server listens on a Unix socket, and stays empty if it has none. */
  readonly socketDirectory: string
  readonly listenAddress: string
  /** `starting`, `stopping`, `standby` (recovers and takes no connections), `ready`; empty until it listens. */
  readonly status: string
}

/** @returns `null` where there is no file, or one that names no process */
export function readPostmasterFile(dataDir: string): PostmasterFile | null {
  try {
    return parsePostmasterFile(readFileSync(join(dataDir, 'postmaster.pid'), 'utf8'))
  } catch {
    return null
  }
}

export function parsePostmasterFile(text: string): PostmasterFile | null {
  const [pid = '', dataDir = '', startedAt = '', port = '', socketDirectory = '', listenAddress = '', , status = ''] =
    text.split('\n').map((line) => line.trim())
  if (!/^-?\d+$/.test(pid) || Number(pid) === 0) return null
  return { pid: Number(pid), dataDir, startedAt: Number(startedAt) || 0, port, socketDirectory, listenAddress, status }
}

/* After a crash or a reboot, `postmaster.pid` may name a PID that another process has by now. */

/** What is known of the process that `postmaster.pid` names. */
export interface Suspect {
  readonly pid: number
  readonly parent: number
  /** Seconds since 1970; `null` unknown. */
  readonly startedAt: number | null
  readonly executable: string | null
  readonly workingDirectory: string | null
}

interface Expected {
  readonly agentPid: number
  readonly agentParent: number
  /** Basename of the configured `postgres`. */
  readonly binaryName: string
  /** Real path of the data directory. */
  readonly dataDir: string
}

/** `unsure`: it runs PostgreSQL, but its directory cannot be read. */
type Verdict = 'ours' | 'unsure' | 'foreign'

/** `postmaster.pid` has whole seconds, and the postmaster reads the clock a moment after its start. */
const SAME_START_SECONDS = 3

/**
 * Whether a process is the postmaster that wrote the file, or has only reused its PID. A mistake either sends signals to an unrelated process or
 * leaves a primary unfenced.
 *
 * Each single sign can mislead: the clock may have been set, the program may have a wrapper, and the directory may have a second path.
 * So the majority of the signs that can be read decides.
 */
export function judgePostmaster(file: PostmasterFile, suspect: Suspect, expected: Expected): Verdict {
  const { pid, parent, startedAt, executable, workingDirectory } = suspect
  const runsPostgres = executable === null ? null : [expected.binaryName, 'postmaster'].includes(basename(executable))
  const signs = [
    runsPostgres,
    workingDirectory === null ? null : workingDirectory === expected.dataDir,
    startedAt === null ? null : Math.abs(startedAt - file.startedAt) < SAME_START_SECONDS,
  ]
  const margin = signs.filter((sign) => sign === true).length - signs.filter((sign) => sign === false).length
  // The agent, its parent and the tools that it runs are ruled out: a restarted container reuses the same few PIDs, and those tools can look like a
  // postmaster.
  const isOfAgent = [pid, parent].includes(expected.agentPid) || pid === expected.agentParent
  if (isOfAgent || margin < 0) return 'foreign'
  if (margin > 0) return 'ours'
  return runsPostgres && workingDirectory === null ? 'unsure' : 'foreign'
}
