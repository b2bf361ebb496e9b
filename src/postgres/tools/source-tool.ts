/*
 * pg_basebackup and pg_rewind wait for ever if their source host vanishes. So the agent watches the program's I/O, asks the source with pg_isready
 * when nothing moves, and ends the program once `judgeSilence` finds that the source is gone.
 */
import { elapsedMs } from '../../cluster/time.ts'
import { successorOf, type Upstream } from '../../ports/upstream.ts'
import { type ConnectionKeywords, printConninfo, withoutSecrets } from '../connection/conninfo.ts'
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
const POLL_MS = 1000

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

/** Runs a program that reads another server, with the same session settings as the agent's own connections. */
export async function runSourceTool(
  { agent, commands, config, clock, settings }: Pick<Context, 'agent' | 'commands' | 'config' | 'clock' | 'settings'>,
  { name, version, upstream, source, args, ...options }: SourceTool,
): Promise<SourceToolResult> {
  const conninfo = `${printConninfo(withoutSecrets(source), majorOf(version) || Number.POSITIVE_INFINITY)} ${KEEPALIVES}`
  const env = { ...toolSession(config(), source, version), ...options.env }
  const { ttlMs } = settings()
  const ended = new AbortController()
  const signal = AbortSignal.any([options.signal, ended.signal])
  const responds = async (): Promise<boolean> =>
    (await commands.tool('pg_isready', [`--dbname=${conninfo}`], { env, signal })).code !== NO_RESPONSE
  let outage = null as string | null
  const watch = async (pid: number): Promise<void> => {
    let io: string | null = null
    const hasDoneIo = async (): Promise<boolean> => {
      const before = io
      io = await readText(`/proc/${pid}/io`)
      return io !== before
    }
    let since = clock.now()
    while (!signal.aborted) {
      const successor = successorOf(upstream, agent?.()?.lastView() ?? null)
      // pg_isready is run sparingly: each run costs the source a connection, and a checkpoint can keep the program waiting for minutes.
      const isProbeDue = successor !== null || elapsedMs(since, clock.now()) >= ttlMs / CHECKS_PER_TTL
      // An unanswered pg_isready takes seconds, in which data may have come, so the progress is checked again.
      if ((await hasDoneIo()) || (isProbeDue && ((await responds()) || (await hasDoneIo())))) since = clock.now()
      else if (isProbeDue)
        outage = judgeSilence({ tool: name, silentMs: elapsedMs(since, clock.now()), ttlMs, successor })
      if (outage !== null) return ended.abort()
      await clock.sleep(POLL_MS, signal)
    }
  }
  const onStart = (pid: number): void => {
    options.onStart?.(pid)
    void watch(pid)
  }
  const result = await commands.tool(name, args(conninfo), { ...options, env, signal, onStart, killsTree: true })
  ended.abort()
  return outage === null || result.code === 0 ? result : { ...result, outage }
}
