/*
 * Finds in /proc the `restore_command` that a standby's startup process is running, and ends it if watch.ts finds that it hangs. The "wrapper" is the
 * line of shell that the agent puts around the user's command (wrapper.ts).
 */
import {
  argumentsOf,
  childrenOfSingleThreaded,
  descendants,
  killTree,
  nameOf,
  type ProcessIdentity,
  signalProcess,
  titleOf,
} from '../processes/process-table.ts'
import { RETRY_PAUSE, wrappedFile } from './wrapper.ts'

/** A running `restore_command`. */
export interface RestoreCall {
  readonly pid: number
  /** The file that the command fetches; `null`: the command runs without the wrapper, and cannot be ended. */
  readonly file: string | null
}

/** The oldest match is taken, because the startup process is older than any session, whose title could look the same. */
export function startupProcess(postmaster: ProcessIdentity): ProcessIdentity | null {
  const oldestFirst = childrenOfSingleThreaded(postmaster.pid).toSorted((a, b) => a.startTicks - b.startTicks)
  return oldestFirst.find(({ pid }) => /^postgres:(?: .+:)? startup(?: |$)/.test(titleOf(pid))) ?? null
}

/** Ends a WAL receiver that has not begun to stream. The startup process waits for it without a limit, and asks no archive meanwhile. */
export function endConnectingReceiver(postmaster: ProcessIdentity): void {
  for (const { pid } of childrenOfSingleThreaded(postmaster.pid))
    if (/^postgres:(?: .+:)? walreceiver$/.test(titleOf(pid).trim())) signalProcess(pid, 'SIGTERM')
}

/** The segment that the startup process replays or waits for. */
export function replayingSegmentOf(startup: ProcessIdentity): string | null {
  return /\b[0-9A-F]{8}([0-9A-F]{16})\b/.exec(titleOf(startup.pid))?.[1] ?? null
}

export function restoreCall(startup: ProcessIdentity): RestoreCall | null {
  for (const { pid } of childrenOfSingleThreaded(startup.pid)) {
    const words = argumentsOf(pid)
    // Newer C libraries put `--` before the command that they pass to the shell.
    const file = words.map(wrappedFile).find((found) => found !== null) ?? null
    // `recovery_end_command` is a child of the startup process too.
    if (file !== null || words.some((word) => /RECOVERY(XLOG|HISTORY)/.test(word))) return { pid, file }
  }
  return null
}

/** Uses the kernel's name of the process, because the command line may hold secrets. */
export function programOf({ pid }: RestoreCall): string {
  const names = [pid, ...descendants(pid).map((one) => one.pid)].map(nameOf)
  return names.find((name) => name !== null && !/^(ba|da|a)?sh$/.test(name)) ?? 'sh'
}

/** Whether the wrapper is pausing after an attempt with an exit code above 125. */
export function isRetrying({ pid, file }: RestoreCall): boolean {
  return file !== null && childrenOfSingleThreaded(pid).some((child) => titleOf(child.pid).trim() === RETRY_PAUSE)
}

/**
 * Kills the user's command, but not the shell wrapper around it, or PostgreSQL would shut down. While the skip file exists (wrapper.ts), the
 * wrapper then answers "no such file".
 */
export function killRestoreCommand({ pid, file }: RestoreCall): void {
  if (file !== null) for (const child of childrenOfSingleThreaded(pid)) killTree(child)
}
