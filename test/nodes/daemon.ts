import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { processTree, signalAll } from '../harness/processes.ts'
import { LOGS } from './enclosure.ts'

const RESTART_MS = 1000

/** A program that is started again when it ends, as systemd would. It does not keep this process alive. */
export class Daemon {
  readonly #log: string
  readonly #argv: readonly string[]
  #child: ChildProcess | null = null

  constructor(name: string, argv: readonly string[]) {
    this.#log = join(LOGS, `${name}.log`)
    this.#argv = argv
    this.start()
  }

  start(): void {
    const [program = '', ...args] = this.#argv
    const log = openSync(this.#log, 'a')
    const child = spawn(program, args, { stdio: ['ignore', log, log], detached: true })
    closeSync(log)
    this.#child = child
    child.unref()
    child.on('exit', () => setTimeout(() => this.#child === child && this.start(), RESTART_MS).unref())
  }

  /** @returns its process and those below it */
  processes(): readonly number[] {
    const child = this.#child
    return child?.pid === undefined || child.exitCode !== null || child.signalCode !== null
      ? []
      : processTree(child.pid)
  }

  kill(): void {
    signalAll(this.processes(), 'SIGKILL')
    this.#child = null
  }
}

export const flags = (values: Readonly<Record<string, string | number | boolean>>): readonly string[] =>
  Object.entries(values).map(([name, value]) => `--${name}=${value}`)
