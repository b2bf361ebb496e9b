import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { accessSync, constants, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { serveLocally } from '../../http/local-server.ts'
import { CtlError } from '../errors.ts'
import type { Tools } from './tools.ts'

export interface ProcessTools extends Tools {
  /** Removes the temporary files that are in use, before the process exits on Ctrl-C. */
  cleanUp(): void
  /** True while another program has the terminal, so that Ctrl-C is meant for that program. */
  isTerminalLent(): boolean
}

export function processTools(env: NodeJS.ProcessEnv): ProcessTools {
  const temporary = new Set<string>()
  let lent = 0
  const set = (name: string): string | null => env[name] || null
  const which = (name: string): string | null => {
    if (name.includes('/')) return isExecutable(name) ? name : null
    const folders = (env['PATH'] ?? '').split(delimiter)
    return folders.map((folder) => join(folder, name)).find(isExecutable) ?? null
  }
  const lend = async <T>(use: () => Promise<T>): Promise<T> => {
    lent += 1
    try {
      return await use()
    } finally {
      lent -= 1
    }
  }
  return {
    env: set,
    which,
    readFile: async (path) => {
      try {
        return await readFile(path, 'utf8')
      } catch (error) {
        throw new CtlError(`Can not read ${path}: ${reasonOf(error)}`)
      }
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
      lend(() =>
        which(commandLine) === null
          ? exitCode('/bin/sh', ['-c', `${commandLine} "$@"`, commandLine, argument])
          : exitCode(commandLine, [argument]),
      ),
    serve: (service, signal) =>
      serveLocally(service, signal).catch((error: Error) => {
        throw new CtlError(error.message)
      }),
    page: (program, args, text) => lend(() => feed(program, args, text)),
    cleanUp: () => {
      for (const path of temporary) rmSync(path, { force: true })
    },
    isTerminalLent: () => lent > 0,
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
  if (code === 'EISDIR') return 'it is a directory'
  return code ?? 'unknown error'
}

function exitCode(program: string, args: readonly string[]): Promise<number> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: 'inherit' })
    child.once('error', (error) => reject(new CtlError(`Can not run ${program}: ${reasonOf(error)}`)))
    child.once('close', (code, signal) => resolve(code ?? (signal === null ? 1 : -1)))
  })
}

function feed(program: string, args: readonly string[], text: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: ['pipe', 'inherit', 'inherit'] })
    // The write fails if the user quits the pager before the end.
    child.stdin.on('error', () => {})
    child.once('error', (error) => reject(new CtlError(`Can not run ${program}: ${reasonOf(error)}`)))
    child.once('close', () => resolve())
    child.stdin.end(text)
  })
}
