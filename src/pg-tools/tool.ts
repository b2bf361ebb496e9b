import { spawn } from 'node:child_process'
import { setPriority } from 'node:os'
import { childEnvironment } from '../cluster/child-environment.ts'
import { inOneLine } from '../cluster/values.ts'

export type ToolOutcome =
  | { readonly kind: 'done'; readonly output: string }
  /** `reason`: what the tool said, or why it could not. */
  | { readonly kind: 'failed'; readonly reason: string }

export interface ToolOptions {
  /** For the whole run. A repository that hangs must not hold up whoever asks it. */
  readonly limitMs: number
  readonly signal: AbortSignal
  readonly env?: Readonly<Record<string, string>>
  /** For its standard input. */
  readonly input?: string
  /** Behind everything else that wants the processor. */
  readonly inBackground?: boolean
  /** The line with which the reason of a failure begins, where that is not the first ERROR or FATAL. */
  readonly reasonAt?: RegExp
}

const OUTPUT_MAX = 32 * 1024 * 1024
const ERRORS_MAX = 64 * 1024
/** From SIGTERM to SIGKILL: pgBackRest ends the backup in the server meanwhile. */
const GRACE_MS = 10_000
const REASON_MAX = 240

/** Runs a backup tool with all that it starts in a process group of its own. Never rejects; nobody waits for a process that cannot be killed. */
export function runTool(argv: readonly string[], options: ToolOptions): Promise<ToolOutcome> {
  const { limitMs, signal, env, input, inBackground } = options
  const [program = '', ...args] = argv
  return new Promise((resolve) => {
    if (signal.aborted) return resolve({ kind: 'failed', reason: 'cancelled' })
    const child = spawn(program, args, {
      env: childEnvironment(process.env, env),
      detached: true,
    })
    // A tool that ends without reading says why by itself.
    child.stdin.on('error', () => {}).end(input)
    let output = ''
    let errors = ''
    let kill: NodeJS.Timeout | null = null
    const end = (outcome: ToolOutcome): void => {
      clearTimeout(limit)
      process.removeListener('exit', endToo)
      signal.removeEventListener('abort', cancel)
      resolve(outcome)
    }
    const stop = (reason: string): void => {
      signalGroup(child.pid, 'SIGTERM')
      kill ??= setTimeout(() => {
        signalGroup(child.pid, 'SIGKILL')
        end({ kind: 'failed', reason })
      }, GRACE_MS)
      stopped ??= reason
    }
    let stopped: string | null = null
    const cancel = (): void => stop('cancelled')
    const limit = setTimeout(() => stop(`no answer within ${Math.round(limitMs / 1000)} s`), limitMs)
    signal.addEventListener('abort', cancel, { once: true })
    // Ctrl-C ends matriarchctl at once: what it began must not fill the disk for hours.
    const endToo = (): void => signalGroup(child.pid, 'SIGTERM')
    process.prependOnceListener('exit', endToo)
    child.once('spawn', () => {
      if (inBackground && child.pid !== undefined) trySetPriority(child.pid)
    })
    child.stdout.setEncoding('utf8').on('data', (piece: string) => {
      if (output.length < OUTPUT_MAX) output += piece
    })
    child.stderr.setEncoding('utf8').on('data', (piece: string) => {
      errors = (errors + piece).slice(-ERRORS_MAX)
    })
    child.once('error', (error) => end({ kind: 'failed', reason: error.message }))
    child.once('close', (code) => {
      if (kill) clearTimeout(kill)
      if (code === 0 && stopped === null) return end({ kind: 'done', output })
      end({
        kind: 'failed',
        reason: stopped ?? reasonIn(errors || output, `${program} ended with ${code ?? 'a signal'}`, options.reasonAt),
      })
    })
  })
}

function signalGroup(pid: number | undefined, signal: NodeJS.Signals): void {
  try {
    if (pid !== undefined) process.kill(-pid, signal)
  } catch {
    // It has ended by itself.
  }
}

function trySetPriority(pid: number): void {
  try {
    setPriority(pid, 10)
  } catch {
    // It has ended already, or this user may not.
  }
}

/** The line that says it: `ERROR: [056]: unable to find primary cluster`, or the last one. */
function reasonIn(text: string, otherwise: string, begin = /\b(?:ERROR|FATAL)\b/): string {
  // When pgBackRest cannot log in, its error is "unable to find primary cluster". A warning before it has the reason.
  const login = /unable to check pg-?\d+: .*?(connection to server .*)/.exec(text)?.[1]
  if (login !== undefined && text.includes('[056]')) return inOneLine(login, REASON_MAX)
  const lines = text.split('\n').filter((line) => line.trim() !== '')
  const at = lines.findIndex((line) => !line.startsWith('WARN:') && begin.test(line))
  const found = at < 0 ? lines.slice(-1) : lines.slice(at, at + 3)
  return found.length === 0 ? otherwise : inOneLine(found.map((line) => line.trim()).join(' '), REASON_MAX)
}
