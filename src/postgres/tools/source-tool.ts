import { elapsedMs } from '../../cluster/time.ts'
import { type ConnectionKeywords, printConninfo } from '../connection/conninfo.ts'
import { toolSession } from '../connection/credentials.ts'
import type { Context } from '../context.ts'
import { readText } from '../files.ts'
import { majorOf, type ServerVersion } from '../version.ts'
import type { RunOptions, RunResult } from './command-runner.ts'

/** These end the connection to a host that has rebooted: it answers again, and sends nothing more. */
const KEEPALIVES = 'keepalives_idle=10 keepalives_interval=5 keepalives_count=22'
/** An exit code of pg_isready. */
const NO_RESPONSE = 2
const CHECKS_PER_TTL = 6
/** A rewind is resumed. A copy starts over, so it waits as long as the source's default wal_sender_timeout would. */
const PATIENCE_TTLS = { pg_rewind: 1, pg_basebackup: 2 } as const

export interface SourceTool extends RunOptions {
  readonly name: keyof typeof PATIENCE_TTLS
  readonly version: ServerVersion
  readonly source: ConnectionKeywords
  readonly args: (conninfo: string) => readonly string[]
  readonly onStart?: (pid: number) => void
}

/** `outage`: it failed because of something outside of this host, which says nothing about the local data. */
export type SourceToolResult = RunResult & { readonly outage?: string }

/**
 * Runs a program that reads another server, with the same session settings as the agent's own connections. It is ended when it
 * neither reads nor writes, and the source does not respond. Neither suffices alone: a checkpoint can take long, and an overloaded
 * server can go on sending. The DCS is not asked, because a server outlives its agent's key.
 */
export async function runSourceTool(
  { commands, config, clock, settings }: Pick<Context, 'commands' | 'config' | 'clock' | 'settings'>,
  { name, version, source, args, ...options }: SourceTool,
): Promise<SourceToolResult> {
  const { password: _hidden, sslpassword: _lent, ...open } = source
  const conninfo = `${printConninfo(open, majorOf(version) || Number.POSITIVE_INFINITY)} ${KEEPALIVES}`
  const env = { ...toolSession(config(), source, version), ...options.env }
  const { ttlMs } = settings()
  const limitMs = ttlMs * PATIENCE_TTLS[name]
  const over = new AbortController()
  const signal = AbortSignal.any([options.signal, over.signal])
  const responds = async (): Promise<boolean> =>
    (await commands.tool('pg_isready', [`--dbname=${conninfo}`], { env, signal })).code !== NO_RESPONSE
  const watch = async (pid: number): Promise<void> => {
    let last = { io: await readText(`/proc/${pid}/io`), at: clock.now() }
    while (!signal.aborted) {
      await clock.sleep(ttlMs / CHECKS_PER_TTL, signal)
      const io = await readText(`/proc/${pid}/io`)
      if (io !== last.io || (await responds())) last = { io, at: clock.now() }
      else if (elapsedMs(last.at, clock.now()) >= limitMs) over.abort()
    }
  }
  const onStart = (pid: number): void => {
    options.onStart?.(pid)
    void watch(pid)
  }
  const result = await commands.tool(name, args(conninfo), { ...options, env, signal, onStart, killsTree: true })
  const isGone = over.signal.aborted && result.code !== 0
  over.abort()
  return isGone
    ? { ...result, outage: `${name} was ended: its source has not responded for ${limitMs / 1000} s` }
    : result
}
