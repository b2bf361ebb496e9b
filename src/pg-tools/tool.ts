/** Runs a command-line tool, such as pgBackRest or `postgres -C`, under a time limit, and reduces a failure to one line that a DBA can act on. */
import { UNTRANSLATED } from '../cluster/connections/child-environment.ts'
import { inOneLine } from '../cluster/text/values.ts'
import { later } from '../cluster/time.ts'
import { systemClock } from '../system/clock.ts'
import { lowerToBackground } from '../system/priority.ts'
import { type ProcessSignaller, runProcess } from './process.ts'

export type ToolOutcome =
  | { readonly kind: 'done'; readonly output: string }
  /** `reason` is the tool's error message, or says why the tool did not run or end. `wasStopped`: by the caller or the time limit. */
  | { readonly kind: 'failed'; readonly reason: string; readonly wasStopped?: true }

export interface ToolOptions {
  /** The time limit for the whole run, so that a program that hangs does not block the caller. */
  readonly limitMs: number
  readonly signal: AbortSignal
  readonly env?: Readonly<Record<string, string>>
  /** The text for the tool's standard input. */
  readonly input?: string
  /** The tool runs with a lower CPU priority. */
  readonly inBackground?: boolean
  /** Matches the line with which the reason for a failure begins. The default is the first ERROR or FATAL. */
  readonly reasonAt?: RegExp
  /** Receives each line of the standard output. A line for which it returns `true` is left out of the outcome. */
  readonly onOutputLine?: (line: string) => boolean
  /** Works like `onOutputLine`, for the standard error. */
  readonly onErrorLine?: (line: string) => boolean
  readonly onStarted?: (pid: number) => void
}

const KEEP_BYTES = { stdout: 32 * 1024 * 1024, stderr: 64 * 1024 }
const REASON_MAX = 240

/**
 * Runs an external program in a separate process group, which includes all that the program starts. It never rejects, and does not wait for a process
 * that cannot be killed.
 */
export async function runTool(argv: readonly string[], options: ToolOptions): Promise<ToolOutcome> {
  const { limitMs, env, input } = options
  const limit = systemClock.deadline(later(systemClock.now(), limitMs), options.signal)
  let group: number | undefined
  const terminate = (): void => signalGroup(group, 'SIGTERM')
  const started = (pid: number): ProcessSignaller => {
    group = pid
    options.onStarted?.(pid)
    if (options.inBackground) lowerToBackground(pid)
    return { terminate, kill: () => signalGroup(pid, 'SIGKILL') }
  }
  // Ctrl-C ends matriarchctl at once. The tool must end too, or it could go on filling the disk for hours.
  process.prependOnceListener('exit', terminate)
  // `runProcess` does not collect a stream that is read line by line. So the lines that the caller's callbacks have not consumed are kept here.
  const unconsumed = { stdout: '', stderr: '' }
  const onOutputLine = (line: string): void => {
    if (!options.onOutputLine?.(line) && unconsumed.stdout.length < KEEP_BYTES.stdout) unconsumed.stdout += `${line}\n`
  }
  const onErrorLine = (line: string): boolean => {
    if (!options.onErrorLine?.(line)) unconsumed.stderr = `${unconsumed.stderr}${line}\n`.slice(-KEEP_BYTES.stderr)
    return true
  }
  const readers = { ...(options.onOutputLine && { onOutputLine }), ...(options.onErrorLine && { onErrorLine }) }
  const { code, failure, ...collected } = await runProcess(
    argv,
    { env: { ...UNTRANSLATED, ...env }, stdin: input, signal: limit.signal, ...readers },
    { clock: systemClock, keepBytes: KEEP_BYTES, ownGroup: true, started },
  )
  process.removeListener('exit', terminate)
  limit.done()
  const [stdout, stderr] = [collected.stdout || unconsumed.stdout, collected.stderr || unconsumed.stderr]
  if (failure === 'not-started') return { kind: 'failed', reason: stderr }
  if (limit.signal.aborted) {
    // If the caller's signal has aborted, `limit` has taken over its reason. Otherwise the time limit has run out.
    const cancelled = limit.signal.reason === options.signal.reason
    const reason = cancelled ? 'cancelled' : `no answer within ${Math.round(limitMs / 1000)} s`
    return { kind: 'failed', reason, wasStopped: true }
  }
  if (code === 0) return { kind: 'done', output: stdout }
  const otherwise = `${argv[0]} ended with ${code ?? 'a signal'}`
  return { kind: 'failed', reason: reasonIn(stderr || stdout, otherwise, options.reasonAt) }
}

function signalGroup(pid: number | undefined, signal: NodeJS.Signals): void {
  try {
    if (pid !== undefined) process.kill(-pid, signal)
  } catch {
    // The process group has already ended.
  }
}

/** Extracts the error, such as `ERROR: [056]: unable to find primary cluster`, with the next two lines. Without one, it takes the last line. */
function reasonIn(text: string, otherwise: string, begin = /\b(?:ERROR|FATAL)\b/): string {
  // When pgBackRest cannot log in, its error is "unable to find primary cluster". A warning before it has the reason.
  const login = /unable to check pg-?\d+: .*?(connection to server .*)/.exec(text)?.[1]
  if (login !== undefined && text.includes('[056]')) return inOneLine(login, REASON_MAX)
  const lines = text.split('\n').filter((line) => line.trim() !== '')
  const at = lines.findIndex((line) => !line.startsWith('WARN:') && begin.test(line))
  const found = at < 0 ? lines.slice(-1) : lines.slice(at, at + 3)
  const said = found.map((line) => line.trim()).join(' ')
  // The words "command encountered error(s)" are removed. They say nothing, and would push the real cause out of the text of a problem, whose
  // length is limited.
  return said === '' ? otherwise : inOneLine(said.replace(/[\w-]+ command encountered error\(s\): /, ''), REASON_MAX)
}
