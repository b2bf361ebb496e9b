/**
 * Puts the agent and its lease guards (the processes that enforce the leader's lease) ahead of PostgreSQL in the queue for a CPU. A heartbeat that
 * waits behind a hundred busy backends comes too late.
 *
 * Where it has the right, the agent raises itself, and its children return to the nice value at which it was started. In a container it can only
 * lower its children. That costs them nothing against other containers, because nice values count only within one CPU cgroup.
 */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { readdirSync, writeFileSync } from 'node:fs'
import { getPriority, setPriority } from 'node:os'
import { readKernelFile } from './memory.ts'

/** At this value a thread weighs as much as 28 at the default. `LimitNICE` in the systemd unit permits it. */
const AGENT_NICE = -15
const LOWEST_NICE = 19
/** The kernel accepts one change of an autogroup in 100 ms, from all unprivileged processes together. */
const AUTOGROUP_RETRY = { pauseMs: 150, times: 20 }

/** The nice value for children, or `null` while they may inherit that of this process. */
let childNice: number | null = null
let hasRaisedAutogroup = false

/**
 * Raises the priority of all of the agent's threads, if it may, and chooses the nice value of its future children.
 * @param fallbackNice the nice value for children if the agent may not raise itself
 */
export function takePriority(fallbackNice: number | null): void {
  const initialNice = getPriority()
  if (initialNice > AGENT_NICE) for (const thread of threadsOf(process.pid)) trySetPriority(thread, AGENT_NICE)
  const isRaised = getPriority() < initialNice
  childNice = isRaised ? initialNice : fallbackNice
  // An autogroup is the scheduler's group for one session (see `raiseAutogroup`). It is raised only if the agent leads its session, because it would
  // otherwise hold other programs too. The session ID is the fourth field after the command name.
  const session = readKernelFile('/proc/self/stat')?.split(') ').at(-1)?.split(' ')[3]
  hasRaisedAutogroup = isRaised && Number(session) === process.pid
  raiseAutogroup(process.pid)
}

/**
 * Raises the priority of a process's session. Outside a CPU cgroup, Linux may divide the CPU among sessions first (autogroups), and a nice value then
 * counts only within its session. Each PostgreSQL backend is a session. So is each lease guard, which therefore inherits the agent's nice value but
 * not its autogroup.
 */
export function raiseAutogroup(pid: number | undefined, retries: number = AUTOGROUP_RETRY.times): void {
  if (!hasRaisedAutogroup || pid === undefined) return
  try {
    writeFileSync(`/proc/${pid}/autogroup`, String(AGENT_NICE))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EAGAIN' && retries > 0)
      setTimeout(() => raiseAutogroup(pid, retries - 1), AUTOGROUP_RETRY.pauseMs).unref()
  }
}

/** Starts PostgreSQL, a tool or a script at the children's nice value. If the agent's autogroup is raised, the child gets a session of its own. */
export function spawnBelowAgent(program: string, args: readonly string[], options: SpawnOptions): ChildProcess {
  const child = spawn(program, args, hasRaisedAutogroup ? { ...options, detached: true } : options)
  if (child.pid !== undefined) lowerChild(child.pid)
  return child
}

/** A child is lowered only after its start, because `spawn` blocks the agent until the child has had a CPU. */
export function lowerChild(pid: number): void {
  if (childNice !== null) lowerTree(pid, childNice)
}

/** Gives a child that does background work a lower priority than PostgreSQL has. */
export function lowerToBackground(pid: number): void {
  lowerTree(pid, Math.min(LOWEST_NICE, Math.max(0, childNice ?? 0) + 10))
}

/** Whether the agent gets a CPU before the programs that it starts. */
export function outranksChildren(): boolean {
  return childNice !== null && getPriority() < childNice
}

/** Whether the agent gets a CPU before this process, or `null` if the process is gone. */
export function outranks(pid: number): boolean | null {
  const nice = niceOf(pid)
  return nice === null ? null : getPriority() < nice
}

/** The child may already have forked. Parents come first, so that later forks inherit the new value. */
function lowerTree(pid: number, nice: number): void {
  for (const thread of threadsOf(pid)) {
    if ((niceOf(thread) ?? nice) < nice) trySetPriority(thread, nice)
    const children = readKernelFile(`/proc/${pid}/task/${thread}/children`)?.match(/\d+/g) ?? []
    for (const child of children) lowerTree(Number(child), nice)
  }
}

/** On Linux each thread has its own nice value. */
function threadsOf(pid: number): readonly number[] {
  try {
    return readdirSync(`/proc/${pid}/task`).map(Number)
  } catch {
    return [pid]
  }
}

function niceOf(thread: number): number | null {
  try {
    return getPriority(thread)
  } catch {
    return null
  }
}

function trySetPriority(thread: number, nice: number): void {
  try {
    setPriority(thread, nice)
  } catch {
    // The thread has already ended, or this user may not change its priority.
  }
}
