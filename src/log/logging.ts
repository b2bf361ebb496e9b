/**
 * The log of the agent, the observer, the Raft controller, the router and the operator. Records are filtered by their component's level, formatted
 * and queued, so that a caller never waits for a hung disk or reader. A reload can change the format and the destination.
 */

import { errorText } from '../cluster/text/error-text.ts'
import type { LogConfig } from '../config/types.ts'
import { ForeignFileError } from '../files/own-file.ts'
import type { Log } from '../ports/log.ts'
import { type Formatter, formatterFor } from './formatter.ts'
import { LEVELS, type LevelName, LevelTable } from './levels.ts'
import { NoActionFilter } from './no-action-filter.ts'
import { shortened } from './printable.ts'
import type { LogRecord, SourceLocation } from './record.ts'
import { RotatingFile } from './rotating-file.ts'
import { stderrSink } from './stderr-sink.ts'
import { QueueWriter, type Sink } from './writer.ts'

export interface LoggingDeps {
  /** Wall clock in milliseconds. */
  readonly wallMs: () => number
  readonly pid: number
  /** Log files get this mode if the configuration has none. It is 0666 minus the umask that the agent was started with. */
  readonly fileMode: number
  /** Standard error, unless a test wants to see it. */
  readonly stderr?: Sink
}

export type ReconfigureOutcome =
  | { readonly kind: 'ok' }
  /** Nothing was changed. At startup the agent then exits with 1, and during a reload it abandons the reload (spec configuration.md 3.2). */
  | { readonly kind: 'broken'; readonly reason: string }

/**
 * `late` means that some records were not written in time. `full` means that the log hangs and its queue is full, which gives exit code 5
 * (spec configuration.md 11.4).
 */
export type FlushOutcome = 'written' | 'late' | 'full'

export interface Logging {
  /** The log of a component: `ha`, `api`, `dcs.etcd3`, `postgresql.config`, … named `patroni.<component>` in records. */
  log(component: string): Log
  /** Applies a changed section `log` at run time. Invalid parts of a format are reported as warnings in the log itself. */
  reconfigure(config: LogConfig): Promise<ReconfigureOutcome>
  /** Writes what is queued, for at most `limitMs`. */
  flush(limitMs?: number): Promise<FlushOutcome>
  queueSize(): number
  recordsLost(): number
}

/** Everything that one `reconfigure` changes together. */
interface Settings {
  readonly config: LogConfig
  readonly levels: LevelTable
  readonly formatter: Formatter
}

/**
 * Starts logging with `config`, which must have a valid format and go to standard error. `EARLY_LOG` is such a configuration, for the time before the
 * user's is read.
 */
export function createLogging(config: LogConfig, deps: LoggingDeps): Logging {
  return new LoggingSystem(config, deps)
}

class LoggingSystem implements Logging {
  readonly #deps: LoggingDeps
  readonly #startedAtMs: number
  readonly #noActionFilter = new NoActionFilter()
  readonly #logs = new Map<string, Log>()
  #settings: Settings
  #writer: QueueWriter
  /** Resolves when the replaced destinations have written their remaining records. */
  #finishing: Promise<void> = Promise.resolve()
  #lostByEarlierWriters = 0

  constructor(config: LogConfig, deps: LoggingDeps) {
    this.#deps = deps
    this.#startedAtMs = deps.wallMs()
    const built = this.#settingsFor(config)
    if (built.kind === 'broken') throw new Error(built.reason)
    this.#settings = built.settings
    this.#writer = this.#writerFor(deps.stderr ?? stderrSink(), config)
  }

  log(component: string): Log {
    const known = this.#logs.get(component)
    if (known) return known
    const name = component === '' ? 'patroni' : `patroni.${component}`
    const atLevel =
      (level: LevelName) =>
      (text: string): void =>
        this.#emit(level, name, text)
    const isDebug = (): boolean => this.#settings.levels.of(name) <= LEVELS.DEBUG
    const log: Log = {
      get isDebug() {
        return isDebug()
      },
      debug: atLevel('DEBUG'),
      info: atLevel('INFO'),
      warning: atLevel('WARNING'),
      error: (text, cause) =>
        cause === undefined ? this.#emit('ERROR', name, text) : this.#exception(name, text, cause),
      critical: atLevel('CRITICAL'),
    }
    this.#logs.set(component, log)
    return log
  }

  async reconfigure(config: LogConfig): Promise<ReconfigureOutcome> {
    const built = this.#settingsFor(config)
    if (built.kind === 'broken') return built
    const before = this.#settings.config
    const destination = ({ dir, mode, fileNum, fileSize }: LogConfig): string =>
      JSON.stringify(dir === null ? null : [dir, mode, fileNum, fileSize])
    if (destination(before) !== destination(config)) {
      const sink = await this.#open(config)
      if (sink.kind === 'broken') return sink
      this.#printHeldBack()
      const old = this.#writer
      this.#lostByEarlierWriters += old.lostEver
      this.#finishing = Promise.all([this.#finishing, old.finish()]).then(() => undefined)
      this.#writer = this.#writerFor(sink.sink, config)
    }
    this.#printHeldBack()
    this.#settings = built.settings
    this.#writer.setLimit(config.maxQueueSize)
    for (const warning of built.warnings) this.#emit('WARNING', 'patroni.log', warning)
    return { kind: 'ok' }
  }

  async flush(limitMs = 5000): Promise<FlushOutcome> {
    this.#printHeldBack()
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<'late'>((resolve) => {
      timer = setTimeout(() => resolve('late'), limitMs)
    })
    const outcome = await Promise.race([this.#allWritten(), late])
    clearTimeout(timer)
    if (outcome === 'written') return outcome
    return this.#writer.isFull ? 'full' : 'late'
  }

  queueSize(): number {
    return this.#writer.size
  }

  recordsLost(): number {
    return this.#lostByEarlierWriters + this.#writer.lostEver
  }

  async #allWritten(): Promise<'written'> {
    await this.#finishing
    await this.#writer.drained()
    return 'written'
  }

  #writerFor(sink: Sink, config: LogConfig): QueueWriter {
    return new QueueWriter(sink, config.maxQueueSize, (lost) => {
      const message = `The log could not be written fast enough. Records dropped: ${lost}`
      return this.#settings.formatter.format(this.#record('WARNING', 'patroni.log', message, null))
    })
  }

  #settingsFor(
    config: LogConfig,
  ):
    | { readonly kind: 'ok'; readonly settings: Settings; readonly warnings: readonly string[] }
    | { readonly kind: 'broken'; readonly reason: string } {
    const built = formatterFor(config, { pid: this.#deps.pid, startedAtMs: this.#startedAtMs })
    if (built.kind === 'broken') return built
    const levels = new LevelTable(config.level, config.loggers)
    return { kind: 'ok', settings: { config, levels, formatter: built.formatter }, warnings: built.warnings }
  }

  async #open(
    config: LogConfig,
  ): Promise<{ readonly kind: 'ok'; readonly sink: Sink } | { readonly kind: 'broken'; readonly reason: string }> {
    const { dir, mode, fileNum, fileSize } = config
    if (dir === null) return { kind: 'ok', sink: this.#deps.stderr ?? stderrSink() }
    try {
      return {
        kind: 'ok',
        sink: await RotatingFile.open({ dir, mode: mode ?? this.#deps.fileMode, fileNum, fileSize }),
      }
    } catch (error) {
      const reason = error instanceof ForeignFileError ? error.message : (error as NodeJS.ErrnoException).code
      return { kind: 'broken', reason: `log.dir: cannot write to ${dir}/patroni.log (${reason ?? 'unknown error'})` }
    }
  }

  #emit(level: LevelName, name: string, message: string, trace: string | null = null): void {
    const { config, levels, formatter } = this.#settings
    if (LEVELS[level] < levels.of(name)) return
    const record = this.#record(level, name, message, trace, formatter.needsLocation ? callerLocation() : null)
    // The lines that each cycle repeats are filtered only if the level of the whole log is INFO.
    if (levels.root !== LEVELS.INFO) this.#print(record)
    else for (const one of this.#noActionFilter.pass(record, config.deduplicateHeartbeatLogs)) this.#print(one)
  }

  /** An error with its cause: with a stack trace, or in one line (spec configuration.md 13.4). */
  #exception(name: string, text: string, cause: unknown): void {
    const { config, levels } = this.#settings
    if (config.tracebackLevel === 'ERROR') this.#emit('ERROR', name, text, traceOf(cause))
    else if (levels.of(name) <= LEVELS.DEBUG) this.#emit('DEBUG', name, text, traceOf(cause))
    else this.#emit('ERROR', name, `${text}, DETAIL: '${errorText(cause)}'`)
  }

  #record(
    level: LevelName,
    name: string,
    message: string,
    trace: string | null,
    location: SourceLocation | null = null,
  ): LogRecord {
    return {
      wallMs: this.#deps.wallMs(),
      level,
      name,
      message: shortened(message),
      trace: trace && shortened(trace),
      location,
    }
  }

  #print(record: LogRecord): void {
    this.#writer.add(this.#settings.formatter.format(record))
  }

  /** Prints the `Lock owner` records that the filter is holding back. */
  #printHeldBack(): void {
    for (const record of this.#noActionFilter.release()) this.#print(record)
  }
}

function traceOf(cause: unknown): string {
  return cause instanceof Error ? (cause.stack ?? cause.message) : String(cause)
}

/** The first caller outside this file. */
function callerLocation(): SourceLocation | null {
  const limit = Error.stackTraceLimit
  Error.stackTraceLimit = 8
  const { stack = '' } = new Error()
  Error.stackTraceLimit = limit
  const frames = stack.split('\n').slice(1)
  const own = /\((.*):\d+:\d+\)$|at (.*):\d+:\d+$/.exec(frames[0] ?? '')
  const ownPath = own?.[1] ?? own?.[2] ?? ''
  // In a bundle all code is in one file, so the caller is then taken from a fixed depth of the stack.
  const caller = frames.find((frame) => !frame.includes(`${ownPath}:`)) ?? frames[3]
  const match = /at (?:(?:async )?(.*?) \()?(?:file:\/\/)?(.*?):(\d+):\d+\)?$/.exec(caller ?? '')
  if (!match?.[2]) return null
  return { path: match[2], line: Number(match[3]), functionName: match[1] ?? '<module>' }
}
