/**
 * Decides when a standby skips its WAL archive because `restore_command` hangs. While PostgreSQL waits for that command, it neither streams nor
 * finishes a promotion.
 *
 * Invariant: the archive is skipped only after `restore_command` has used up its time without delivering WAL, and only for a while. The time limit
 * doubles after each skip that did not let the standby stream, so an archive that is slow but needed gets enough time in the end.
 */
import type { ArchiveNeed } from '../../ports/archive-watch.ts'

/** The state that is carried from one sample of `restore_command` to the next. */
export interface ArchiveSkipState {
  /** The time spent in calls of restore_command since the archive last delivered WAL, or since the calls last paused. */
  readonly waitedMs: number
  /** For how long no call has run. */
  readonly quietMs: number
  /** How often in a row the archive was skipped without the standby then streaming from a running leader. */
  readonly fruitlessSkips: number
  /** For how long the archive has been skipped, and the time limit that it had exceeded; `null`: the archive is in use. */
  readonly skip: { readonly forMs: number; readonly limitMs: number } | null
}

/** The initial state: the archive is in use, and none of its time limit is spent. */
export const INITIAL_SKIP_STATE: ArchiveSkipState = { waitedMs: 0, quietMs: 0, fruitlessSkips: 0, skip: null }

/** Whether the archive has its full time limit: it is in use, and neither a wait nor an earlier skip counts against it. */
export function isFull({ waitedMs, fruitlessSkips, skip }: ArchiveSkipState): boolean {
  return waitedMs === 0 && fruitlessSkips === 0 && skip === null
}

export interface RestoreSample {
  /** The time since the previous sample. */
  readonly elapsedMs: number
  /**
   * What the standby needs the archive for. `only source`: all its WAL. `missing WAL`: acknowledged WAL that no leader can supply. `beside a leader`:
   * only what it cannot stream. `nothing`: it has every acknowledged commit.
   */
  readonly need: ArchiveNeed
  /** `restore_command_timeout`; 0: no limit. */
  readonly timeoutMs: number
  /** A call of `restore_command` is running. */
  readonly isCalling: boolean
  /** The archive has delivered WAL since the previous sample. */
  readonly hasDelivered: boolean
  /** Replay has reached another segment. */
  readonly hasReplayed: boolean
  /** The standby streams. This matters only while the archive is skipped. */
  readonly isStreaming: boolean
  readonly isPromoting: boolean
}

/**
 * For how long the archive is skipped. PostgreSQL tries its sources every 5 s, and needs two rounds to follow a new timeline. During a promotion
 * the skip lasts until that has ended.
 */
export const SKIP_MS = 15_000
/** Once no call has run for this long, the time that earlier calls have taken no longer counts. */
const QUIET_RESET_MS = 1000
/** The archive gets this multiple of `restore_command_timeout` if it may be the only source of needed WAL. */
export const MISSING_WAL_FACTOR = 10

/** How long `restore_command` may run without delivering WAL. The more the standby depends on the archive, the longer it is. */
export function limitMs({ fruitlessSkips }: ArchiveSkipState, { need, timeoutMs }: RestoreSample): number {
  if (need === 'only source' || timeoutMs <= 0) return Number.POSITIVE_INFINITY
  if (need === 'missing WAL') return timeoutMs * MISSING_WAL_FACTOR
  return need === 'beside a leader' ? timeoutMs * 2 ** fruitlessSkips : timeoutMs
}

/** Adds one sample to the state. A skip begins when the calls have used up the time limit, and normally ends after `SKIP_MS`. */
export function nextSkipState(before: ArchiveSkipState, sample: RestoreSample): ArchiveSkipState {
  const { elapsedMs, need, isCalling, hasDelivered, hasReplayed, isStreaming, isPromoting } = sample
  const fruitlessSkips = need === 'beside a leader' ? before.fruitlessSkips : 0
  const limit = limitMs({ ...before, fruitlessSkips }, sample)
  const { skip } = before
  if (skip === null) {
    const quietMs = isCalling ? 0 : before.quietMs + elapsedMs
    const waitedMs = hasDelivered || quietMs >= QUIET_RESET_MS ? 0 : before.waitedMs + (isCalling ? elapsedMs : 0)
    if (isCalling && waitedMs >= limit)
      return { ...INITIAL_SKIP_STATE, fruitlessSkips, skip: { forMs: 0, limitMs: limit } }
    // After `SKIP_MS` without a call, the earlier skips no longer lengthen the limit.
    return { waitedMs, quietMs, fruitlessSkips: quietMs >= SKIP_MS ? 0 : fruitlessSkips, skip }
  }
  // The skip ends early if the time limit has grown, which means that the standby needs the archive more than when the skip began.
  if (limit > skip.limitMs) return { ...INITIAL_SKIP_STATE, fruitlessSkips }
  // The archive stays skipped while local WAL is replayed, because PostgreSQL would ask it before each segment.
  const forMs = hasReplayed && !isStreaming ? 0 : skip.forMs + elapsedMs
  if (forMs < SKIP_MS || isPromoting) return { ...before, fruitlessSkips, skip: { ...skip, forMs } }
  return { ...INITIAL_SKIP_STATE, fruitlessSkips: need === 'beside a leader' && !isStreaming ? fruitlessSkips + 1 : 0 }
}
