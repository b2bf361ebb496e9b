import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { Readable, Writable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { childEnvironment } from '../../cluster/connections/child-environment.ts'
import type { Clock } from '../../ports/clock.ts'
import { lowerChild } from '../../system/priority.ts'
import { readText } from '../files.ts'
import { fatalLine } from './fatal-line.ts'

/**
 * The server outlives the agent, so its stderr cannot be a pipe to the agent. This relay writes each line to the agent's stderr
 * and gives the agent a copy. Once the agent no longer reads, it turns into `cat`.
 */
const RELAY = `trap '' PIPE TERM INT HUP
while IFS= read -r line; do printf '%s\\n' "$line" >&2; printf '%s\\n' "$line" 2>/dev/null || exec cat >&2; done`

const TAIL_BYTES = 64 * 1024
/** The agent waits this long for the last lines of a server that has exited. */
const DRAIN_MS = 1000

/** What PostgreSQL logs during one start: on its stderr, and in the files of its logging collector. */
export class StartLog {
  readonly #dataDir: string
  readonly #sizesBefore: ReadonlyMap<string, number>
  #relay: ChildProcessByStdio<Writable, Readable, null> | null = null
  #drained: Promise<unknown> = Promise.resolve()
  #tail = ''

  private constructor(dataDir: string, sizesBefore: ReadonlyMap<string, number>) {
    this.#dataDir = dataDir
    this.#sizesBefore = sizesBefore
  }

  static async before(dataDir: string): Promise<StartLog> {
    return new StartLog(dataDir, await logFileSizes(dataDir))
  }

  /** @param launch spawns the server at once, with that stderr */
  attach<T>(launch: (stderr: Writable | 'inherit') => T): T {
    const relay = spawn('/bin/sh', ['-c', RELAY], {
      env: childEnvironment(process.env),
      cwd: '/',
      detached: true,
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    // Without a relay the server starts all the same.
    relay.on('error', () => {})
    if (relay.pid === undefined) return launch('inherit')
    relay.unref()
    lowerChild(relay.pid)
    this.#relay = relay
    this.#drained = new Promise((done) => relay.stdout.on('close', done).on('error', done))
    relay.stdout.setEncoding('utf8').on('data', (piece: string) => {
      this.#tail = (this.#tail + piece).slice(-TAIL_BYTES)
    })
    try {
      return launch(relay.stdin)
    } finally {
      relay.stdin.destroy()
    }
  }

  /** Why the server has exited; `null`: it has not logged that where the agent can read it. */
  async failure(clock: Clock, signal: AbortSignal): Promise<string | null> {
    await Promise.race([this.#drained, clock.sleep(DRAIN_MS, signal)])
    this.close()
    let log = this.#tail
    for (const [path, size] of await logFileSizes(this.#dataDir)) {
      const start = Math.max(this.#sizesBefore.get(path) ?? 0, size - TAIL_BYTES)
      if (start < size) log += `\n${await text(createReadStream(path, { start, end: size })).catch(() => '')}`
    }
    // The postmaster's first checks of its parameters bypass the log, and have no severity.
    return fatalLine(log) ?? /^postgres: .{1,200}/m.exec(this.#tail)?.[0] ?? null
  }

  close(): void {
    this.#relay?.stdout.destroy()
  }
}

/** The files that the logging collector writes, or last wrote. PostgreSQL lists the plain one first. */
export async function collectorFiles(dataDir: string): Promise<readonly string[]> {
  const listed = (await readText(join(dataDir, 'current_logfiles'))) ?? ''
  return Array.from(listed.matchAll(/^\w+ (.+)$/gm), ([, name = '']) => resolve(dataDir, name))
}

async function logFileSizes(dataDir: string): Promise<ReadonlyMap<string, number>> {
  const sizes = new Map<string, number>()
  for (const path of await collectorFiles(dataDir)) {
    const found = await stat(path).catch(() => null)
    if (found?.isFile()) sizes.set(path, found.size)
  }
  return sizes
}
