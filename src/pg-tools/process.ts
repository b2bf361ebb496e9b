/*
 * Runs a child process, reads its output, and ends it on an abort: first with SIGTERM, then with SIGKILL. Both the backup tools (tool.ts) and the
 * agent's commands (postgres/tools/command-runner.ts) run through this.
 */
import type { ChildProcess } from 'node:child_process'
import { setImmediate } from 'node:timers/promises'
import { childEnvironment } from '../cluster/connections/child-environment.ts'
import type { Clock } from '../ports/clock.ts'
import { spawnBelowAgent } from '../system/priority.ts'

/** The time from SIGTERM to SIGKILL. pgBackRest needs this time to end the backup in the server. */
const TERMINATION_GRACE_MS = 10_000
/** A daemon that the command leaves behind may hold the output open for ever, so reading stops this long after the exit. */
const OUTPUT_GRACE_MS = 500

/** How a child process ended. `code` is `null` if the process could not be started, was killed or was cancelled. */
export interface RunResult {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
  /** Why there is no code. */
  readonly failure: 'not-started' | 'killed' | 'cancelled' | null
}

export interface RunOptions {
  /** These variables are added to the agent's environment, from which PATRONI_* and secrets have been removed. */
  readonly env?: Readonly<Record<string, string>> | undefined
  readonly stdin?: string | undefined
  /** The output goes to the agent's own output and is not collected. This is meant for long-running tools. */
  readonly inheritOutput?: boolean
  /** Receives each line of the standard output, which is then not collected. */
  readonly onOutputLine?: (line: string) => void
  /** Receives each line of the standard error. A line for which it returns `false` is passed on to the agent's own standard error. */
  readonly onErrorLine?: (line: string) => boolean
  /** The process inherits these open files, from descriptor 3 on. */
  readonly descriptors?: readonly number[]
  /** An abort sends SIGTERM. After 10 s, the process and all that it has started get SIGKILL. */
  readonly signal: AbortSignal
}

/** How a caller signals a process and its descendants. */
export interface ProcessSignaller {
  terminate(): void
  kill(): void
}

export interface Supervision {
  readonly clock: Pick<Clock, 'sleep'>
  /** Of the standard output, the first bytes are kept; of the standard error, the last. */
  readonly keepBytes: { readonly stdout: number; readonly stderr: number }
  /**
   * Whether the child gets a process group of its own. If so, the run lasts until the whole group has closed its output, or until SIGKILL was sent.
   * Otherwise it lasts until the child itself has exited, even if it hangs on a disk.
   */
  readonly ownGroup: boolean
  /** Called once when the child has started, before its pid can be reused. It returns the means to signal the child. */
  readonly started: (pid: number) => ProcessSignaller
}

/** Never throws for anything the command does. @param argv its first word is a path or a name looked up in PATH */
export async function runProcess(
  argv: readonly string[],
  options: RunOptions,
  supervision: Supervision,
): Promise<RunResult> {
  const { signal, onOutputLine, onErrorLine } = options
  if (signal.aborted) return { code: null, stdout: '', stderr: '', failure: 'cancelled' }
  const child = start(argv, options, supervision.ownGroup)
  if (typeof child === 'string') return notStarted(child)
  const signaller = child.pid === undefined ? null : supervision.started(child.pid)
  const takeOutput = (line: string): boolean => {
    onOutputLine?.(line)
    return true
  }
  const stdout = onOutputLine
    ? followLines(child.stdout, takeOutput)
    : collect(child.stdout, 'first', supervision.keepBytes.stdout)
  const stderr = onErrorLine
    ? followLines(child.stderr, onErrorLine)
    : collect(child.stderr, 'last', supervision.keepBytes.stderr)
  child.stdin?.on('error', () => {}) // A write error means that the process ended without reading all input. Its exit code says why.
  child.stdin?.end(options.stdin)

  const end = await waitForEnd(child, signaller, signal, supervision)
  if ('error' in end) return notStarted(end.error)
  const drained = new AbortController()
  // With `onOutputLine` the wait for the end of the output is longer, because a caller that counts lines must get the last ones even on a busy host.
  if (onOutputLine)
    await Promise.race([
      stdout.done,
      supervision.clock.sleep(TERMINATION_GRACE_MS, AbortSignal.any([signal, drained.signal])),
    ])
  await Promise.race([
    Promise.all([stdout.done, stderr.done]),
    supervision.clock.sleep(OUTPUT_GRACE_MS, drained.signal),
  ])
  drained.abort()
  // If this process got no CPU for a while, the timer can fire before the output in the pipe has been read. Waiting two turns of the event loop lets
  // Node.js read the pipe first.
  for (let turn = 0; turn < 2; turn++) await setImmediate()
  child.stdout?.destroy()
  child.stderr?.destroy()
  const texts = { stdout: stdout.text(), stderr: stderr.text() }
  if (signal.aborted && end.code !== 0) return { code: null, ...texts, failure: 'cancelled' }
  return { code: end.code, ...texts, failure: end.code === null ? 'killed' : null }
}

function notStarted(reason: string): RunResult {
  return { code: null, stdout: '', stderr: reason, failure: 'not-started' }
}

/** @returns the process, or the reason why it could not be started */
function start([program, ...args]: readonly string[], options: RunOptions, detached: boolean): ChildProcess | string {
  if (!program) return 'the command is empty'
  const output = options.inheritOutput ? 'inherit' : 'pipe'
  try {
    return spawnBelowAgent(program, args, {
      env: childEnvironment(process.env, options.env),
      detached,
      stdio: [
        options.stdin === undefined ? 'ignore' : 'pipe',
        output,
        options.onErrorLine ? 'pipe' : output,
        ...(options.descriptors ?? []),
      ],
    })
  } catch (error) {
    // spawn throws for arguments that no process can be given, such as text with a zero byte.
    return (error as Error).message
  }
}

type End = { readonly code: number | null } | { readonly error: string }

/** Waits until the child has ended, as `ownGroup` defines it. An abort sends SIGTERM, and SIGKILL after the grace period. */
function waitForEnd(
  child: ChildProcess,
  signaller: ProcessSignaller | null,
  signal: AbortSignal,
  supervision: Supervision,
): Promise<End> {
  return new Promise((resolve) => {
    const finished = new AbortController()
    const finish = (end: End): void => {
      signal.removeEventListener('abort', cancel)
      finished.abort()
      resolve(end)
    }
    const stop = async (): Promise<void> => {
      signaller?.terminate()
      await supervision.clock.sleep(TERMINATION_GRACE_MS, finished.signal)
      if (finished.signal.aborted) return
      signaller?.kill()
      if (supervision.ownGroup) finish({ code: null })
    }
    const cancel = (): void => void stop()
    signal.addEventListener('abort', cancel, { once: true })
    child.once('error', (error) => finish({ error: error.message }))
    child.once(supervision.ownGroup ? 'close' : 'exit', (code: number | null) => finish({ code }))
  })
}

/** The output of a child process is read in bounded memory, either line by line or as a text of limited size. */
interface Collected {
  text(): string
  readonly done: Promise<void>
}

/** A line that does not end is handed over in pieces of this many characters. */
const LINE_MAX = 64 * 1024

/** Passes each line to `take` as it comes, and collects nothing. A line for which `take` returns false goes to this program's stderr. */
function followLines(stream: NodeJS.ReadableStream | null, take: (line: string) => boolean): Collected {
  if (!stream) return { text: () => '', done: Promise.resolve() }
  let rest = ''
  const deliver = (line: string): void => {
    if (!take(line)) process.stderr.write(`${line}\n`)
  }
  stream.setEncoding('utf8')
  stream.on('data', (piece: string) => {
    const lines = (rest + piece).split(/\r\n|\r(?!$)|\n/)
    rest = lines.pop() ?? ''
    for (const line of lines) deliver(line)
    if (rest.length < LINE_MAX) return
    deliver(rest)
    rest = ''
  })
  const atEnd = (): void => {
    if (rest !== '') deliver(rest.replace(/\r$/, ''))
    rest = ''
  }
  return { text: () => '', done: closed(stream).then(atEnd) }
}

/** A stream error counts as the end of the output, because the exit code reports any failure. */
function closed(stream: NodeJS.ReadableStream): Promise<void> {
  return new Promise((resolve) => {
    stream.on('close', resolve)
    stream.on('error', () => resolve())
  })
}

/** Keeps about the `first` or the `last` `bytes` of the output. */
function collect(stream: NodeJS.ReadableStream | null, keep: 'first' | 'last', bytes: number): Collected {
  if (!stream) return { text: () => '', done: Promise.resolve() }
  const chunks: Buffer[] = []
  let size = 0
  stream.on('data', (chunk: Buffer) => {
    if (keep === 'first' && size >= bytes) return
    chunks.push(chunk)
    size += chunk.length
    if (keep === 'first') return
    while (size - (chunks[0]?.length ?? 0) >= bytes) size -= chunks.shift()?.length ?? 0
  })
  return { text: () => Buffer.concat(chunks).toString('utf8'), done: closed(stream) }
}
