/**
 * Judges a running standby: whether it keeps its connection to its upstream, and whether its history shows signs of divergence.
 *
 * Invariant: outside a pause, a standby stays connected to a server that has lost the lock only while that server may still be the one
 * primary. Otherwise it could confirm commits that the next leader does not have.
 */
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { Upstream } from '../../ports/upstream.ts'
import type { RunningStandby } from '../data/comparison-plan.ts'

export interface ConnectionFacts {
  /** The server that the DCS and the tags name for this standby. */
  readonly upstream: Upstream | null
  readonly isPaused: boolean
  readonly isStandbyCluster: boolean
  /** No member has the lock, and the primary that sends its WAL to this standby belongs to no known member. */
  readonly isFedByNonMember: boolean
}

/**
 * If the DCS names no upstream with an address, the agent disconnects the standby. There are three exceptions: in a pause the DBA chooses the
 * upstream, a standby cluster confirms no commits, and a primary that belongs to no member may be the only one.
 * @returns why the connection stays as it is; `null`: it is reconciled with `upstream`
 */
export function whyKeepConnection(
  f: ConnectionFacts,
): 'chosen by the DBA' | 'takes no commits' | 'only primary' | null {
  // There is an upstream to follow: the remote primary of a standby cluster, or a member that has published its address.
  if (f.upstream?.kind === 'remote' || f.upstream?.member.data.connUrl) return null
  if (f.isPaused) return 'chosen by the DBA'
  if (f.isStandbyCluster) return 'takes no commits'
  return f.isFedByNonMember ? 'only primary' : null
}

export interface HistoryFacts {
  /** The standby gets another upstream in this cycle. */
  readonly isChangingUpstream: boolean
  readonly isStreaming: boolean
  /** `null`: not known. */
  readonly timeline: Timeline | null
  readonly leaderTimeline: Timeline | null
  /** The standby's files, or the remote primary of a standby cluster, show another timeline than the one that it should be on. */
  readonly mayHaveForked: boolean
}

/**
 * Judges from the timelines whether a standby may have diverged from its leader. If so (`mayHaveDiverged`), the timeline histories have to be compared.
 * `isAheadOfDcs`: the standby streams on a later timeline than the leader's key shows, so that key is merely outdated.
 */
export function signsOfDivergence(f: HistoryFacts): RunningStandby {
  const timelinesAhead = f.timeline === null || f.leaderTimeline === null ? 0 : f.timeline - f.leaderTimeline
  const isAheadOfDcs = timelinesAhead > 0 && f.isStreaming
  // Another timeline than the leader's is normal until the standby has the right upstream.
  const mayHaveDiverged = f.mayHaveForked || (!f.isChangingUpstream && timelinesAhead !== 0 && !isAheadOfDcs)
  return { isChangingUpstream: f.isChangingUpstream, mayHaveDiverged, isAheadOfDcs }
}
