/**
 * A synchronous standby that confirms nothing blocks commits, but one that is dropped too readily leaves them with fewer copies. These pure rules
 * find from successive samples which standbys have stalled, and when they count as healthy again.
 */
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'

/** A standby that has stalled is second choice for this long after it has caught up, whatever its `sync_priority`. */
const PROBATION_MS = 60_000
/** A stall needs this many samples, because two samples far apart may only mean that the agent did not run between them. */
const SAMPLES_MIN = 3
/** The shorter stall limit for a standby whose agent has also stopped answering the heartbeats of fast failover. */
const LOST_STALL_MS = 500

export type StandbyCondition =
  | { readonly kind: 'healthy' }
  /** The standby has stalled, and gives way to another. It is synchronous again only if there are too few others. */
  | { readonly kind: 'replaced' }
  /** The standby has stalled for so long that it is dropped even without a replacement, as if it were disconnected. */
  | { readonly kind: 'removed' }
  /** The standby has caught up after a stall, and stays second choice until `until`. */
  | { readonly kind: 'probation'; readonly until: Instant }

export interface StandbyProgress {
  readonly lsn: Lsn
  /** Since when the standby has been behind the primary without moving; `null`: it has all WAL. */
  readonly waiting: { readonly since: Instant; readonly samples: number } | null
  readonly condition: StandbyCondition
}

export interface ReplicationProgress {
  readonly primaryLsn: Lsn
  readonly standbys: ReadonlyMap<string, StandbyProgress>
}

export interface StandbySample {
  readonly name: string
  /** The position that commits wait for: written, flushed or replayed, by `synchronous_commit`. */
  readonly lsn: Lsn
  /** The standby is named in `synchronous_standby_names`. */
  readonly isListed: boolean
}

export interface ProgressFacts {
  readonly now: Instant
  readonly primaryLsn: Lsn
  /** Streaming members that may be synchronous. */
  readonly standbys: readonly StandbySample[]
  readonly members: readonly string[]
  /** Members that have stopped answering the heartbeats of fast failover, or whose WAL receiver it has found hung. */
  readonly lostVoters?: readonly string[]
  /** After a stall of this length a standby is replaced, if another one is ahead of it and makes progress. */
  readonly replaceAfterMs: number
  /**
   * After a stall of this length a standby is dropped even if no other can replace it. This is longer than `replaceAfterMs`, because commits may
   * then have only one copy.
   */
  readonly removeAfterMs: number
}

/**
 * Which standbys have stopped confirming WAL, by this sample and the one before. Any progress of a standby restarts its stall timer. PostgreSQL
 * itself would wait until `wal_sender_timeout`. Even after a standby is dropped, commits in strict mode wait for at least one.
 */
export function judgeStandbys(before: ReplicationProgress | null, facts: ProgressFacts): ReplicationProgress {
  // A standby that disconnects keeps its entry, so that it cannot clear a stall by reconnecting.
  const standbys = new Map<string, StandbyProgress>()
  for (const [name, previous] of before?.standbys ?? [])
    if (previous.condition.kind !== 'healthy' && facts.members.includes(name))
      standbys.set(name, { ...previous, waiting: null })
  for (const sample of facts.standbys) {
    const previous = before?.standbys.get(sample.name)
    const unbrokenWait = previous?.lsn === sample.lsn ? previous.waiting : null
    const waiting =
      sample.lsn < facts.primaryLsn
        ? { since: unbrokenWait?.since ?? facts.now, samples: (unbrokenWait?.samples ?? 0) + 1 }
        : null
    const condition: StandbyCondition =
      before && previous
        ? (conditionIfStalled(sample, waiting, before, facts) ??
          conditionIfAgentLost(sample, facts) ??
          conditionAfterProgress(previous.condition, sample, before, facts))
        : { kind: 'healthy' }
    standbys.set(sample.name, { lsn: sample.lsn, waiting, condition })
  }
  return { primaryLsn: facts.primaryLsn, standbys }
}

/** Returns the new condition of a synchronous standby that has confirmed no WAL for too long, and otherwise `null`. */
function conditionIfStalled(
  sample: StandbySample,
  waiting: StandbyProgress['waiting'],
  before: ReplicationProgress,
  facts: ProgressFacts,
): StandbyCondition | null {
  if (!sample.isListed || waiting === null) return null
  // The shorter limits apply only if no other standby can step in. Otherwise `conditionIfAgentLost` replaces this one at once.
  const isAgentLost = facts.lostVoters?.includes(sample.name) === true && !hasReplacement(sample, facts)
  if (waiting.samples < (isAgentLost ? 2 : SAMPLES_MIN)) return null
  // A stall counts only while the primary's WAL advances. If the primary's disk hangs too, the agent could remove the standby from the `sync` key,
  // but could not write a replacement into `synchronous_standby_names`. The key would then stay without a standby.
  if (facts.primaryLsn <= before.primaryLsn) return null
  const stalledMs = elapsedMs(waiting.since, facts.now)
  if (stalledMs >= (isAgentLost ? LOST_STALL_MS : facts.removeAfterMs)) return { kind: 'removed' }
  // A replacement must be asynchronous so far, be ahead of the stalled standby, and have moved since the last sample.
  const canReplace = ({ name, lsn, isListed }: StandbySample): boolean =>
    !isListed && lsn > sample.lsn && lsn > (before.standbys.get(name)?.lsn ?? lsn)
  return stalledMs >= facts.replaceAfterMs && facts.standbys.some(canReplace) ? { kind: 'replaced' } : null
}

/**
 * A standby that misses the heartbeats of fast failover is only replaced by another, because its agent may be all that is gone. To be dropped
 * without a replacement it must have stalled as well.
 */
function conditionIfAgentLost(sample: StandbySample, facts: ProgressFacts): StandbyCondition | null {
  const isAgentLost = sample.isListed && facts.lostVoters?.includes(sample.name)
  return isAgentLost && hasReplacement(sample, facts) ? { kind: 'replaced' } : null
}

function hasReplacement(sample: StandbySample, { lostVoters = [], standbys }: ProgressFacts): boolean {
  return standbys.some(({ name, lsn, isListed }) => !isListed && lsn >= sample.lsn && !lostVoters.includes(name))
}

/** Returns the condition of a standby that is not stalled now. One that has caught up after a stall goes on probation, and later becomes healthy. */
function conditionAfterProgress(
  condition: StandbyCondition,
  sample: StandbySample,
  before: ReplicationProgress,
  { now }: ProgressFacts,
): StandbyCondition {
  // Under load no standby is ever level with the primary, so it only has to reach the primary's position of the previous sample.
  if (sample.lsn < before.primaryLsn) {
    // A removed standby that confirms WAL again may be chosen as a last resort. It may never catch up with a primary that does not wait for it, and
    // a slow synchronous standby is better than none.
    const hasMoved = sample.lsn > (before.standbys.get(sample.name)?.lsn ?? sample.lsn)
    return condition.kind === 'removed' && hasMoved ? { kind: 'replaced' } : condition
  }
  if (isStalled(condition)) return { kind: 'probation', until: later(now, PROBATION_MS) }
  return condition.kind === 'probation' && now >= condition.until ? { kind: 'healthy' } : condition
}

export function isStalled({ kind }: StandbyCondition): boolean {
  return kind === 'replaced' || kind === 'removed'
}

export function conditionOf(progress: ReplicationProgress | null, name: string): StandbyCondition {
  return progress?.standbys.get(name)?.condition ?? { kind: 'healthy' }
}
