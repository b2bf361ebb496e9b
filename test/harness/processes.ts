import { spawn } from 'node:child_process'
import { closeSync, openSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import type { Host } from './host.ts'
import { asUser, type ServerUser } from './server-user.ts'

export interface ProgramOptions {
  /** What the program writes goes to the end of this file. */
  readonly logFile: string
  readonly cwd: string
  readonly user: ServerUser | null
  readonly env?: Readonly<Record<string, string>>
  /** The program gets only `env`, and nothing of our own environment. */
  readonly bareEnv?: boolean
  /** The network namespace to run in; needs root. */
  readonly namespace?: string | null
  /** The host's own disk and boot ID. They are used only together with `namespace`. */
  readonly volume?: Host['volume']
  /** The program may change the addresses of that namespace, as with `AmbientCapabilities=CAP_NET_ADMIN`. */
  readonly isNetAdmin?: boolean
  /** A command that runs as root and execs the rest, as a service manager does. It is used only together with `namespace`. */
  readonly launcher?: readonly string[]
}

export interface Exit {
  readonly code: number | null
  readonly signal: string | null
}

/** A program that was started, in a session of its own so that Ctrl-C in the terminal reaches only us. */
export interface Program {
  readonly pid: number
  /** Returns `null` while the program runs. */
  readonly exit: () => Exit | null
  readonly ended: Promise<Exit>
  /** Does nothing if the program has ended. */
  readonly signal: (signal: NodeJS.Signals) => void
}

/** @throws when the program cannot be started */
export async function startProgram(argv: readonly string[], options: ProgramOptions): Promise<Program> {
  const { namespace = null, user, launcher = [] } = options
  const [command = '', ...args] =
    namespace === null ? argv : [...withVolume(options), ...launcher, ...enter(namespace, options), ...argv]
  const log = asUser(user, () => openSync(options.logFile, 'a'))
  const child = spawn(command, args, {
    cwd: options.cwd,
    detached: true,
    stdio: ['ignore', log, log],
    env: options.bareEnv ? options.env : cleanEnvironment(namespace === null ? options.env : {}),
    ...(user && namespace === null ? { uid: user.uid, gid: user.gid } : {}),
  })
  closeSync(log)
  let exit: Exit | null = null
  const ended = new Promise<Exit>((resolve) => {
    child.once('exit', (code, signal) => {
      exit = { code, signal }
      resolve(exit)
    })
  })
  await new Promise<void>((resolve, reject) => {
    child.once('spawn', resolve)
    child.once('error', (error) => reject(new Error(`cannot start ${command}: ${error.message}`)))
  })
  const pid = child.pid ?? 0
  return {
    pid,
    exit: () => exit,
    ended,
    signal: (signal) => {
      if (exit === null) signalAll([pid], signal)
    },
  }
}

/**
 * The command prefix that gives a program a private mount namespace with its host's disk and boot ID. The other hosts' disks are unmounted there, or
 * the namespace would keep their memory allocated.
 */
function withVolume({ volume }: ProgramOptions): readonly string[] {
  if (!volume) return []
  const script = `findmnt -rn -t ext4 -o TARGET | grep "^$3/" | grep -Fxv "$1" | xargs -r umount -lcn
    mount -n --bind "$1" "$2" && mount -n --bind "$4" /proc/sys/kernel/random/boot_id && shift 4 && exec "$@"`
  const words = [volume.disk, volume.path, tmpdir(), volume.bootIdFile]
  return ['unshare', '--mount', '--propagation=private', 'sh', '-c', script, 'sh', ...words]
}

/**
 * Only root may enter a namespace, so the user is changed afterwards. The program's environment, such as a library to
 * preload, is set last. Each of these commands execs the next one, so the PID stays the same.
 */
function enter(namespace: string, { user, env = {}, isNetAdmin }: ProgramOptions): readonly string[] {
  const become = user ? ['-S', String(user.uid), '-G', String(user.gid)] : []
  const settings = Object.entries(env).map(([name, value]) => `${name}=${value}`)
  if (user && isNetAdmin) {
    const ids = [`--reuid=${user.uid}`, `--regid=${user.gid}`, '--clear-groups']
    const capability = ['--inh-caps=+net_admin', '--ambient-caps=+net_admin']
    return ['nsenter', `--net=/run/netns/${namespace}`, 'setpriv', ...ids, ...capability, 'env', ...settings]
  }
  return ['nsenter', `--net=/run/netns/${namespace}`, ...become, '--', 'env', ...settings]
}

/** Nothing of the caller's own PostgreSQL or agent settings may reach the servers. */
function cleanEnvironment(extra: Readonly<Record<string, string>> = {}): NodeJS.ProcessEnv {
  const own = Object.entries(process.env).filter(([name]) => !/^(PATRONI|PG|ETCD|NODE_TEST|NODE_OPTIONS)/.test(name))
  return { ...Object.fromEntries(own), LC_ALL: 'C.UTF-8', ...extra }
}

/** A process and everything below it, parents first. */
export function processTree(pid: number): readonly number[] {
  const children = new Map<number, number[]>()
  for (const name of readdirSync('/proc')) {
    if (!/^\d+$/.test(name)) continue
    const parent = parentOf(Number(name))
    if (parent !== null) children.set(parent, [...(children.get(parent) ?? []), Number(name)])
  }
  const tree = [pid]
  for (const member of tree) tree.push(...(children.get(member) ?? []))
  return tree
}

function parentOf(pid: number): number | null {
  try {
    return Number(statFields(`/proc/${pid}/stat`)[1])
  } catch {
    return null
  }
}

/** Whether SIGSTOP has reached every thread: it takes effect only when one of them gets the processor. */
export function isStopped(pid: number): boolean {
  const threads = readdirSync(`/proc/${pid}/task`)
  return threads.every((id) => statFields(`/proc/${pid}/task/${id}/stat`)[0] === 'T')
}

/** Returns the fields of a stat file from the state on. The name before it may contain spaces and parentheses. */
function statFields(file: string): readonly string[] {
  const stat = readFileSync(file, 'utf8')
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ')
}

/** What a process calls itself, as `ps` shows it; empty for one that has ended. */
export function processTitle(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ').trim()
  } catch {
    return ''
  }
}

/** Passes over processes that have ended. */
export function signalAll(pids: readonly number[], signal: NodeJS.Signals): void {
  for (const pid of pids) {
    try {
      process.kill(pid, signal)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
    }
  }
}

/** Whether the process has this working directory. A PID alone may have been reused. */
export function worksIn(pid: number, directory: string): boolean {
  return workingDirectory(pid) === directory
}

/**
 * Processes of PostgreSQL with their data below that folder. They must be searched for, because a server leaves the process tree of the program that
 * started it.
 */
export function serversBelow(folder: string): readonly number[] {
  const pids = readdirSync('/proc').map(Number).filter(Number.isInteger)
  return pids.filter(
    (pid) => workingDirectory(pid)?.startsWith(`${folder}/`) && /^(\S*\/)?postgres\b/.test(processTitle(pid)),
  )
}

function workingDirectory(pid: number): string | null {
  try {
    return readlinkSync(`/proc/${pid}/cwd`)
  } catch {
    return null
  }
}

export interface ResourceUse {
  readonly cpuMs: number
  readonly pssKb: number
  readonly rssKb: number
  readonly anonymousKb: number
  readonly privateKb: number
}

/** What a process has used of the processor so far and of the memory now; zeros for one that has ended. */
export function resourceUse(pid: number): ResourceUse {
  try {
    const fields = statFields(`/proc/${pid}/stat`)
    const rollup = readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8')
    const kb = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+) kB`, 'm').exec(rollup)?.[1] ?? 0)
    const ticks = Number(fields[11]) + Number(fields[12])
    return {
      cpuMs: ticks * TICK_MS,
      pssKb: kb('Pss'),
      rssKb: kb('Rss'),
      anonymousKb: kb('Anonymous'),
      privateKb: kb('Private_Clean') + kb('Private_Dirty'),
    }
  } catch {
    return { cpuMs: 0, pssKb: 0, rssKb: 0, anonymousKb: 0, privateKb: 0 }
  }
}

/** The CPU time of a process's threads, which is finer than a tick, and of its children that have ended; 0 for one that has ended. */
export function cpuMsWithChildren(pid: number): number {
  try {
    const fields = statFields(`/proc/${pid}/stat`)
    const nanoseconds = (id: string): number =>
      Number.parseInt(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8'), 10)
    const ownMs = readdirSync(`/proc/${pid}/task`).reduce((sum, id) => sum + nanoseconds(id) / 1e6, 0)
    return ownMs + (Number(fields[13]) + Number(fields[14])) * TICK_MS
  } catch {
    return 0
  }
}

/** The unit of CPU time in /proc, which is 100 ticks a second on all common Linux systems. */
const TICK_MS = 10
