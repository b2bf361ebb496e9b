// The real implementation of `Tools`, through which the commands of `matriarchctl` use files, editors, pagers and shell commands. It also tracks what
// Ctrl-C has to respect: temporary files to remove, a child program that has the terminal, and work that must clean up before the exit.

import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { accessSync, constants, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { constants as system, tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { readAtMost, TooLargeError } from '../../files/read.ts'
import { serveLocally } from '../../http/local-server.ts'
import { CtlError } from '../errors.ts'
import type { Tools } from '../session.ts'

export interface ProcessTools extends Tools {
  /** Removes the temporary files that are in use, before the process exits on Ctrl-C. */
  cleanUp(): void
  /** True while another program has the terminal, so that Ctrl-C is meant for that program. */
  isTerminalLent(): boolean
  /**
   * Call this when the tool is told to exit. If work runs under `withoutExit`, that work gets its abort signal and may clean up first.
   * @returns false if the tool is to exit now
   */
  deferExit(cause: 'Ctrl-C' | 'other'): boolean
}

/** A wrapper such as `sudo` passes Ctrl-C on, so that one key press can arrive twice. */
const SAME_PRESS_MS = 1000
const KILL_AFTER_MS = 2000

export function processTools(env: NodeJS.ProcessEnv): ProcessTools {
  const temporary = new Set<string>()
  let terminalUsers = 0
  let protectedWork: AbortController | null = null
  let firstCtrlCAt: number | null = null
  const variable = (name: string): string | null => env[name] || null
  const which = (name: string): string | null => {
    if (name.includes('/')) return isExecutable(name) ? name : null
    const folders = (env['PATH'] ?? '').split(delimiter)
    return folders.map((folder) => join(folder, name)).find(isExecutable) ?? null
  }
  const withTerminalLent = async <T>(use: () => Promise<T>): Promise<T> => {
    terminalUsers += 1
    try {
      return await use()
    } finally {
      terminalUsers -= 1
    }
  }
  return {
    env: variable,
    which,
    readFile: async (path, maxBytes) => {
      try {
        return String(await readAtMost(path, maxBytes))
      } catch (error) {
        throw new CtlError(`Can not read ${path}: ${reasonOf(error)}`)
      }
    },
    writeFile: (path, text) =>
      writeFile(path, text).catch((error: unknown) => {
        throw new CtlError(`Can not write ${path}: ${reasonOf(error)}`)
      }),
    runCommand: (commandLine, variables, signal) => runInOwnGroup(commandLine, { ...env, ...variables }, signal),
    withoutExit: async (work) => {
      protectedWork = new AbortController()
      try {
        return await work(protectedWork.signal)
      } finally {
        protectedWork = null
      }
    },
    deferExit: (cause) => {
      if (protectedWork === null) return false
      protectedWork.abort()
      if (cause === 'other') return true
      // The first Ctrl-C lets the work clean up. A second one ends the tool, unless it comes so soon that it is the same key press.
      firstCtrlCAt ??= performance.now()
      return performance.now() - firstCtrlCAt < SAME_PRESS_MS
    },
    withTemporaryFile: async ({ prefix, suffix }, text, use) => {
      const path = join(tmpdir(), `${prefix}${randomBytes(6).toString('hex')}${suffix}`)
      writeFileSync(path, text, { flag: 'wx', mode: 0o600 })
      temporary.add(path)
      try {
        return await use({ path, read: () => readFileSync(path, 'utf8') })
      } finally {
        rmSync(path, { force: true })
        temporary.delete(path)
      }
    },
    // An existing program is run directly, even if its path has spaces. Any other text may have arguments, so the shell runs it.
    runWithTerminal: (commandLine, argument) =>
      withTerminalLent(() =>
        which(commandLine) === null
          ? exitCode('/bin/sh', ['-c', `${commandLine} "$@"`, commandLine, argument])
          : exitCode(commandLine, [argument]),
      ),
    serve: (service, signal) =>
      serveLocally(service, signal).catch((error: Error) => {
        throw new CtlError(error.message)
      }),
    page: async (program, args, text) => void (await withTerminalLent(() => exitCode(program, args, text))),
    cleanUp: () => {
      for (const path of temporary) rmSync(path, { force: true })
    },
    isTerminalLent: () => terminalUsers > 0,
  }
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return statSync(path).isFile()
  } catch {
    return false
  }
}

function reasonOf(error: unknown): string {
  const { code } = error as NodeJS.ErrnoException
  if (code === 'ENOENT') return 'no such file'
  if (code === 'EACCES') return 'permission denied'
  if (error instanceof TooLargeError) return `it ${error.reason}`
  if (code === 'EISDIR') return 'it is a directory'
  return code ?? 'unknown error'
}

/**
 * Runs a program on the user's terminal, and returns its exit code, or -1 if a signal has ended it.
 * @param input the text that a pager reads instead of the terminal
 */
function exitCode(program: string, args: readonly string[], input?: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: [input === undefined ? 'inherit' : 'pipe', 'inherit', 'inherit'] })
    child.once('error', (error) => reject(new CtlError(`Can not run ${program}: ${reasonOf(error)}`)))
    child.once('close', (code, signal) => resolve(code ?? (signal === null ? 1 : -1)))
    // The write fails if the user quits the pager before the end.
    child.stdin?.on('error', () => {}).end(input ?? '')
  })
}

/**
 * Runs a shell command in a process group of its own, which the terminal's Ctrl-C does not reach. Its output goes to standard error. On `signal` the
 * group gets SIGTERM, and SIGKILL after `KILL_AFTER_MS`.
 * @returns the exit code, or 128 plus the number of the signal that has ended the command
 */
function runInOwnGroup(commandLine: string, env: NodeJS.ProcessEnv, signal: AbortSignal): Promise<number> {
  return new Promise((resolve, reject) => {
    const child = spawn('/bin/sh', ['-c', commandLine], { env, detached: true, stdio: ['ignore', 2, 2] })
    let timer: NodeJS.Timeout | undefined
    const send = (name: NodeJS.Signals): void => {
      try {
        if (child.pid !== undefined) process.kill(-child.pid, name)
      } catch {
        // The process group has just ended, or belongs to another user after sudo.
      }
    }
    const end = (code: number | null, name: NodeJS.Signals | null): void => {
      clearTimeout(timer)
      signal.removeEventListener('abort', stop)
      resolve(code ?? 128 + (name === null ? 0 : system.signals[name]))
    }
    const stop = (): void => {
      send('SIGTERM')
      timer = setTimeout(() => {
        send('SIGKILL')
        end(null, 'SIGKILL')
      }, KILL_AFTER_MS)
    }
    signal.addEventListener('abort', stop, { once: true })
    child.once('error', (error) => reject(new CtlError(`Can not run /bin/sh: ${reasonOf(error)}`)))
    child.once('exit', end)
  })
}
