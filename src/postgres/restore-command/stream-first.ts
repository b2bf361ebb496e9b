/**
 * PostgreSQL streams only after `restore_command` has failed, and asks it even for segments that are in `pg_wal`. So a standby beside a leader would
 * fetch file by file what it can stream faster. This file decides when the archive is skipped, to give streaming the first try.
 *
 * Invariant: a try ends once replay has been idle for `IDLE_MS`. If the standby does not stream by then, as when the leader has removed the WAL, it
 * gets no other try with that source.
 */

export interface StreamFirstState {
  readonly source: string | null
  /** `trying`: the archive is skipped. `streamed`: the last try has succeeded, so the next call of `restore_command` begins another. */
  readonly phase: 'trying' | 'streamed' | 'archive'
  readonly idleMs: number
}

export const NO_SOURCE: StreamFirstState = { source: null, phase: 'archive', idleMs: 0 }

export interface StreamSample {
  readonly elapsedMs: number
  /** Identifies the leader and its timeline. `null`: the archive must not be skipped. */
  readonly source: string | null
  readonly isCalling: boolean
  /** The startup process sleeps. */
  readonly isIdle: boolean
}

export const IDLE_MS = 2000

/** @returns `ask` if the try is over, and `afterTry` has to be told whether the standby streams */
export function nextStreamFirst(before: StreamFirstState, sample: StreamSample): StreamFirstState | 'ask' {
  const { source, elapsedMs, isCalling, isIdle } = sample
  if (source === null) return NO_SOURCE
  if (source !== before.source || (before.phase === 'streamed' && isCalling))
    return { source, phase: 'trying', idleMs: 0 }
  if (before.phase !== 'trying') return before
  const idleMs = before.idleMs + (isIdle ? elapsedMs : 0)
  return idleMs < IDLE_MS ? { ...before, idleMs } : 'ask'
}

export function afterTry({ source }: StreamFirstState, isStreaming: boolean): StreamFirstState {
  return { source, phase: isStreaming ? 'streamed' : 'archive', idleMs: 0 }
}

/**
 * Whether PostgreSQL may do without the archive's history files. It looks for them in ascending order and follows the last that it finds. If more than
 * one is missing, a skip that begins during that search could leave it on the foreign timeline of an ID that the cluster has passed over.
 * At a start none may be missing: PostgreSQL chooses its timeline before it replays, and would replay `pg_wal` past the
 * fork. Later it looks for a new timeline only when it has replayed all that it has.
 * @param newest the newest history file in `pg_wal`
 */
export function knowsHistory(newest: number, clusterTimeline: number, hasBegunReplay: boolean): boolean {
  return newest >= clusterTimeline - (hasBegunReplay ? 1 : 0)
}
