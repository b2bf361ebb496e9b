import { join } from 'node:path'
import { UNTRANSLATED } from '../../cluster/connections/child-environment.ts'
import type { Config } from '../../config/types.ts'
import { type ProcessSignaller, type RunOptions, type RunResult, runProcess } from '../../pg-tools/process.ts'
import type { Clock } from '../../ports/clock.ts'
import { dataLockDescriptors } from '../data-lock.ts'
import { killTree, processStat, signalProcess } from '../processes/process-table.ts'

export type { RunOptions, RunResult }

/** Output beyond this size is cut off, because only a person would read it. */
const OUTPUT_LIMIT = 8 * 1024 * 1024

/** Runs PostgreSQL's programs and the user's commands as children of the agent (spec postgres.md 1.13). */
export class Commands {
  readonly #config: () => Config
  readonly #clock: Clock

  constructor(config: () => Config, clock: Clock) {
    this.#config = config
    this.#clock = clock
  }

  /** `bin_dir` and `bin_name` of the configuration; without a `bin_dir` the name alone, looked up in PATH (spec postgres.md 1.1). */
  path(tool: string): string {
    const { binDir, binName } = this.#config().postgresql
    const name = binName[tool] ?? tool
    return binDir === '' ? name : join(binDir, name)
  }

  /** Runs one of PostgreSQL's own programs. It holds the lock of the data directory too, because it may go on writing there after the agent has died. */
  tool(name: string, args: readonly string[], options: RunOptions & TreeOptions): Promise<RunResult> {
    const descriptors = dataLockDescriptors(this.#config().postgresql.dataDir)
    return this.run([this.path(name), ...args], { ...options, descriptors, env: { ...UNTRANSLATED, ...options.env } })
  }

  /** Never throws for anything the command does. @param argv its first word is a path or a name looked up in PATH */
  run(argv: readonly string[], options: RunOptions & TreeOptions): Promise<RunResult> {
    const keepBytes = { stdout: OUTPUT_LIMIT, stderr: OUTPUT_LIMIT }
    return runProcess(argv, options, {
      clock: this.#clock,
      keepBytes,
      ownGroup: false,
      started: (pid) => processTree(pid, options),
    })
  }
}

interface TreeOptions {
  /** An abort kills the whole process tree at once, because a shell that gets SIGTERM leaves its command running. */
  readonly killsTree?: boolean
  readonly onStart?: (pid: number) => void
}

function processTree(pid: number, { killsTree, onStart }: TreeOptions): ProcessSignaller {
  onStart?.(pid)
  const identity = processStat(pid)
  return {
    terminate: () => void (identity && (killsTree ? killTree(identity) : signalProcess(pid, 'SIGTERM'))),
    kill: () => void (identity && killTree(identity)),
  }
}

/**
 * Of two lines that a program of PostgreSQL has printed, returns the one that says why it failed. That is the later one, unless the earlier one is
 * an error and the later one only a remark, such as "password retrieved from file", "Is the server running" or "removing data directory".
 */
export function failureLineOf(earlier: string, later: string): string {
  const isError = (line: string): boolean => /^\w+: (?:error|fatal): /.test(line)
  return later.trim() === '' || (isError(earlier) && !isError(later)) ? earlier : later.trim()
}

/** The last thing that a program said about its failure; `null`: nothing. */
export function lastErrorLine({ stderr }: Pick<RunResult, 'stderr'>): string | null {
  return withoutProgress(stderr).split('\n').reduce(failureLineOf, '') || null
}

/** Removes the running count of kilobytes, which is meant for a terminal. */
export function withoutProgress(text: string): string {
  const lines = text
    .split(/\r?\n|\r/)
    .filter((line) => line.trim() !== '' && !/^\s*\d+\/\d+ kB \(\d+%\) copied/.test(line))
  return lines.join('\n')
}
