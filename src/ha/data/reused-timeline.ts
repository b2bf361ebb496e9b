/**
 * A restored DCS can forget a promotion, so that another member begins a timeline with the same number. PostgreSQL takes both for one timeline. A
 * standby of one then streams the WAL of the other on top of its own, confirms its commits, and overwrites the WAL that would show the difference.
 *
 * Invariant: a member that has a sign of such a reuse gets no upstream (upstream.ts) until its WAL has been compared with the leader's (examine.ts).
 * An outdated member key or a copy of a primary's disk can give a sign too, so an unproven one costs at most `ttl` of streaming.
 */
import type { Role } from '../../cluster/instance.ts'
import { leaderMember } from '../../cluster/keys/view.ts'
import { later } from '../../cluster/time.ts'
import { controlTimeline, type Timeline } from '../../cluster/wal/timeline.ts'
import type { LeaderTimeline } from '../state/divergence.ts'
import type { Cycle } from '../world.ts'
import { awaitsWalComparison } from './comparison-plan.ts'
import { updateDivergence } from './divergence.ts'
import { hasCrashed } from './recovery-plan.ts'

export interface OwnTimeline {
  readonly timeline: Timeline
  readonly isStreaming: boolean
  /** The data are those of a stopped primary. */
  readonly wasPrimary?: boolean
  /** The `history` key says that another member was promoted to this timeline. */
  readonly wasBegunByAnother?: boolean
}

export interface ReuseFacts {
  readonly own: OwnTimeline
  /** The lock holder, as its member key describes it. */
  readonly leader: { readonly name: string; readonly role: Role | null; readonly timeline: Timeline | null }
  /** The running server already has the lock holder as its upstream. */
  readonly followsLeader: boolean
  /** The highest timeline that the `status` key has reserved; `null`: it has none, as under Patroni. */
  readonly reservedTimeline: Timeline | null
  /** The last member that has begun a promotion or was the primary, according to that key. */
  readonly reservedBy: string | null
  readonly clearedFor: LeaderTimeline | null
}

/** Whether the cluster may have begun another timeline with the number of the local one, or the leader may be about to. */
export function suggestsReuse({
  own,
  leader,
  followsLeader,
  reservedTimeline,
  reservedBy,
  clearedFor,
}: ReuseFacts): boolean {
  const { timeline } = own
  const clearedBy = clearedFor !== null && clearedFor.timeline >= timeline ? clearedFor.name : null
  if (clearedBy === leader.name) return false
  // A timeline has only one primary.
  if (own.wasPrimary && own.wasBegunByAnother) return true
  if (leader.role === 'primary' && leader.timeline === timeline) return own.wasPrimary === true || clearedBy !== null
  if (own.isStreaming || reservedTimeline === null || timeline < reservedTimeline) return false
  // The leader's key may be a cycle old. A new leader will reserve a higher number, and a follower has its timeline from this leader.
  if (timeline === reservedTimeline && (reservedBy !== leader.name || followsLeader)) return false
  // A leader may publish no timeline during its promotion. PostgreSQL would refuse to stream from a leader on an earlier timeline anyway.
  return leader.timeline === null
    ? timeline > reservedTimeline || leader.role === 'promoted'
    : leader.timeline < timeline
}

type Scope = Pick<Cycle, 'name' | 'view' | 'settings' | 'memory' | 'clock' | 'signal' | 'log' | 'dataDirectory'>

/**
 * Looks for a sign of reuse, and ends the wait for an unproven one when it is due. Call this before the server gets an upstream.
 * @param running what a running standby has shown; `null`: its files are read instead
 */
export async function watchForReuse(c: Scope, running: OwnTimeline | null, followsLeader = false): Promise<void> {
  const { view, memory, settings } = c
  const leader = watchedLeader(c)
  if (!leader) return
  const own = running ?? (await timelineOnDisk(c))
  endReuseWaitIfDue(c)
  const { reuse, clearedFor } = memory.divergence
  // A later timeline shows that this member has been promoted since the last sign.
  if (
    reuse &&
    reuse.timeline >= own.timeline &&
    (awaitsWalComparison(memory.divergence) || reuse.leader === leader.name)
  )
    return
  if (reuse) updateDivergence(memory, { reuse: null })
  const { timeline: reservedTimeline = null, leader: last } = view.status
  const facts = { own, leader, followsLeader, reservedTimeline, reservedBy: last?.name ?? null, clearedFor }
  if (own.timeline <= 1 || !suggestsReuse(facts)) return
  c.log.warning(
    `${leader.name} may use the number of the local timeline ${own.timeline} for another history, so this member waits for a comparison of their WAL before it streams`,
  )
  const until = later(c.clock.now(), settings.ttlMs)
  updateDivergence(memory, { reuse: { timeline: own.timeline, isProven: false, leader: leader.name, until } })
}

function watchedLeader({ name, view, settings }: Scope): ReuseFacts['leader'] | null {
  const member = leaderMember(view)
  // The timelines of a standby cluster are begun elsewhere, and in a pause the DBA chooses the upstream.
  if (!member || member.name === name || settings.standbyCluster || settings.paused) return null
  return { name: member.name, role: member.data.role, timeline: member.data.timeline }
}

export function endReuseWaitIfDue(c: Scope): void {
  const { memory, clock, log } = c
  const [{ reuse }, leader] = [memory.divergence, watchedLeader(c)]
  if (!leader || !reuse || reuse.isProven || reuse.until === null) return
  // A leader that is on that timeline before its promotion cannot be compared yet, and may wait for this standby.
  const mayBeAwaited = leader.role === 'replica' && (leader.timeline ?? 0) >= reuse.timeline
  if (!mayBeAwaited && clock.now() < reuse.until) return
  log.warning(
    `The local WAL could not be compared with that of ${leader.name}, so this member streams without that check`,
  )
  updateDivergence(memory, { reuse: { ...reuse, until: null }, isComparisonPending: false })
}

async function timelineOnDisk({ name, view, dataDirectory, signal }: Scope): Promise<OwnTimeline> {
  const control = await dataDirectory.controlData(signal)
  const timeline = controlTimeline(control)
  // A base backup has the control file of a running primary too.
  const wasPrimary =
    (control?.clusterState === 'shut down' || hasCrashed(control)) && !(await dataDirectory.hasBackupLabel())
  const promoted = view.history?.records?.find((record) => record.timeline === timeline - 1)?.leader ?? name
  return { timeline, isStreaming: false, wasPrimary, wasBegunByAnother: promoted !== name }
}
