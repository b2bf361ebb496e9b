/* Reads Linux's /proc and signals processes. Unlike SQL, this works for a server that starts, stops or hangs. */
import { closeSync, openSync, readdirSync, readFileSync, readlinkSync, readSync } from 'node:fs'
import type { StartingProcesses } from '../../ports/postgres-probes.ts'

/** A process, told apart from a later one with the same number by the moment the kernel started it. */
export interface ProcessIdentity {
  readonly pid: number
  /** Clock ticks since boot, as the kernel counts them. */
  readonly startTicks: number
}

/** A text that two processes never share within one boot. */
export function identityText({ pid, startTicks }: ProcessIdentity): string {
  return `${pid}@${startTicks}`
}

export interface ProcessStat extends ProcessIdentity {
  readonly parent: number
  /** One letter: R, S, D, T, Z, … */
  readonly state: string
  /** Processor time since it began. */
  readonly cpuMs: number
}

/** USER_HZ: what /proc counts in, 100 on every Linux that Node runs on, whatever the kernel's own tick is. */
const TICKS_PER_SECOND = 100

// These functions read /proc. None throws if the process has ended or access is denied: the answer is then `null`, or another empty value of its
// type. They are synchronous on purpose: each takes a few microseconds, and one answer must not grow stale before the next is read.

const read = (path: string): string | null => attempt(() => readFileSync(`/proc/${path}`, 'utf8'))
const link = (path: string): string | null =>
  attempt(() => readlinkSync(`/proc/${path}`))?.replace(/ \(deleted\)$/, '') ?? null

export function processStat(pid: number): ProcessStat | null {
  const text = read(`${pid}/stat`)
  return text === null ? null : parseStat(text)
}

export const processCpuMs = (pid: number): number => processStat(pid)?.cpuMs ?? Number.NaN

/** A text that changes while the process works. Context switches count because fsync uses almost no CPU. */
export function processActivity(pid: number): string {
  return `${/^voluntary_ctxt_switches:.*/m.exec(read(`${pid}/status`) ?? '')?.[0]} ${processCpuMs(pid)}`
}

/** Whether the process sleeps in poll or epoll. On some file systems a process that waits for I/O has the state S too. */
export function waitsForEvent(pid: number): boolean {
  return read(`${pid}/wchan`)?.includes('poll') === true
}

/** Whether the process sleeps elsewhere than in poll, epoll or select; `null`: it runs, or the kernel does not tell. */
export function isBlockedOutsidePoll(pid: number): boolean | null {
  const place = read(`${pid}/wchan`)?.trim()
  return !place || place === '0' ? null : !/poll|select|hrtimeout/.test(place)
}

export function processIds(): readonly number[] {
  return (attempt(() => readdirSync('/proc')) ?? []).filter((name) => /^\d+$/.test(name)).map(Number)
}

export const executableOf = (pid: number): string | null => link(`${pid}/exe`)
export const workingDirectoryOf = (pid: number): string | null => link(`${pid}/cwd`)

export const nameOf = (pid: number): string | null => read(`${pid}/comm`)?.trimEnd() ?? null

export const argumentsOf = (pid: number): readonly string[] => read(`${pid}/cmdline`)?.split('\0') ?? []

/** Command line, arguments separated by blanks: what `ps` shows. */
export const titleOf = (pid: number): string => argumentsOf(pid).join(' ').trimEnd()

let bootTime: number | undefined

/** Seconds since 1970 at which the process started; `null` where that cannot be known. */
export function startedAt({ startTicks }: ProcessIdentity): number | null {
  bootTime ??= Number(/^btime (\d+)$/m.exec(read('stat') ?? '')?.[1] ?? Number.NaN)
  return Number.isFinite(bootTime) ? bootTime + startTicks / TICKS_PER_SECOND : null
}

function attempt<T>(read: () => T): T | null {
  try {
    return read()
  } catch {
    return null // The process has just ended, or belongs to another user.
  }
}

/** Reads `/proc/<pid>/stat`. The name, in parentheses, may itself hold blanks and parentheses. */
export function parseStat(text: string): ProcessStat | null {
  const end = text.lastIndexOf(')')
  const pid = Number.parseInt(text, 10)
  // From the state on, the fields are: 0 state, 1 parent, 11 and 12 user and system time, 19 start time.
  const fields = text.slice(end + 2).split(' ')
  const parent = Number(fields[1])
  const startTicks = Number(fields[19])
  if (end < 0 || !Number.isInteger(pid) || !Number.isInteger(parent) || !Number.isInteger(startTicks)) return null
  const cpuMs = ((Number(fields[11]) + Number(fields[12])) * 1000) / TICKS_PER_SECOND
  return { pid, parent, startTicks, state: fields[0] ?? '?', cpuMs }
}

/** Whether exactly this process still runs. A zombie does not, because it only waits to be reaped by its parent. */
export function isSameProcessAlive(one: ProcessIdentity): boolean {
  const stat = processStat(one.pid)
  return stat !== null && stat.startTicks === one.startTicks && !isDead(stat)
}

export function isDead({ state }: Pick<ProcessStat, 'state'>): boolean {
  return state === 'Z' || state === 'X'
}

/** All living descendants of `ancestor`, parents before their children. */
export function descendants(ancestor: number): readonly ProcessStat[] {
  const byParent = new Map<number, ProcessStat[]>()
  for (const pid of processIds()) {
    const stat = processStat(pid)
    if (stat === null || isDead(stat)) continue
    const siblings = byParent.get(stat.parent)
    if (siblings) siblings.push(stat)
    else byParent.set(stat.parent, [stat])
  }
  const found: ProcessStat[] = []
  const queue = [ancestor]
  for (let pid = queue.shift(); pid !== undefined; pid = queue.shift())
    for (const child of byParent.get(pid) ?? []) {
      found.push(child)
      queue.push(child.pid)
    }
  return found
}

export function children(parent: number): readonly ProcessStat[] {
  const found: ProcessStat[] = []
  for (const pid of processIds()) {
    const stat = processStat(pid)
    if (stat !== null && stat.parent === parent && !isDead(stat)) found.push(stat)
  }
  return found
}

/** A faster `children` for a single-threaded parent. It reads the kernel's list of children if there is one, and may then miss a child. */
export function childrenOfSingleThreaded(parent: number): readonly ProcessStat[] {
  const listed = read(`${parent}/task/${parent}/children`)
  if (listed === null) return children(parent)
  const found = (listed.match(/\d+/g) ?? []).flatMap((pid) => processStat(Number(pid)) ?? [])
  return found.filter((stat) => !isDead(stat))
}

/** Sends a signal. @returns `gone` where no such process exists, `forbidden` where it is not ours to signal. */
export function signalProcess(pid: number, signal: NodeJS.Signals): 'sent' | 'gone' | 'forbidden' {
  try {
    process.kill(pid, signal)
    return 'sent'
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM' ? 'forbidden' : 'gone'
  }
}

/**
 * Kills a process and everything below it. It is suspended first, so that it starts no more children while they are
 * counted; it dies before them, so that it cannot react to their end.
 */
export function killTree(root: ProcessIdentity): void {
  if (!isSameProcessAlive(root)) return
  signalProcess(root.pid, 'SIGSTOP')
  const below = descendants(root.pid)
  signalProcess(root.pid, 'SIGKILL')
  for (const one of below) if (isSameProcessAlive(one)) signalProcess(one.pid, 'SIGKILL')
}

export function startingProcesses(postmaster: number): StartingProcesses {
  const children = childrenOfSingleThreaded(postmaster).map(({ pid }) => ({ pid, title: titleOf(pid) }))
  const pidOf = (title: RegExp): number | null => children.find((child) => title.test(child.title))?.pid ?? null
  return { postmaster, startup: pidOf(/: startup\b/), checkpointer: pidOf(/: checkpointer\b/) }
}

/** The longest line of /proc/PID/stat: a name, and fifty numbers of up to twenty digits. */
const LINE_BYTES = 1200

/**
 * Watches a process that is checked very often. Its stat file stays open, so that a check is a single read. The open file belongs to this
 * very process, and never shows a later one with the same PID (ESRCH, proc(5)). If the file cannot be opened or read, the process table is
 * asked.
 */
export class WatchedProcess {
  readonly #identity: ProcessIdentity
  readonly #line = Buffer.alloc(LINE_BYTES)
  readonly #childrenPath: string
  #file: number | null = null
  #children: number | null = null

  constructor(identity: ProcessIdentity, root = '/proc') {
    this.#identity = identity
    this.#childrenPath = `${root}/${identity.pid}/task/${identity.pid}/children`
    try {
      this.#file = openSync(`${root}/${identity.pid}/stat`, 'r')
    } catch {
      return
    }
    if (parseStat(this.#read() ?? '')?.startTicks !== identity.startTicks) this.close()
  }

  isAlive(): boolean {
    const statLine = this.#read()
    if (statLine === null) return isSameProcessAlive(this.#identity)
    return !isDead({ state: statLine[statLine.lastIndexOf(')') + 2] ?? '?' })
  }

  /** `false` only if the kernel lists no child of this single-threaded process. Some kernels have no such list. */
  mayHaveChildren(): boolean {
    if (this.#file === null) return true
    try {
      this.#children ??= openSync(this.#childrenPath, 'r')
      return readSync(this.#children, this.#line, 0, LINE_BYTES, 0) > 0
    } catch {
      return true
    }
  }

  close(): void {
    for (const file of [this.#file, this.#children]) if (file !== null) closeSync(file)
    this.#file = null
    this.#children = null
  }

  #read(): string | null {
    try {
      return this.#file === null
        ? null
        : this.#line.toString('latin1', 0, readSync(this.#file, this.#line, 0, LINE_BYTES, 0))
    } catch {
      return null
    }
  }
}
