import { elapsedMs } from '../../cluster/time.ts'
import { successorOf, type Upstream } from '../../ports/upstream.ts'
import { type ConnectionKeywords, printConninfo } from '../connection/conninfo.ts'
import { toolSession } from '../connection/credentials.ts'
import type { Context } from '../context.ts'
import { judgeSilence, type SourceToolName } from '../core/silent-source.ts'
import { readText } from '../files.ts'
import { majorOf, type ServerVersion } from '../version.ts'
import type { RunOptions, RunResult } from './command-runner.ts'

/**
 * TCP keepalives end the connection to a source host that has rebooted. Such a host answers pg_isready again, but sends nothing more on the old
 * connection.
 */
const KEEPALIVES = 'keepalives_idle=10 keepalives_interval=5 keepalives_count=22'
/** An exit code of pg_isready. */
const NO_RESPONSE = 2
const CHECKS_PER_TTL = 6
const LOOK_MS = 1000

export interface SourceTool extends RunOptions {
  readonly name: SourceToolName
  readonly version: ServerVersion
  readonly upstream: Upstream | null
  /** How to connect to `upstream`. */
  readonly source: ConnectionKeywords
  readonly args: (conninfo: string) => readonly string[]
  readonly onStart?: (pid: number) => void
}

/** `outage`: the program failed because of something outside of this host, which says nothing about the local data. */
export type SourceToolResult = RunResult & { readonly outage?: string }

/** Runs a program that reads another server, with the same session settings as the agent's own connections, until `judgeSilence` ends it. */
export async function runSourceTool(
  { agent, commands, config, clock, settings }: Pick<Context, 'agent' | 'commands' | 'config' | 'clock' | 'settings'>,
  { name, version, upstream, source, args, ...options }: SourceTool,
): Promise<SourceToolResult> {
  const { password: _hidden, sslpassword: _lent, ...open } = source
  const conninfo = `${printConninfo(open, majorOf(version) || Number.POSITIVE_INFINITY)} ${KEEPALIVES}`
  const env = { ...toolSession(config(), source, version), ...options.env }
  const { ttlMs } = settings()
  const over = new AbortController()
  const signal = AbortSignal.any([options.signal, over.signal])
  const responds = async (): Promise<boolean> =>
    (await commands.tool('pg_isready', [`--dbname=${conninfo}`], { env, signal })).code !== NO_RESPONSE
  let outage = null as string | null
  const watch = async (pid: number): Promise<void> => {
    let io: string | null = null
    const hasMoved = async (): Promise<boolean> => {
      const before = io
      io = await readText(`/proc/${pid}/io`)
      return io !== before
    }
    let since = clock.now()
    while (!signal.aborted) {
      const successor = successorOf(upstream, agent?.()?.lastView() ?? null)
      // pg_isready is run sparingly: each run costs the source a connection, and a checkpoint can keep the program waiting for minutes.
      const asks = successor !== null || elapsedMs(since, clock.now()) >= ttlMs / CHECKS_PER_TTL
      // An unanswered pg_isready takes seconds, in which data may have come, so the progress is checked again.
      if ((await hasMoved()) || (asks && ((await responds()) || (await hasMoved())))) since = clock.now()
      else if (asks) outage = judgeSilence({ tool: name, silentMs: elapsedMs(since, clock.now()), ttlMs, successor })
      if (outage !== null) return over.abort()
      await clock.sleep(LOOK_MS, signal)
    }
  }
  const onStart = (pid: number): void => {
    options.onStart?.(pid)
    void watch(pid)
  }
  const result = await commands.tool(name, args(conninfo), { ...options, env, signal, onStart, killsTree: true })
  over.abort()
  return outage === null || result.code === 0 ? result : { ...result, outage }
}
