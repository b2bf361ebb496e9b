// Commands with a time limit, and the removal of what they leave behind.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'

export type Variables = Readonly<Record<string, string | undefined>>

/** What a job gets in addition to our own environment. */
export interface Environment {
  readonly variables?: Variables
  /** Folders that go before the PATH. */
  readonly path?: readonly string[]
  readonly node?: string
}

export const MINUTE = 60_000
/** What `run` returns for a command that did not end in time. */
export const TOO_LONG = 124
/** Our exit code after one of `INTERRUPTIONS`. */
export const INTERRUPTED = 130
/** Ctrl-C, `kill`, and the closing of the terminal, after which nothing can be written to it. */
const INTERRUPTIONS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
/** How long a command may tidy up after SIGTERM. */
const GRACE_MS = 20_000

let interrupted = false
/** One function for each running command, which ends that command. */
const enders = new Set<() => void>()

export const isInterrupted = (): boolean => interrupted

/** From now on a signal ends the running commands instead of this process, which then tidies up. */
export function watchInterruptions(): void {
  // More than one signal may arrive: a terminal that closes signals its shell, and the shell signals us.
  for (const signal of INTERRUPTIONS)
    process.on(signal, () => {
      interrupted = true
      for (const end of enders) end()
    })
}

export function print(line: string): void {
  process.stdout.write(`${line}\n`)
}

export function say(line: string): void {
  print(`    ${line}`)
}

/**
 * Runs a command with a time limit. Its output goes through a pipe even if we have a terminal, because Node would otherwise make the tests write in
 * colours, unlike in CI.
 * @returns the exit status; `TOO_LONG` or `INTERRUPTED` for a command that we ended, with its process group
 */
export async function run(
  command: string,
  args: readonly string[],
  variables: Variables,
  limitMs: number,
  hear: (line: string) => void = say,
): Promise<number> {
  if (interrupted) return INTERRUPTED
  const env = { ...process.env, FORCE_COLOR: undefined, ...variables }
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'], env, detached: true })
  const streams = [child.stdout, child.stderr]
  for (const input of streams) createInterface({ input }).on('line', hear)
  const closed = new Promise((done) => child.once('close', done))
  const timers: NodeJS.Timeout[] = []
  let verdict: number | undefined
  const endWith = (status: number): void => {
    const { pid } = child
    if (pid === undefined || verdict !== undefined) return
    verdict = status
    send(-pid, 'SIGTERM')
    timers.push(setTimeout(() => send(-pid, 'SIGKILL'), GRACE_MS))
  }
  const interrupt = (): void => endWith(INTERRUPTED)
  enders.add(interrupt)
  timers.push(setTimeout(() => endWith(TOO_LONG), limitMs))
  const code = await once(child, 'exit').then(
    ([status]: (number | null)[]) => status ?? 1,
    (error: unknown) => {
      hear(String(error))
      return 1
    },
  )
  enders.delete(interrupt)
  for (const timer of timers) clearTimeout(timer)
  if (verdict !== undefined && child.pid !== undefined) send(-child.pid, 'SIGKILL')
  // This waits for the rest of the command's output, but at most 5 s, because a process that the command left running may hold the pipe open.
  await Promise.race([closed, sleep(5000, null, { ref: false })])
  for (const stream of streams) stream.destroy()
  return verdict ?? code
}

function send(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal)
  } catch {
    // The process has already ended.
  }
}

/** Servers run as other users, so the folder is writable for all, as /tmp is. */
export function temporaryFolder(): string {
  const directory = mkdtempSync(join(tmpdir(), 'matriarch-check-'))
  chmodSync(directory, 0o1777)
  return directory
}

/** Uses `rm`, which does not follow a symbolic link that another user puts in the place of a folder during the removal. */
export async function removeTree(path: string): Promise<void> {
  for (let attempt = 0; attempt < 10; attempt += 1) {
    try {
      await promisify(execFile)('rm', ['-rf', '--one-file-system', '--', path])
      return
    } catch {
      await sleep(100)
    }
  }
}

/**
 * Kills what a job has left running because it was interrupted, or because a test failed before its cleanup. Servers have their own
 * sessions, so they are recognised by their working directory, and other programs by the temporary folder that they were given.
 * @returns their command lines
 */
export async function endWhatWorksIn(directory: string): Promise<string[]> {
  const killed = new Map<number, string>()
  // An agent may restart its server during the search, so the search repeats until no process is left.
  for (let pass = 0; pass < 50; pass += 1) {
    const found = processesIn(directory)
    if (found.length === 0) break
    for (const { pid, title } of found) {
      killed.set(pid, title)
      send(pid, 'SIGKILL')
    }
    await sleep(100)
  }
  return [...killed.values()]
}

function processesIn(directory: string): readonly { readonly pid: number; readonly title: string }[] {
  return readdirSync('/proc').flatMap((name) => {
    try {
      if (!/^\d+$/.test(name) || !belongsTo(name, directory)) return []
      const title = readFileSync(`/proc/${name}/cmdline`, 'utf8').replaceAll('\0', ' ').slice(0, 120)
      return [{ pid: Number(name), title }]
    } catch {
      // The process has ended, or belongs to another user.
      return []
    }
  })
}

function belongsTo(pid: string, directory: string): boolean {
  return (
    readlinkSync(`/proc/${pid}/cwd`).startsWith(`${directory}/`) ||
    readFileSync(`/proc/${pid}/environ`, 'latin1').split('\0').includes(`TMPDIR=${directory}`)
  )
}
