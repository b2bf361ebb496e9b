/**
 * A stall is a server that runs but does not work, for example because its disk hangs. A short stall costs less than a failover, and some causes,
 * such as overload, would hit the next primary too. These pure rules follow each stall over the cycles, and set the deadline at which the primary
 * gives up the lock. A stall is `confirmed` once a second, independent check shows it too. Time in which the agent itself was frozen does not count.
 */
import { STALL_CAUSES } from '../../cluster/reports/progress.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { type Instant, later } from '../../cluster/time.ts'
import type { StallSign } from './findings.ts'

/** A stall that has lasted over one or more cycles. */
export interface OpenStall extends StallSign {
  /** The earliest `since` that the stall has had. Reports show this time. */
  readonly beganAt: Instant
  /** How many cycles have seen the stall, and how many of them with its confirmation. */
  readonly samples: number
  readonly confirmedSamples: number
  /** Time in which the agent itself did not run, and so saw nothing. */
  readonly blindMs: number
  /**
   * The longest time for which a sample found the agent starved of CPU. The agent's clock measures starvation only over the last two minutes, so it
   * delays a failover by no more than that. It is 0 for a confirmed stall, which does not rest on this agent's timing alone.
   */
  readonly starvedMs: number
}

/** When a stall makes a primary give up the leader lock. */
export interface Deadline {
  readonly stall: OpenStall
  readonly at: Instant
  /** At least `SAMPLES_MIN` cycles have seen the stall. Until then no failover is due, even after `at`. */
  readonly hasEnoughSamples: boolean
  /** The short time limit for a hung disk (below 20 s), if that has set `at`; `null`: `at` comes from a longer timeout. */
  readonly quickMs: number | null
}

const SAMPLES_MIN = 3

/**
 * Returns the stalls that are open after this cycle's `findings`. A stall without a finding has ended. One whose `since` has changed is counted anew,
 * and keeps only its `beganAt`.
 * @param blindMs how much of the time since the last sample the agent did not run
 */
export function nextStalls(
  before: readonly OpenStall[],
  findings: readonly StallSign[],
  blindMs: number,
): readonly OpenStall[] {
  return STALL_CAUSES.flatMap((cause): OpenStall[] => {
    const finding = findings.find((one) => one.cause === cause)
    if (!finding) return []
    const open = before.find((one) => one.cause === cause)
    const continued = open?.since === finding.since ? open : undefined
    return [
      {
        ...finding,
        beganAt: open && open.beganAt < finding.since ? open.beganAt : finding.since,
        samples: (continued?.samples ?? 0) + 1,
        confirmedSamples: (continued?.confirmedSamples ?? 0) + Number(finding.confirmed),
        blindMs: (continued?.blindMs ?? 0) + blindMs,
        starvedMs: finding.confirmed ? 0 : Math.max(continued?.starvedMs ?? 0, finding.starvedMs ?? 0),
      },
    ]
  })
}

/** If no second check confirms the stall, a primary gets as long as a start may take. */
export function unconfirmedLimitMs(settings: ClusterSettings): number {
  return Math.max(settings.primaryStartTimeoutMs, settings.primaryStallTimeoutMs, settings.ttlMs)
}

/**
 * The earliest deadline; `null`: all stalls are only reported, because their cause would follow the clients to the next primary.
 * @param diskLimitMs the time limit for a hung disk, if that is shorter than for other stalls
 */
export function firstDeadline(
  stalls: readonly OpenStall[],
  settings: ClusterSettings,
  diskLimitMs: number | null,
): Deadline | null {
  const deadlines = stalls.filter(leadsToFailover).map((stall): Deadline => {
    const quickMs = stall.cause === 'disk_stalled' ? diskLimitMs : null
    const limitMs = quickMs ?? (stall.confirmed ? settings.primaryStallTimeoutMs : unconfirmedLimitMs(settings))
    const samples = stall.confirmed ? stall.confirmedSamples : stall.samples
    // An agent that was frozen was both blind and starved, and that time is excused only once.
    const excusedMs = Math.max(stall.blindMs, stall.starvedMs)
    return { stall, at: later(stall.since, limitMs + excusedMs), hasEnoughSamples: samples >= SAMPLES_MIN, quickMs }
  })
  return deadlines.toSorted((a, b) => a.at - b.at)[0] ?? null
}

/** Whether another host could be free of this stall. A crash loop counts only if this host's disk explains it (`isLocal`). */
function leadsToFailover({ cause, confirmed, isLocal }: StallSign): boolean {
  if (cause === 'crash_loop') return isLocal === true
  if (cause === 'unreachable') return confirmed
  return cause === 'disk_stalled' || cause === 'not_responding' || cause === 'login_fails' || cause === 'wal_stalled'
}

/**
 * The settings for a primary whose Raft log fails too. Such a member renews its lock only so that the stall rule can hand it over in order. That
 * must not keep the lock for much longer than it would have taken to expire.
 */
export function withRaftLimit(settings: ClusterSettings): ClusterSettings {
  const { raftStallTimeoutMs: limitMs, primaryStallTimeoutMs, primaryStartTimeoutMs } = settings
  // A timeout of 0 means "off". So `raft_stall_timeout` also applies where `primary_stall_timeout` is 0.
  if (limitMs === 0) return settings
  return {
    ...settings,
    primaryStallTimeoutMs: Math.min(primaryStallTimeoutMs || limitMs, limitMs),
    primaryStartTimeoutMs: Math.min(primaryStartTimeoutMs, limitMs),
  }
}
