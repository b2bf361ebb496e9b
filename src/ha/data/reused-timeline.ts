/**
 * A restored DCS can forget a promotion, so that another member begins a timeline with the same number. PostgreSQL takes both for one timeline. A
 * standby of one then streams the WAL of the other on top of its own, confirms its commits, and overwrites the WAL that would show the difference.
 *
 * Invariant: a member that has a sign of such a reuse gets no upstream (upstream.ts) until its WAL has been compared with the leader's, or the
 * leader has refused that comparison or prevented it for `ttl` (examine.ts). No sign appears in an ordinary failover, because there the reserved
 * timeline is above that of every standby.
 */
import type { Role } from '../../cluster/instance.ts'
import { leaderMember } from '../../cluster/keys/view.ts'
import { plannedTime } from '../../cluster/text/timestamp.ts'
import { controlTimeline, type Timeline } from '../../cluster/wal/timeline.ts'
import type { LeaderTimeline } from '../state/divergence.ts'
import type { Cycle } from '../world.ts'
import { noteReuse } from './divergence.ts'
import { hasCrashed } from './recovery-plan.ts'

/** How far the clocks of two hosts may differ. A larger difference only makes a starting standby compare its WAL before it connects. */
const CLOCK_SKEW_MS = 5000

export interface OwnTimeline {
  readonly timeline: Timeline
  readonly isStreaming: boolean
  /** The data are those of a stopped primary. */
  readonly wasPrimary?: boolean
  /** The history file of this timeline was written before the promotion that the `history` key records for its number. */
  readonly predatesPromotion?: boolean
}

export interface ReuseFacts {
  readonly own: OwnTimeline
  /** The lock holder, as its member key describes it. */
  readonly leader: { readonly name: string; readonly role: Role | null; readonly timeline: Timeline | null }
  /** The highest timeline that the `status` key has reserved; `null`: it has none, as under Patroni. */
  readonly reserved: Timeline | null
  readonly clearedFor: LeaderTimeline | null
}

/** Whether the cluster may have begun another timeline with the number of the local one, or the leader may be about to. */
export function suggestsReuse({ own, leader, reserved, clearedFor }: ReuseFacts): boolean {
  const { timeline } = own
  const clearedBy = clearedFor !== null && clearedFor.timeline >= timeline ? clearedFor.name : null
  if (clearedBy === leader.name) return false
  if (own.predatesPromotion) return true
  // A timeline has only one primary.
  if (leader.role === 'primary' && leader.timeline === timeline) return own.wasPrimary === true || clearedBy !== null
  if (own.isStreaming || reserved === null || timeline < reserved) return false
  // A leader publishes no timeline during its promotion. PostgreSQL would refuse to stream from a leader on an earlier timeline anyway.
  return leader.timeline === null ? timeline > reserved || leader.role === 'promoted' : leader.timeline < timeline
}

type Scope = Pick<Cycle, 'name' | 'view' | 'settings' | 'memory' | 'signal' | 'log' | 'dataDirectory'>

/**
 * Looks for a sign of reuse. Call this before the server gets an upstream.
 * @param running what a running standby has shown; `null`: its files are read instead
 */
export async function watchForReuse(c: Scope, running: OwnTimeline | null): Promise<void> {
  const { view, memory, settings } = c
  const member = leaderMember(view)
  // The timelines of a standby cluster are begun elsewhere, and in a pause the DBA chooses the upstream.
  if (!member || member.name === c.name || settings.standbyCluster || settings.paused) return
  const own = running ?? (await timelineOnDisk(c))
  const { reuse, clearedFor } = memory.divergence
  if (reuse && reuse.timeline >= own.timeline) return
  // A later timeline shows that this member has been promoted since the last sign.
  if (reuse) noteReuse(memory, null)
  const leader = { name: member.name, role: member.data.role, timeline: member.data.timeline }
  if (own.timeline <= 1 || !suggestsReuse({ own, leader, reserved: view.status.timeline ?? null, clearedFor })) return
  c.log.warning(
    `${member.name} may use the number of the local timeline ${own.timeline} for another history, so this member does not stream until their WAL has been compared`,
  )
  noteReuse(memory, { timeline: own.timeline, isProven: false })
}

async function timelineOnDisk({ view, dataDirectory, signal }: Scope): Promise<OwnTimeline> {
  const control = await dataDirectory.controlData(signal)
  const timeline = controlTimeline(control)
  // A base backup has the control file of a running primary too.
  const wasPrimary =
    (control?.clusterState === 'shut down' || hasCrashed(control)) && !(await dataDirectory.hasBackupLabel())
  const recorded = view.history?.records?.find((record) => record.timeline === timeline - 1)?.at
  const written = recorded && (await dataDirectory.timelineHistory(timeline))?.modifiedAt
  const [promotedMs, writtenMs] = [recorded, written].map((text) => (text ? plannedTime(text) : null))
  const predatesPromotion = Boolean(promotedMs && writtenMs && writtenMs < promotedMs - CLOCK_SKEW_MS)
  return { timeline, isStreaming: false, wasPrimary, predatesPromotion }
}
