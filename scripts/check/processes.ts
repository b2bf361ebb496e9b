// Commands with a time limit, and the removal of what they leave behind.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

export type Variables = Readonly<Record<string, string | undefined>>

export const MINUTE = 60_000
/** What `run` returns for a command that did not end in time. */
export const TOO_LONG = 124
/** Our exit code after one of `INTERRUPTIONS`. */
export const INTERRUPTED = 130
/** Ctrl-C, `kill`, and the end of the terminal, to which nothing can be written from then on. */
const INTERRUPTIONS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

export function say(line: string): void {
  process.stdout.write(`    ${line}\n`)
}

/**
 * What it writes goes through a pipe, also where we have a terminal: tests see the same here as in CI. (In a terminal Node
 * tells them to write in colours.)
 * @returns the exit status; `TOO_LONG` for a command that did not end within `limit` and was killed with all it started
 */
export function run(
  command: string,
  args: readonly string[],
  env: Variables,
  limit: number,
  verdict = 'FAILED',
): Promise<number> {
  if (process.exitCode === INTERRUPTED) return Promise.resolve(INTERRUPTED)
  return new Promise((done) => {
    const child = spawn(command, args, {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, FORCE_COLOR: undefined, ...env },
      detached: true,
    })
    child.stdout.pipe(process.stdout, { end: false })
    child.stderr.pipe(process.stderr, { end: false })
    const signalAll = (signal: NodeJS.Signals): void => {
      if (child.pid !== undefined) send(-child.pid, signal)
    }
    let isLate = false
    const timer = setTimeout(() => {
      say(`${verdict}: did not end within ${limit / MINUTE} minutes`)
      isLate = true
      signalAll('SIGKILL')
    }, limit)
    // More than one may come: a terminal that closes tells its shell, and the shell tells us.
    const interrupted = (): void => {
      process.exitCode = INTERRUPTED
      signalAll('SIGTERM')
    }
    const unwatch = (): void => {
      clearTimeout(timer)
      for (const signal of INTERRUPTIONS) process.off(signal, interrupted)
    }
    for (const signal of INTERRUPTIONS) process.on(signal, interrupted)
    child.once('error', (error) => {
      unwatch()
      say(`FAILED: ${error.message}`)
      done(1)
    })
    child.once('exit', (code) => {
      unwatch()
      // All that it wrote, unless something that it left running holds the pipe open.
      void Promise.race([once(child, 'close'), sleep(1000)]).finally(() => {
        for (const stream of [child.stdout, child.stderr]) stream.destroy()
        done(isLate ? TOO_LONG : (code ?? 1))
      })
    })
  })
}

function send(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal)
  } catch {
    // It has ended by itself.
  }
}

/** Servers run as other users: open to all, as /tmp is. */
export function temporaryFolder(): string {
  const directory = mkdtempSync(join(tmpdir(), 'matriarch-check-'))
  chmodSync(directory, 0o1777)
  return directory
}

/** By `rm`: a folder that another user exchanges for a link meanwhile leads it nowhere else. */
export async function removeTree(path: string): Promise<void> {
  for (let attempt = 0; attempt < 10; attempt += 1) {
    if (spawnSync('rm', ['-rf', '--', path], { stdio: 'ignore' }).status === 0) return
    await sleep(100)
  }
}

/**
 * Kills what a suite has left running: it was interrupted, or a test failed before it could end it. Servers have sessions of
 * their own, so they are known by the folder in which they work, and other programs by the temporary folder they were given.
 */
export function endWhatWorksIn(directory: string): void {
  // An agent may start its server anew while we look: once more, and then again.
  for (let pass = 0; pass < 20; pass += 1) {
    for (const { pid, title } of processesIn(directory)) {
      say(`left running, killed: ${title}`)
      send(pid, 'SIGKILL')
    }
  }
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
