/*
 * pg_rewind and pg_basebackup can wait for ever for a source server that is gone. This rule says when the agent kills them. The source counts as
 * silent while the program neither reads nor writes, and the source server does not respond. Neither suffices alone: a checkpoint can take long, and
 * an overloaded server can go on sending.
 *
 * Invariant: the state of the DCS alone never ends either program, because the source server may still run after its agent's key has expired. A new
 * leader in the DCS only shortens the wait for a silent source.
 */

/**
 * How long a source may be silent, in multiples of `ttl`. An ended rewind can be resumed. A copy has to start over, so it waits as long as the
 * source's default wal_sender_timeout would.
 */
const PATIENCE_TTLS = { pg_rewind: 1, pg_basebackup: 2 } as const
/**
 * The shorter wait for a source that another member has replaced as the primary. Such a source is demoted when it returns, which would break the
 * connection of pg_rewind or pg_basebackup anyway.
 */
const REPLACED_PATIENCE_MS = 3000

export type SourceToolName = keyof typeof PATIENCE_TTLS

export interface Silence {
  readonly tool: SourceToolName
  readonly silentMs: number
  readonly ttlMs: number
  /** The member that has replaced the source as the primary, if there is one (`successorOf`). */
  readonly successor: string | null
}

/** @returns why the program is ended; `null`: it goes on waiting */
export function judgeSilence({ tool, silentMs, ttlMs, successor }: Silence): string | null {
  if (successor !== null && silentMs >= REPLACED_PATIENCE_MS)
    return `${tool} was ended: its source does not respond, and ${successor} is the primary now`
  const limitMs = ttlMs * PATIENCE_TTLS[tool]
  return silentMs >= limitMs ? `${tool} was ended: its source has not responded for ${limitMs / 1000} s` : null
}
