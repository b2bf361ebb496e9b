import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import { childEnvironment } from '../cluster/child-environment.ts'
import type { Config } from '../config/types.ts'
import type { Clock } from '../ports/clock.ts'
import { killTree, processStat, signalProcess } from './process-table.ts'

/** More output than this is cut: only an operator reads it. */
const OUTPUT_LIMIT = 8 * 1024 * 1024
/** From SIGTERM to SIGKILL (spec postgres.md 1.13). */
const TERMINATION_GRACE_MS = 10_000
/** A daemon that the command leaves behind may hold its output open for ever; what came until then is the output. */
const OUTPUT_GRACE_MS = 500

/** How a child process ended. `code` is `null` where it could not be started, was killed or cancelled. */
export interface RunResult {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
  /** Why there is no code. */
  readonly failure: 'not-started' | 'killed' | 'cancelled' | null
}

export interface RunOptions {
  /** Added to the cleaned environment of the agent (no PATRONI_*, no secrets). */
  readonly env?: Readonly<Record<string, string>>
  readonly stdin?: string
  /** Passed through to the agent's own output instead of being collected: long-running tools. */
  readonly inheritOutput?: boolean
  /** Given each line of its standard output, which is then not collected. */
  readonly onOutputLine?: (line: string) => void
  /** Given each line of its standard error; what it does not take (`false`) is passed through. */
  readonly onErrorLine?: (line: string) => boolean
  /** SIGTERM at abort, SIGKILL to the whole tree after 10 s. */
  readonly signal: AbortSignal
}

/** Runs PostgreSQL's programs and the operator's commands as children of the agent (spec postgres.md 1.13). */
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

  /** Runs one of PostgreSQL's own programs. */
  tool(name: string, args: readonly string[], options: RunOptions): Promise<RunResult> {
    return this.run([this.path(name), ...args], options)
  }

  /** Never throws for anything the command does. @param argv its first word is a path or a name looked up in PATH */
  async run(argv: readonly string[], options: RunOptions): Promise<RunResult> {
    const { signal } = options
    const [program, ...args] = argv
    if (signal.aborted) return { code: null, stdout: '', stderr: '', failure: 'cancelled' }
    if (!program) return { code: null, stdout: '', stderr: 'the command is empty', failure: 'not-started' }
    const output = options.inheritOutput ? 'inherit' : 'pipe'
    let child: ChildProcess
    try {
      child = spawn(program, args, {
        env: childEnvironment(process.env, options.env),
        stdio: [options.stdin === undefined ? 'ignore' : 'pipe', output, options.onErrorLine ? 'pipe' : output],
      })
    } catch (error) {
      // Arguments that no process can be given, such as text with a zero byte.
      return { code: null, stdout: '', stderr: (error as Error).message, failure: 'not-started' }
    }
    const { onOutputLine, onErrorLine } = options
    const takeOutput = (line: string): boolean => {
      onOutputLine?.(line)
      return true
    }
    const stdout = onOutputLine ? followLines(child.stdout, takeOutput) : collect(child.stdout)
    const stderr = onErrorLine ? followLines(child.stderr, onErrorLine) : collect(child.stderr)
    child.stdin?.on('error', () => {}) // It ended without reading all of it: its exit code tells the story.
    child.stdin?.end(options.stdin)

    const ended = end(child)
    const finished = new AbortController()
    const cancel = (): void => void terminate(child, this.#clock, finished.signal)
    signal.addEventListener('abort', cancel, { once: true })
    const result = await ended
    signal.removeEventListener('abort', cancel)
    finished.abort()
    if (result.kind === 'error') return { code: null, stdout: '', stderr: result.message, failure: 'not-started' }
    // A reader that counts lines needs the last ones too, however busy the host is.
    if (onOutputLine) await Promise.race([stdout.done, this.#clock.sleep(TERMINATION_GRACE_MS, signal)])
    await Promise.race([
      Promise.all([stdout.done, stderr.done]),
      this.#clock.sleep(OUTPUT_GRACE_MS, new AbortController().signal),
    ])
    child.stdout?.destroy()
    child.stderr?.destroy()
    const texts = { stdout: stdout.text(), stderr: stderr.text() }
    if (signal.aborted && result.code !== 0) return { code: null, ...texts, failure: 'cancelled' }
    return { code: result.code, ...texts, failure: result.code === null ? 'killed' : null }
  }
}

type End =
  | { readonly kind: 'exit'; readonly code: number | null }
  | { readonly kind: 'error'; readonly message: string }

function end(child: ChildProcess): Promise<End> {
  return new Promise((resolve) => {
    child.once('error', (error) => resolve({ kind: 'error', message: error.message }))
    child.once('exit', (code) => resolve({ kind: 'exit', code }))
  })
}

async function terminate(child: ChildProcess, clock: Clock, finished: AbortSignal): Promise<void> {
  const identity = child.pid === undefined ? null : processStat(child.pid)
  if (!identity) return
  signalProcess(identity.pid, 'SIGTERM')
  await clock.sleep(TERMINATION_GRACE_MS, finished)
  if (!finished.aborted) killTree(identity)
}

interface Collected {
  text(): string
  readonly done: Promise<void>
}

/** A line that does not end is handed over in pieces of this many characters. */
const LINE_MAX = 64 * 1024

/** Lines are handed over as they come; nothing is collected. */
function followLines(stream: NodeJS.ReadableStream | null, take: (line: string) => boolean): Collected {
  if (!stream) return { text: () => '', done: Promise.resolve() }
  let rest = ''
  const hand = (line: string): void => {
    if (!take(line)) process.stderr.write(`${line}\n`)
  }
  stream.setEncoding('utf8')
  stream.on('data', (piece: string) => {
    const lines = (rest + piece).split(/\r\n|\r(?!$)|\n/)
    rest = lines.pop() ?? ''
    for (const line of lines) hand(line)
    if (rest.length < LINE_MAX) return
    hand(rest)
    rest = ''
  })
  const atEnd = (): void => {
    if (rest !== '') hand(rest.replace(/\r$/, ''))
    rest = ''
  }
  return { text: () => '', done: closed(stream).then(atEnd) }
}

/** An output that breaks is an output that has ended: the exit code tells the story. */
function closed(stream: NodeJS.ReadableStream): Promise<void> {
  return new Promise((resolve) => {
    stream.on('close', resolve)
    stream.on('error', () => resolve())
  })
}

function collect(stream: NodeJS.ReadableStream | null): Collected {
  if (!stream) return { text: () => '', done: Promise.resolve() }
  const chunks: Buffer[] = []
  let size = 0
  stream.on('data', (chunk: Buffer) => {
    if (size < OUTPUT_LIMIT) chunks.push(chunk)
    size += chunk.length
  })
  return {
    text: () => Buffer.concat(chunks).toString('utf8'),
    done: closed(stream),
  }
}
