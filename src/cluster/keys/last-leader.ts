/** What the DCS remembers of the last leader after its lock and its member key have ended. */
import { bytesText } from '../text/quantities.ts'
import { lsn } from '../wal/lsn.ts'
import { timeline } from '../wal/timeline.ts'
import { clusterTimeline, sharedWalEnd } from './history.ts'
import type { ClusterView } from './view.ts'

/** Returns the member that had the lock last, or `null` if the DCS does not say. */
export function lastLeaderOf({ status, sync, history }: ClusterView): string | null {
  // Patroni writes no record in `status`, and on Kubernetes it leaves that of its predecessor in place.
  const isRecordCurrent = (status.timeline ?? Number.POSITIVE_INFINITY) >= clusterTimeline(history)
  return (isRecordCurrent ? status.leader?.name : null) ?? sync.leader ?? history?.records?.at(-1)?.leader ?? null
}

/** Where the WAL of a member ends, as far as it reports that. */
export interface ReportedEnd {
  readonly lsn: number | null
  readonly timeline: number | null
}

/** Returns how far a member's WAL is the cluster's. WAL beyond the point where the cluster left its timeline does not count. */
export function sharedEnd({ history }: ClusterView, end: ReportedEnd): number | null {
  return end.lsn === null || end.timeline === null
    ? end.lsn
    : sharedWalEnd(history, timeline(end.timeline), lsn(end.lsn))
}

/**
 * Returns how much a member lacks of the WAL that the last leader published. That leader may have written more in its last cycle. The
 * result is 0 if nothing proves a lack, as after an election whose winner was never promoted, when the position is its predecessor's.
 */
export function provenLack(view: ClusterView, end: ReportedEnd): number {
  const wasPromoted = Math.max(1, clusterTimeline(view.history)) >= (view.status.timeline ?? 0)
  const shared = sharedEnd(view, end)
  return wasPromoted && shared !== null ? Math.max(0, view.status.lastLsn - shared) : 0
}

/** Says what only the last leader has, as a sentence without its full stop. */
export function lackWords(leader: string, member: string, bytes: number): string {
  return bytes > 0
    ? `${leader} led last, and has at least ${bytesText(bytes)} of WAL that ${member} lacks`
    : `${leader} led last, and may have commits that ${member} lacks`
}
