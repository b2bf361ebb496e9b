/**
 * A `restore_command` that hangs holds up a standby's replay and its promotion, but giving it up may lose WAL that only the archive has. This file
 * tells the archive watch (ports/archive-watch.ts), which weighs the two, what this member needs from the archive, and which timelines there belong
 * to the cluster.
 */
import { pendingRequest } from '../../cluster/keys/failover-request.ts'
import { clusterTimeline, parentTimeline } from '../../cluster/keys/history.ts'
import { isNostream } from '../../cluster/keys/tags.ts'
import { type ClusterView, leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import { type Lsn, maxLsn } from '../../cluster/wal/lsn.ts'
import { type Timeline, timeline, timelineHex } from '../../cluster/wal/timeline.ts'
import { segmentName } from '../../cluster/wal/wal-segment.ts'
import type { ArchiveFacts, ArchiveNeed, ClusterTimelines } from '../../ports/archive-watch.ts'
import { acknowledgedEnd, isSyncActive } from '../leadership/facts/facts.ts'
import type { Cycle, Ha } from '../world.ts'

type AgentFacts = Pick<Ha, 'name' | 'memory' | 'identity' | 'postgres'>

type ViewFacts = Pick<Cycle, 'name' | 'memory' | 'view'>

/**
 * Whether the DCS has no record of an earlier primary. After a restore by hand, after a loss of the DCS or in a former standby cluster, the
 * published position and the `sync` key are missing or are this member's own. They then say nothing about what the archive has.
 */
function lacksPrimaryRecord({ name, memory, view }: ViewFacts): boolean {
  const { leader } = view.status
  return leader === undefined || (leader.name === name && memory.primaryRecord.wasMissing)
}

/** Remembers whether the DCS had a record of the last primary. The owner of the lock calls this before it overwrites that record. */
export function rememberPrimaryRecord(c: ViewFacts, isPrimary: boolean): void {
  c.memory.primaryRecord = { wasMissing: !isPrimary && lacksPrimaryRecord(c) }
}

export function archiveFacts(ha: AgentFacts): ArchiveFacts {
  const leader = (): string | null => (ha.memory.store.view ? lockOwner(ha.memory.store.view) : null)
  return { need: () => archiveNeed(ha), timelines: () => clusterTimelines(ha), leader }
}

/** Tells the archive watch of a new view. A possible successor in a switchover looks for its timeline while the leader still shuts down. */
export function informArchiveWatch({ name, view, archiveWatch }: Pick<Cycle, 'name' | 'view' | 'archiveWatch'>): void {
  archiveWatch?.notice()
  const request = view.failover
  if (request?.leader && request.leader !== name && !request.scheduledAt && (request.candidate ?? name) === name)
    archiveWatch?.expectSwitchover(timeline(Math.max(1, clusterTimeline(view.history), view.status.timeline ?? 0) + 1))
}

/**
 * The segment in which a winner's WAL ends. If the archive lacks it, the archive has no commit that the winner lacks.
 * @returns no name if the winner has the WAL up to the last primary's shutdown. `unknown` if it is on an older timeline than the cluster, whose later
 * WAL has other names.
 */
export function lastSegmentOf(
  { history, status }: Pick<ClusterView, 'history' | 'status'>,
  own: { readonly timeline: Timeline; readonly end: Lsn; readonly segmentBytes: number },
): { readonly name: string | null } | 'unknown' {
  if (own.timeline < clusterTimeline(history)) return 'unknown'
  if (status.shutdownLsn !== undefined && own.end >= status.shutdownLsn) return { name: null }
  return { name: segmentName(timelineHex(own.timeline), Math.floor(own.end / own.segmentBytes), own.segmentBytes) }
}

/** The timelines that belong to this cluster. A number that is only reserved for a promotion does not count: PostgreSQL may yet find it in use. */
function clusterTimelines({ memory: { settings, store } }: AgentFacts): ClusterTimelines {
  if (settings.standbyCluster) return 'any'
  const { view } = store
  if (!view) return 'unknown'
  const leader = leaderMember(view)?.data
  const published = leader?.role === 'primary' ? leader.timeline : null
  const current = timeline(Math.max(clusterTimeline(view.history), published ?? 0, view.status.leader ? 1 : 0))
  if (current === 0) return 'any'
  return { current, parent: parentTimeline(view.history, current), hasPrimary: published === current }
}

/**
 * What this member needs the archive for now: as its `only source` of WAL, for `missing WAL` that the last primary had, as a fallback `beside a
 * leader` from which it can stream, or for `nothing`.
 */
export function archiveNeed({ name, memory, identity, postgres }: AgentFacts): ArchiveNeed {
  const { settings, store, position, freeLock } = memory
  const isPausedStandby = settings.paused && postgres.role !== 'promoted'
  if (isPausedStandby || settings.standbyCluster || isNostream(identity().tags)) return 'only source'
  // While the DCS cannot be read, the last view that had a leader stands in.
  const view = store.view ?? store.lastLeaderView
  if (!view) return 'missing WAL'
  const owner = lockOwner(view)
  if (owner !== null && owner !== name)
    return leaderMember(view)?.data.state === 'running' ? 'beside a leader' : 'nothing'
  if (lacksPrimaryRecord({ name, memory, view })) return 'missing WAL'
  // An operator may order the promotion of any member, and then no election shows which commits it has. The lock holder goes by how it has won, and
  // takes an unknown win for an order. Any other member assumes an election, unless a pending request has a `leader` of `null`, which is an order.
  const goesByElection =
    owner === name ? (freeLock.win ?? 'order') !== 'order' : pendingRequest(view.failover)?.leader !== null
  // The election has proven by the `sync` key that the winner has every commit. The key is not read again, because the winner rewrites it.
  // With `check_unconfirmed_lag`, WAL that no standby has confirmed is needed too.
  if (owner === name && goesByElection && isSyncActive({ view, settings }) && !settings.checkUnconfirmedLag)
    return 'nothing'
  const needed = goesByElection ? acknowledgedEnd({ view, settings }) : view.status.lastLsn
  // A restarted standby reports less WAL than it has on disk, so the measured end of that WAL (`proof`) counts too.
  const lsn = maxLsn(position.lsn, position.proof?.end ?? null)
  return lsn < needed ? 'missing WAL' : 'nothing'
}
