import type { ChildProcess } from 'node:child_process'
import { realpathSync, statSync } from 'node:fs'
import { basename } from 'node:path'
import { isStarting } from '../../cluster/instance.ts'
import { ServerStatus } from '../../cluster/reports/server-status.ts'
import type { Instant } from '../../cluster/time.ts'
import type { LocalServer } from '../../ports/postgres.ts'
import type { Context } from '../context.ts'
import { isFenced, KilledProcesses, killArchivePushes } from './killed-processes.ts'
import { judgePostmaster, type PostmasterFile, readPostmasterFile } from './postmaster-file.ts'
import {
  children,
  executableOf,
  identityText,
  isSameProcessAlive,
  killTree,
  type ProcessIdentity,
  processIds,
  processStat,
  signalProcess,
  startedAt,
  titleOf,
  WatchedProcess,
  workingDirectoryOf,
} from './process-table.ts'

/** A living postmaster of this member's data directory. */
export interface Postmaster extends ProcessIdentity {
  /** It runs in single-user mode: it cannot be stopped by signals. */
  readonly singleUser: boolean
  /** This agent has started it. */
  readonly isLaunchedHere?: true
}

/** If no event would announce the end of the postmaster, the agent polls at this interval. */
const POLL_MS = 1000
/** The poll is rare if an event will announce the end, because every look costs the agent a wake-up. */
const BACKSTOP_MS = 10_000
/** How long the agent waits for orphaned backends that it has killed. A killed process ends at once unless it waits for its disk. */
const ORPHAN_LIMIT_MS = 5000
/** The wait for killed processes is this short if a failover waits for it. */
const KILL_LIMIT_MS = 200
/** The pauses between the checks after `recheckSoon()`. Backends and sockets may end some milliseconds before their dying postmaster does. */
const RECHECK_PAUSES_MS = [0, 5, 15, 30, 50, 100, 200, 400] as const

/**
 * The postmasters that this process has launched, shared by all instances of `WatchedServer`. `judgePostmaster` takes every other child of the agent
 * for a tool that the agent runs, and never for the server.
 */
const launchedHere = new Set<string>()

/** The postmaster that is being watched. `child` is `null` if the agent has found it running. */
interface Tracked {
  readonly postmaster: Postmaster
  readonly child: ChildProcess | null
  readonly watched: WatchedProcess
}

function hasExited(child: ChildProcess | null): boolean {
  return child !== null && (child.exitCode !== null || child.signalCode !== null)
}

/**
 * Knows which process is this member's postmaster, whether the agent has started it or found it running, and notices its end quickly, so that a
 * failover can begin. It also kills the backends that a dead postmaster leaves behind. `ServerStatus` keeps the server's role and state.
 */
export class WatchedServer extends ServerStatus implements LocalServer {
  readonly #context: Pick<Context, 'config' | 'commands' | 'clock' | 'log'>
  readonly #watching = new AbortController()
  readonly #endListeners = new Set<() => void>()
  /** Processes that got SIGKILL and have not ended yet. */
  readonly killed: KilledProcesses
  /** When the agent last made the server read its configuration. */
  reloadedAt: Instant | null = null
  /** The data directory's path without symbolic links. */
  #resolved: { readonly dataDir: string; readonly real: string } | null = null
  #tracked: Tracked | null = null
  /** The content of postmaster.pid, cached once it says `ready`. */
  #readyFile: { readonly of: Tracked; readonly file: PostmasterFile } | null = null
  #warnedPid: number | null = null
  #isRechecking = false
  /** Called once for each postmaster that was seen alive and has ended, for whatever reason. */
  readonly #onGone: () => void

  constructor(
    context: Pick<Context, 'config' | 'commands' | 'clock' | 'log' | 'problems' | 'agent'>,
    onGone: () => void,
  ) {
    super(
      () => context.clock.now(),
      () => context.agent?.()?.serverChanged(),
    )
    this.#context = context
    this.#onGone = onGone
    this.killed = new KilledProcesses(context)
  }

  /** Aborts when the agent stops watching the server. */
  get watchSignal(): AbortSignal {
    return this.#watching.signal
  }

  isAlive(): boolean {
    return this.current() !== null
  }

  get isShuttingDown(): boolean {
    return this.pidFile()?.status === 'stopping'
  }

  get hasKilledProcesses(): boolean {
    return this.killed.anyRemain
  }

  /**
   * Returns the living postmaster, or `null`. It checks the process now, which takes some microseconds. While killed processes remain, no postmaster
   * is looked for, because postmaster.pid may still name one of them.
   */
  current(): Postmaster | null {
    const tracked = this.#tracked
    if (tracked && !hasExited(tracked.child) && tracked.watched.isAlive()) return tracked.postmaster
    if (tracked) this.#forget()
    const found = this.killed.anyRemain ? null : this.#findByPidFile()
    if (found) this.#track(found, null)
    return found
  }

  /** Tells one incarnation of the server from the next; `null` when none runs. */
  get identity(): string | null {
    const running = this.current()
    return running && identityText(running)
  }

  onEnded(listener: () => void): () => void {
    this.#endListeners.add(listener)
    return () => this.#endListeners.delete(listener)
  }

  /** Registers a postmaster that the agent has just launched. It is thus known before it writes postmaster.pid, and its exit is an event. */
  adopt(child: ChildProcess): Postmaster | null {
    const stat = child.pid === undefined ? null : processStat(child.pid)
    if (!stat) return null
    const postmaster = { pid: stat.pid, startTicks: stat.startTicks, singleUser: false, isLaunchedHere: true } as const
    this.#track(postmaster, child)
    launchedHere.add(identityText(postmaster))
    child.once('exit', () => {
      launchedHere.delete(identityText(postmaster))
      if (this.#tracked?.child === child) this.#forget()
    })
    return postmaster
  }

  /** Sends SIGHUP, as `pg_ctl reload` does. @returns false: no server got the signal */
  reload(): boolean {
    const running = this.current()
    this.reloadedAt = this.#context.clock.now()
    return running !== null && !running.singleUser && signalProcess(running.pid, 'SIGHUP') === 'sent'
  }

  /** Call this on any hint that the postmaster has ended. It checks now, and several more times within a second. */
  recheckSoon(): void {
    if (this.#isRechecking || this.#tracked === null) return
    this.#isRechecking = true
    void this.#recheck()
  }

  /** @returns whether the postmaster ended before the signal aborted */
  async waitForEnd(postmaster: Postmaster, signal: AbortSignal): Promise<boolean> {
    const { clock } = this.#context
    const child = this.#tracked?.postmaster === postmaster ? this.#tracked.child : null
    // The exit of a child is an event, but a postmaster that was found running has to be polled.
    const exitEvent = child ? new Promise((resolve) => child.once('exit', resolve)) : null
    const startedAt = clock.now()
    while (!hasExited(child) && isSameProcessAlive(postmaster)) {
      if (signal.aborted) return false
      const pollMs = clock.now() - startedAt < 5000 ? 20 : 100
      await (exitEvent ? Promise.race([exitEvent, clock.sleep(500, signal)]) : clock.sleep(pollMs, signal))
    }
    this.current()
    return true
  }

  /**
   * Returns the environment that makes `postgres` ignore the PID in `postmaster.pid`, if a process has that PID but is not this member's living
   * postmaster. It is then a zombie, or has reused the number, and PostgreSQL would take either for a running server. (A negative PID in the file
   * means single-user mode.)
   */
  envToIgnoreStalePid(): Readonly<Record<string, string>> {
    const file = this.#readFile()
    const pid = file && Math.abs(file.pid)
    return pid !== null && processStat(pid) !== null && this.#findByPidFile() === null
      ? { PG_GRANDPARENT_PID: String(pid) }
      : {}
  }

  /** What the running postmaster has written about itself. */
  pidFile(): PostmasterFile | null {
    const tracked = this.#tracked
    // The cached file is used, because the read is synchronous and on a hung disk would stop the whole agent.
    if (this.state === 'running' && this.#readyFile?.of === tracked) return this.#readyFile.file
    const file = this.#readFile()
    if (!file || !tracked || Math.abs(file.pid) !== tracked.postmaster.pid) return null
    this.#readyFile = file.status === 'ready' ? { of: tracked, file } : null
    return file
  }

  /** Kills the processes that a killed postmaster left behind, and waits a moment for their end. */
  async endOrphans(): Promise<void> {
    const { commands, config, log } = this.#context
    const { dataDir } = config().postgresql
    const real = this.#resolved?.dataDir === dataDir ? this.#resolved.real : this.#realDataDir()
    const found = orphans(real, basename(commands.path('postgres')))
    for (const { pid } of found) {
      log.warning(`Killing process ${pid} that the ended postmaster left behind: ${titleOf(pid)}`)
      signalProcess(pid, 'SIGKILL')
    }
    killArchivePushes(dataDir, real)
    // If processes that were killed earlier still remain, they are stuck, and another wait would be in vain.
    if (found.length > 0) await this.#awaitKilled(found, this.killed.anyRemain ? 0 : ORPHAN_LIMIT_MS)
  }

  /** Kills the whole server and touches none of its files. @returns whether each process is gone, a zombie, or has SIGKILL pending */
  async kill(postmaster: Postmaster): Promise<boolean> {
    if (!isSameProcessAlive(postmaster)) return true
    this.#context.log.warning('The agent kills all PostgreSQL processes with SIGKILL')
    // The postmaster is stopped first, so that it forks no new child while its children are listed.
    signalProcess(postmaster.pid, 'SIGSTOP')
    const all = [postmaster, ...children(postmaster.pid)]
    killTree(postmaster)
    if (!(await this.#awaitKilled(all, KILL_LIMIT_MS))) return false
    if (this.#tracked?.postmaster === postmaster) this.#forget()
    return true
  }

  /**
   * Waits up to `limitMs` for killed processes to end, and watches those that remain in the background.
   * @returns whether none of them can run again: each is gone or has SIGKILL pending (`isFenced`)
   */
  async #awaitKilled(processes: readonly ProcessIdentity[], limitMs: number): Promise<boolean> {
    const { clock } = this.#context
    const since = clock.now()
    while (processes.some(isSameProcessAlive) && clock.now() - since < limitMs)
      await clock.sleep(10, new AbortController().signal)
    if (!processes.every(isFenced)) return false
    if (processes.some(isSameProcessAlive)) void this.#watchKilled(processes)
    return true
  }

  async #watchKilled(processes: readonly ProcessIdentity[]): Promise<void> {
    await this.killed.watch(processes, this.watchSignal)
    for (const listener of this.#endListeners) listener()
  }

  /**
   * Polls the postmaster until `close`.
   * @param connected whether a connection is open whose loss would announce the end; the poll is then only a backstop
   */
  async watch(connected: () => boolean): Promise<void> {
    while (!this.watchSignal.aborted) {
      const isBackstop = this.#tracked === null || this.#tracked.child !== null || connected()
      await this.#context.clock.sleep(isBackstop ? BACKSTOP_MS : POLL_MS, this.watchSignal)
      if (this.#tracked) this.current()
    }
  }

  /** Stops watching. The server keeps running. */
  close(): void {
    this.#watching.abort()
  }

  #track(postmaster: Postmaster, child: ChildProcess | null): void {
    this.#tracked?.watched.close()
    // The path is resolved now, while the disk answers, because a stop needs it when the disk may hang.
    this.#resolved = { dataDir: this.#context.config().postgresql.dataDir, real: this.#realDataDir() }
    this.#tracked = { postmaster, child, watched: new WatchedProcess(postmaster) }
  }

  #forget(): void {
    this.#tracked?.watched.close()
    this.#tracked = null
    queueMicrotask(() => this.#ended())
  }

  #ended(): void {
    if (this.watchSignal.aborted) return
    this.#onGone()
    // In any other state the end of the postmaster is expected, as during a stop.
    if (this.state !== 'running' && !isStarting(this.state)) return
    // The listeners are called before the search for orphans, which is slow because it reads every process of the host.
    for (const listener of this.#endListeners) listener()
    // Busy backends do not notice the end of their postmaster. Until they finish, they write, and no new server can start.
    void this.endOrphans()
  }

  #readFile(): PostmasterFile | null {
    return readPostmasterFile(this.#context.config().postgresql.dataDir)
  }

  /** The process that postmaster.pid names, if it is a postmaster of this data directory. */
  #findByPidFile(): Postmaster | null {
    const { commands, log } = this.#context
    const file = this.#readFile()
    const stat = file && processStat(Math.abs(file.pid))
    if (!stat || !isSameProcessAlive(stat) || isCopiedFile(file, this.#realDataDir())) return null
    const verdict = judgePostmaster(
      file,
      {
        ...stat,
        // A postmaster that this agent has launched is presented as a child of init, so that it is not taken for a tool.
        parent: launchedHere.has(identityText(stat)) ? 1 : stat.parent,
        startedAt: startedAt(stat),
        executable: executableOf(stat.pid),
        workingDirectory: workingDirectoryOf(stat.pid),
      },
      {
        agentPid: process.pid,
        agentParent: process.ppid,
        binaryName: basename(commands.path('postgres')),
        dataDir: this.#realDataDir(),
      },
    )
    if (verdict === 'unsure' && this.#warnedPid !== stat.pid) {
      this.#warnedPid = stat.pid
      log.warning(`Process ${stat.pid} is taken for our postmaster although its working directory cannot be read`)
    }
    return verdict === 'foreign' ? null : { pid: stat.pid, startTicks: stat.startTicks, singleUser: file.pid < 0 }
  }

  #realDataDir(): string {
    const { dataDir } = this.#context.config().postgresql
    try {
      return realpathSync(dataDir)
    } catch {
      return dataDir
    }
  }

  async #recheck(): Promise<void> {
    const never = new AbortController().signal
    for (const waitMs of RECHECK_PAUSES_MS) {
      await this.#context.clock.sleep(waitMs, never)
      if (this.#tracked === null || this.current() === null) break
    }
    this.#isRechecking = false
  }
}

/**
 * Finds the backends of this data directory whose postmaster is gone. They could still write and answer their clients, and no new server
 * starts while they are attached to the old shared memory. The logger is spared, because it exits after all the others. A child of any
 * living server, known to the agent or not, is no orphan.
 */
function orphans(dataDir: string, binaryName: string): readonly ProcessIdentity[] {
  const isServerProcess = (pid: number): boolean => {
    const executable = executableOf(pid)
    return (
      executable !== null &&
      [binaryName, 'postmaster'].includes(basename(executable)) &&
      workingDirectoryOf(pid) === dataDir
    )
  }
  const found: ProcessIdentity[] = []
  for (const pid of processIds()) {
    const title = titleOf(pid)
    if (pid === process.pid || !title.startsWith('postgres: ') || /^postgres: (?:.*: )?logger$/.test(title)) continue
    const stat = isServerProcess(pid) ? processStat(pid) : null
    if (stat && !isServerProcess(stat.parent)) found.push(stat)
  }
  return found
}

/**
 * Whether `postmaster.pid` came with a snapshot of another server on this host. That server works in the directory that the file names, which is
 * not this member's.
 */
function isCopiedFile(file: PostmasterFile, dataDir: string): boolean {
  try {
    const [workingDir, named, own] = [`/proc/${Math.abs(file.pid)}/cwd`, file.dataDir, dataDir].map((path) => {
      const { dev, ino } = statSync(path, { bigint: true })
      return `${dev} ${ino}`
    })
    return workingDir === named && workingDir !== own
  } catch {
    return false
  }
}

/** PostgreSQL puts the client's address into the title of every process that serves a connection, and into no other title. */
const CLIENT_ADDRESS = / \[local\]|\S\(\d+\)/
const WAL_SENDER = /: (?:walsender|wal sender process) /

/** Whether this process could still acknowledge a commit to a client. A new backend has the postmaster's title until it sets its own. */
export function isUserBackend(title: string): boolean {
  if (!title.startsWith('postgres: ')) return title !== ''
  return CLIENT_ADDRESS.test(title) && !WAL_SENDER.test(title)
}
