import type { ChildProcess } from 'node:child_process'
import { scriptEnvironment } from '../../cluster/connections/child-environment.ts'
import type { Role } from '../../cluster/instance.ts'
import type { Log } from '../../ports/log.ts'
import type { CallbackName, Callbacks } from '../../ports/postgres.ts'
import { spawnBelowAgent } from '../../system/priority.ts'
import type { Context } from '../context.ts'
import { errorText } from '../files.ts'
import { killTree, type ProcessIdentity, processStat, signalProcess } from '../processes/process-table.ts'
import { splitShellWords } from './shell-words.ts'

/** Runs the user's callbacks in the background. */
export class CallbackRunner implements Callbacks {
  readonly #context: Pick<Context, 'config' | 'log'>
  /** `on_reload` has its own runner, so that a reload never kills the script of a start, a stop or a role change. */
  readonly #reloads: SerialRunner
  readonly #others: SerialRunner
  /** Whether any callback but `on_reload` has been due since the agent started, even if no script is configured for it. */
  attempted = false

  constructor(context: Pick<Context, 'config' | 'log'>) {
    this.#context = context
    this.#reloads = new SerialRunner(context.log, 'politely')
    this.#others = new SerialRunner(context.log, 'at once')
  }

  fire(name: CallbackName, role: Role): void {
    if (name !== 'on_reload') this.attempted = true
    const { postgresql, scope } = this.#context.config()
    const command = postgresql.callbacks[name]
    if (!command) return
    const split = splitShellWords(command)
    if (split.kind === 'malformed') {
      this.#context.log.error(`callback ${name}: ${split.problem}: ${command}`)
      return
    }
    const runner = name === 'on_reload' ? this.#reloads : this.#others
    runner.run([...split.words, name, role === 'promoted' ? 'primary' : role, scope])
  }
}

interface Running {
  readonly argv: readonly string[]
  readonly child: ChildProcess
  readonly identity: ProcessIdentity | null
}

/** Runs one callback at a time. A new callback ends the running one. If several are waiting for that end, only the latest runs (spec 9.2). */
class SerialRunner {
  readonly #log: Log
  readonly #killMode: 'politely' | 'at once'
  #running: Running | null = null
  #next: readonly string[] | null = null

  constructor(log: Log, killMode: 'politely' | 'at once') {
    this.#log = log
    this.#killMode = killMode
  }

  run(argv: readonly string[]): void {
    this.#next = argv
    const running = this.#running
    if (!running) return this.#begin()
    // The process has not started or is gone already. The event of its end starts the next callback.
    if (!running.identity) return
    if (this.#killMode === 'politely') signalProcess(running.identity.pid, 'SIGTERM')
    killTree(running.identity)
    this.#log.warning(
      `The callback ${running.argv.join(' ')} had not finished when the next one was due, and was killed`,
    )
  }

  #begin(): void {
    const argv = this.#next
    this.#next = null
    const [program, ...args] = argv ?? []
    if (!argv || !program) return
    const failed = (error: unknown): void =>
      this.#log.error(`Failed to start the callback ${argv.join(' ')}: ${errorText(error)}`)
    let child: ChildProcess
    try {
      child = spawnBelowAgent(program, args, {
        env: scriptEnvironment(process.env),
        stdio: ['ignore', 'inherit', 'inherit'],
      })
    } catch (error) {
      failed(error)
      return
    }
    this.#running = { argv, child, identity: child.pid === undefined ? null : processStat(child.pid) }
    const onEnd = (): void => {
      if (this.#running?.child !== child) return
      this.#running = null
      this.#begin()
    }
    child.once('exit', onEnd)
    child.once('error', (error) => {
      failed(error)
      onEnd()
    })
  }
}
