/** What the DCS remembers of the last leader after its lock and its member key have ended. */
import { bytesText } from '../text/quantities.ts'
import { lsn } from '../wal/lsn.ts'
import { timeline } from '../wal/timeline.ts'
import { clusterTimeline, sharedWalEnd } from './history.ts'
import type { ClusterView } from './view.ts'

/** Returns the member that had the lock last, or `null` if the DCS does not say. */
export function lastLeaderOf({ status, sync, history }: ClusterView): string | null {
  // Patroni does not record the leader in `status`, and on Kubernetes it leaves an earlier leader's record in place, which is then outdated.
  const isRecordCurrent = (status.timeline ?? Number.POSITIVE_INFINITY) >= clusterTimeline(history)
  return (isRecordCurrent ? status.leader?.name : null) ?? sync.leader ?? history?.records?.at(-1)?.leader ?? null
}

/** Where the WAL of a member ends, as far as it reports that. */
export interface ReportedEnd {
  readonly lsn: number | null
  readonly timeline: number | null
}

/**
 * Returns the position up to which a member shares the cluster's WAL. WAL beyond the point where the cluster left the member's timeline does not
 * count.
 */
export function sharedEnd({ history }: ClusterView, end: ReportedEnd): number | null {
  return end.lsn === null || end.timeline === null
    ? end.lsn
    : sharedWalEnd(history, timeline(end.timeline), lsn(end.lsn))
}

/**
 * Returns by how many bytes a member's WAL ends before the position that the last leader published. This is a lower bound, because that leader may
 * have written more in its last cycle. The result is 0 if nothing proves that WAL is missing. In particular it is 0 if the last leader was never
 * promoted, because the published position is then that of the leader before it.
 */
export function provenMissingBytes(view: ClusterView, end: ReportedEnd): number {
  const wasPromoted = Math.max(1, clusterTimeline(view.history)) >= (view.status.timeline ?? 0)
  const shared = sharedEnd(view, end)
  return wasPromoted && shared !== null ? Math.max(0, view.status.lastLsn - shared) : 0
}

/** Says that the last leader has WAL which `member` lacks, as a sentence without its full stop. */
export function lackWords(leader: string, member: string, bytes: number): string {
  return bytes > 0
    ? `${leader} led last, and has at least ${bytesText(bytes)} of WAL that ${member} lacks`
    : `${leader} led last, and may have commits that ${member} lacks`
}
