/*
 * A fast shutdown can hang on a WAL sender, the archiver or the disk, while a switchover or a restart waits for it. This decides when the agent
 * disconnects WAL senders, and when the stop becomes an immediate stop or a kill.
 *
 * Invariant: as long as a shutdown makes progress towards its shutdown checkpoint, only the time limit that the caller has set cuts it short.
 */
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { StopMode, StopRequest } from '../../ports/postgres.ts'

/** A WAL sender of a server that shuts down. */
export interface Sender {
  readonly pid: number
  /** The name for messages, such as "standby n2". */
  readonly name: string
  readonly isLogical: boolean
  /** The WAL that its receiver had not confirmed when the shutdown began. */
  readonly lagBytes: number
}

/**
 * The steps of a fast shutdown, in PostgreSQL's order. In `signal` the postmaster has not reacted yet, and in `sessions` client sessions are ending.
 * `senders` comes before the shutdown checkpoint: PostgreSQL waits there until each logical consumer has confirmed everything, and each physical
 * sender has emptied its buffer. In `last-wal` the checkpoint is written, and goes to the standbys and the archive.
 */
export type StopPhase = 'signal' | 'sessions' | 'senders' | 'checkpoint' | 'last-wal'

export interface StopFacts {
  readonly phase: StopPhase
  /** For how long the shutdown has been in this phase. */
  readonly phaseMs: number
  /** For how long the shutdown has made no progress. */
  readonly stalledMs: number
  readonly senders: readonly Sender[]
  /** The archiver's activity according to its process title; `null`: there is no archiver. */
  readonly archiver: string | null
  /** The cluster takes no writes until this stop has ended. */
  readonly blocksWrites: boolean
}

export interface StopLimits {
  readonly retryTimeoutMs: number
  readonly ttlMs: number
  /** Without progress for so long the server is killed; `null`: never. */
  readonly stallMs: number | null
  /** The server seems to hang: it has just failed to answer, or the CHECKPOINT before the stop signal was given up. */
  readonly isSuspect: boolean
}

/** `skip-rest`: the shutdown checkpoint is written, so the agent stops waiting for the WAL senders and the archiver, and ends them. */
export type StopStep =
  | { readonly kind: 'wait' | 'skip-rest' | 'kill' }
  | { readonly kind: 'end-senders'; readonly senders: readonly Sender[] }

/** A server that seems to hang is killed if its postmaster has not reacted to the stop signal for this long. A healthy one takes microseconds. */
const SIGNAL_REACTION_MS = 1000
/**
 * If the stop does not hold up the cluster's writes, one WAL file may take this long to archive. After a switchover only the old primary can
 * archive its last WAL.
 */
const ARCHIVE_FILE_MS = 60_000
/** A sender that lags by less than this cannot be blocked, because that much WAL fits into any socket buffer. */
const BLOCKING_LAG_BYTES = 64 * 1024

/** The interval between checks of a shutdown. A healthy stop is mostly over before the first check. */
export const STOP_POLL_MS = 200
/** The time limit for each hook that runs before the stop signal, if the server seems to hang. The hook may be waiting for that very server. */
export const SUSPECT_HOOK_MS = 1000
/**
 * The time from SIGQUIT to SIGKILL. It is short because sessions go on writing while a postmaster does not react to SIGQUIT, and SIGKILL harms
 * the data no more than SIGQUIT.
 */
const IMMEDIATE_LIMIT_MS = 1000
const SUSPECT_IMMEDIATE_LIMIT_MS = 100

/** The time from SIGQUIT to SIGKILL. @param requested the mode in which the stop began */
export function killAfterMs(requested: StopMode, isSuspect: boolean): number {
  return requested === 'immediate' && isSuspect ? SUSPECT_IMMEDIATE_LIMIT_MS : IMMEDIATE_LIMIT_MS
}

/** Whether the cluster takes no writes until this stop has ended. Unless the caller says otherwise, that is so for a restart. */
export function blocksWritesNow(request: Pick<StopRequest, 'blocksWrites' | 'forRestart'>): boolean {
  return request.blocksWrites?.() ?? request.forRestart === true
}

/**
 * Returns a function that is called with a value at each check, and says for how long that value has been unchanged. One interval between calls
 * counts as at most three poll intervals, so that time in which the agent itself did not run adds little.
 */
export function unchangedTimer(began: Instant): (value: string, now: Instant) => number {
  let last: string | null = null
  let checkedAt = began
  let ageMs = 0
  return (value, now) => {
    ageMs = value === (last ?? value) ? ageMs + Math.min(elapsedMs(checkedAt, now), 3 * STOP_POLL_MS) : 0
    last = value
    checkedAt = now
    return ageMs
  }
}

/** What to do about a shutdown that has not ended yet. */
export function planStop(facts: StopFacts, limits: StopLimits): StopStep {
  const { phase, stalledMs } = facts
  if (phase === 'last-wal') return afterCheckpoint(facts, limits)
  const senders = phase === 'senders' ? blockingSenders(facts, limits) : []
  if (senders.length > 0) return { kind: 'end-senders', senders }
  const limitMs = phase === 'signal' && limits.isSuspect ? SIGNAL_REACTION_MS : limits.stallMs
  return { kind: limitMs !== null && stalledMs >= limitMs ? 'kill' : 'wait' }
}

/**
 * The WAL senders to disconnect now. All logical ones go once this phase has lasted `retry_timeout`. Without logical senders, a lagging physical one
 * goes after `retry_timeout` without progress.
 */
function blockingSenders({ senders, phaseMs, stalledMs }: StopFacts, limits: StopLimits): readonly Sender[] {
  const logical = senders.filter(({ isLogical }) => isLogical)
  if (logical.length > 0) return phaseMs >= limits.retryTimeoutMs ? logical : []
  if (stalledMs < limits.retryTimeoutMs) return []
  // Senders are ended one at a time, the most lagging first, because the next primary can receive the shutdown checkpoint only while its own sender
  // lives.
  return senders
    .filter(({ lagBytes }) => lagBytes >= BLOCKING_LAG_BYTES)
    .toSorted((a, b) => b.lagBytes - a.lagBytes)
    .slice(0, 1)
}

/**
 * While the stop holds up the cluster's writes, the archiver gets `retry_timeout` for one file and `ttl` in all. The rest is archived later.
 * Otherwise the WAL senders are ended after `retry_timeout` without progress, and the archiver gets `ARCHIVE_FILE_MS` for each file.
 */
function afterCheckpoint(facts: StopFacts, { retryTimeoutMs, ttlMs }: StopLimits): StopStep {
  const { senders, stalledMs, phaseMs, blocksWrites } = facts
  if (blocksWrites) return { kind: stalledMs >= retryTimeoutMs || phaseMs >= ttlMs ? 'skip-rest' : 'wait' }
  if (senders.length > 0 && stalledMs >= retryTimeoutMs) return { kind: 'end-senders', senders }
  return { kind: stalledMs >= ARCHIVE_FILE_MS ? 'skip-rest' : 'wait' }
}

/** @param title the archiver's process title, such as `archiver failed on 00000003.history` */
function archiverWords(title: string): string {
  const failed = /^archiver failed on (\S+)/.exec(title)?.[1]
  if (failed !== undefined) return `the archiver, which has failed on ${failed}`
  return title.startsWith('archiver archiving ') ? `the ${title}` : 'the archiver'
}

/** The text that completes the message "the shutdown waits for". */
export function waitsFor({ phase, senders, archiver }: StopFacts): string {
  const names = (some: readonly Sender[]): readonly string[] => some.map(({ name }) => name)
  switch (phase) {
    case 'signal':
      return 'the postmaster, which does not react to the signal'
    case 'sessions':
      return 'client sessions to end'
    case 'senders': {
      const logical = senders.filter(({ isLogical }) => isLogical)
      const lagging = senders.filter(({ lagBytes }) => lagBytes >= BLOCKING_LAG_BYTES)
      return names(logical.length > 0 ? logical : lagging).join(', ') || 'the checkpointer'
    }
    case 'checkpoint':
      return 'the shutdown checkpoint'
    case 'last-wal':
      return (
        [...names(senders), ...(archiver === null ? [] : [archiverWords(archiver)])].join(', ') ||
        'the postmaster to exit'
      )
  }
}
