// Decides which lost commits no software could have saved.
//
// A commit is on the disk of the primary that acknowledged it and on those of the standbys that it waited for. Its loss is excused only if the
// primary's disk, and as many other disks as the commit waited for standbys, were destroyed before the cluster went on without the commit. The
// destroyed disks must include that of every member that was seen to have the commit.
import type { Destruction, Moment, Read, Write } from './history.ts'

export interface Evidence {
  readonly destructions: readonly Destruction[]
  readonly reads: readonly Read[]
  /** The rows that the reads name, by id. */
  readonly rows: ReadonlyMap<number, Write>
  /** When the writes that survived were acknowledged, ascending. */
  readonly survivals: readonly { readonly sentAt: Moment; readonly at: Moment }[]
  /** The minimum number of standbys that every commit waits for. */
  readonly leastStandbys: number
}

/** @param knownAt when a client learned of the write: by its acknowledgement, or by reading it */
export function allCopiesDestroyed(write: Write, knownAt: Moment, evidence: Evidence): boolean {
  if (evidence.destructions.length === 0) return false
  const wentOnAt = evidence.survivals.find(({ sentAt }) => sentAt > knownAt)?.at ?? Infinity
  const erasures = evidence.destructions.filter(({ at }) => at > write.sentAt && at < wentOnAt)
  const erasedSince = (member: string, heldAt: Moment): boolean =>
    erasures.some((one) => one.member === member && one.at > heldAt && (one.backTo === null || one.backTo < knownAt))
  const erased = [...new Set(erasures.map(({ member }) => member))].filter((name) => erasedSince(name, write.sentAt))
  const standbys = Math.max(evidence.leastStandbys, write.standbys ?? 0)
  if (!erased.includes(write.node) || erased.length < 1 + standbys) return false
  return evidence.reads.every((read) => !proves(read, write, knownAt, evidence) || erasedSince(read.node, read.sentAt))
}

/** Whether this read shows that its member had the write: it saw the row itself, or a later row from the same primary and timeline. */
function proves(read: Read, write: Write, knownAt: Moment, { rows }: Evidence): boolean {
  return read.newest.some((id) => {
    const row = rows.get(id)
    if (row === write) return true
    return row?.node === write.node && row.timeline !== null && row.timeline === write.timeline && row.sentAt > knownAt
  })
}

/**
 * Whether the cluster may wait for a DBA after these disks were destroyed with no time to heal in between. That is so if
 * Raft has lost its majority, or if the last commits may have lost all their copies.
 * @param standbys the fewest standbys that a commit of that time waited for
 */
export function needsOperator(
  destroyed: readonly string[],
  cluster: { readonly size: number; readonly primaries: readonly string[]; readonly standbys: number },
): boolean {
  const members = new Set(destroyed)
  if (members.size > cluster.size / 2) return true
  return cluster.primaries.some((name) => members.has(name)) && members.size > cluster.standbys
}
