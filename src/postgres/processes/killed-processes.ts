import { readFileSync, realpathSync, statSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { withBudget } from '../../ports/clock.ts'
import type { Context } from '../context.ts'
import {
  argumentsOf,
  isSameProcessAlive,
  killTree,
  type ProcessIdentity,
  processIds,
  processStat,
  workingDirectoryOf,
} from './process-table.ts'

const SIGKILL_BIT = 1n << 8n
const POLL_MS = 100
/** A process with much memory takes a moment to exit. */
const REPORT_AFTER_MS = 1000

/** A process with SIGKILL pending never returns to user code: it cannot acknowledge a commit, however long it waits for its disk. */
export function isFenced(one: ProcessIdentity): boolean {
  try {
    const masks = readFileSync(`/proc/${one.pid}/status`, 'utf8').matchAll(/^(?:Sig|Shd)Pnd:\s+([0-9a-f]+)$/gm)
    if ([...masks].some(([, mask]) => (BigInt(`0x${mask}`) & SIGKILL_BIT) !== 0n)) return true
  } catch {
    // The process has just ended, or /proc hides its status, so the process table decides.
  }
  return !isSameProcessAlive(one)
}

/** Server processes that SIGKILL has not ended yet (state D). A write that one of them has begun may still reach the data directory. */
export class KilledProcesses {
  readonly #context: Pick<Context, 'clock' | 'log' | 'problems'>
  #known: readonly ProcessIdentity[] = []

  constructor(context: Pick<Context, 'clock' | 'log' | 'problems'>) {
    this.#context = context
  }

  get anyRemain(): boolean {
    return this.#known.some(isSameProcessAlive)
  }

  /** Reports these processes as a problem of this member. Resolves when they are gone. */
  async watch(processes: readonly ProcessIdentity[], signal: AbortSignal): Promise<void> {
    const { clock, log, problems } = this.#context
    this.#known = [...this.#known, ...processes].filter(isSameProcessAlive)
    if (await withBudget(clock, REPORT_AFTER_MS, signal, (budget) => this.waitForEnd(budget.signal))) return
    const pids = [...new Set(this.#known.map(({ pid }) => String(pid)))]
    problems.report('processes_hang', { pids }, (text) => log.warning(text))
    await this.waitForEnd(signal)
    problems.report('processes_hang', null)
  }

  /** @returns whether all were gone before the signal aborted */
  async waitForEnd(signal: AbortSignal): Promise<boolean> {
    while (this.anyRemain && !signal.aborted) await this.#context.clock.sleep(POLL_MS, signal)
    if (this.anyRemain) return false
    this.#known = []
    return true
  }
}

/**
 * Kills the runs of `pgbackrest archive-push` that a stopped server has left behind. The asynchronous one is detached, and would go on reading
 * segments that a standby recycles or a rewind overwrites. It would also write acknowledgements into a data directory that has been replaced.
 * Nothing waits for their end, because they may hang on the repository, which must not keep the server from starting.
 */
export function killArchivePushes(dataDir: string, realDataDir = realpathSync(dataDir)): void {
  const ownPaths = [dataDir.replace(/\/+$/, ''), realDataDir]
  for (const pid of processIds()) {
    const words = argumentsOf(pid)
    if (basename(words[0] ?? '') !== 'pgbackrest') continue
    // PostgreSQL passes a relative path, and the agent an absolute one. The detached process gets the path of `pg_wal`.
    const isOfServer = words.includes('archive-push:async')
      ? words.some((word) => basename(word) === 'pg_wal' && ownPaths.includes(dirname(word)))
      : words.includes('archive-push') &&
        words.some((word) => word.startsWith('pg_wal/')) &&
        workingDirectoryOf(pid) === realDataDir
    const stat = isOfServer && seesSameDirectory(pid, realDataDir) ? processStat(pid) : null
    if (stat) killTree(stat)
  }
}

/** In a container, the same path may name the directory of another server. */
function seesSameDirectory(pid: number, path: string): boolean {
  try {
    const [own, its] = ['self', pid].map((one) => statSync(`/proc/${one}/root${path}`, { throwIfNoEntry: false }))
    return own?.dev === its?.dev && own?.ino === its?.ino
  } catch {
    return false // The process belongs to another user.
  }
}
