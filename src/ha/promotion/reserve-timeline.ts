/**
 * Before each promotion, the new leader reserves an unused timeline ID in the DCS's `status` key. PostgreSQL knows only the IDs in its own files.
 * Suppose that member A is promoted to timeline N and is lost. Member B, which never heard of that, would then begin a timeline N too. Neither
 * PostgreSQL nor a comparison of IDs could tell the two apart later, and one member would replay the other's WAL.
 */
import { clusterTimeline } from '../../cluster/keys/history.ts'
import { withSlotRecords } from '../../cluster/keys/status.ts'
import { backlogAt } from '../../cluster/wal/archiving.ts'
import { maxLsn } from '../../cluster/wal/lsn.ts'
import { highestCredible, type Timeline, timeline, timelineHex } from '../../cluster/wal/timeline.ts'
import { lastLsnAfterElection } from '../leadership/gathering/own-position.ts'
import { observeServer, walPosition } from '../local-server.ts'
import { lastSegmentOf } from '../retention/archive-need.ts'
import { asLastLeader, currentSlotRecords, type StatusScope } from '../status.ts'
import { type Cycle, journalAction, withDcsBudget } from '../world.ts'
import { updatePromotion } from './attempt.ts'

type Scope = StatusScope & Pick<Cycle, 'journal' | 'archiveWatch'>

/** Reserves the number of the next timeline in the DCS, before PostgreSQL is promoted. */
export async function reserveTimeline(
  c: Scope,
): Promise<{ readonly timeline: Timeline } | { readonly obstacle: string }> {
  const { view, memory, sql, dcs } = c
  const { reserved, isReservationUsed } = memory.promotion
  // An earlier cycle has reserved the timeline, for a promotion that was postponed.
  if (reserved !== null && !isReservationUsed && view.status.timeline === reserved) return { timeline: reserved }
  const own = await sql.identifyTimeline(c.signal)
  if (own === null) return { obstacle: 'neither PostgreSQL nor its WAL files show which timeline it is on' }
  // The write to `status` below replaces the last primary's record of its unarchived WAL, so that record is taken over first.
  await inheritArchiveBacklog(c, own)
  // Members whose keys have expired count too, such as the lost primary.
  const published = [...view.members, ...(memory.store.lastLeaderView?.members ?? [])].map(
    (member) => member.data.timeline,
  )
  // The agent remembers the highest timeline that it has seen in the DCS, in case the keys have since been reset or restored from a backup.
  const seenBefore = [memory.store.trust.timeline, memory.store.trust.answeredTimeline].map(timeline)
  const archived = c.archiveWatch?.newestTimeline()
  const highestUsed = highestCredible(own, [
    clusterTimeline(view.history),
    view.status.timeline,
    ...seenBefore,
    archived,
    ...published,
  ])
  const next = timeline(highestUsed + 1)
  await askArchiveAhead(c, own, next)
  const status = {
    ...view.status,
    ...withSlotRecords(currentSlotRecords(c, null)),
    lastLsn: await lastLsnAfterElection(c),
    timeline: next,
    leader: asLastLeader(c, true),
  }
  const written = await withDcsBudget(c, (budget) => dcs.writeStatus(status, budget))
  journalAction(c, 'reserve timeline', { timeline: next, outcome: written.kind })
  if (written.kind !== 'done') return { obstacle: `its timeline could not be reserved in DCS: ${written.reason}` }
  updatePromotion(memory, { reserved: next, isReservationUsed: false })
  return { timeline: next }
}

/**
 * Passes the range of WAL that the last primary had not archived from the `status` key to this member's archive monitor. That is skipped in a
 * switchover, where the former primary archives the WAL itself. It is also skipped for a range on another timeline, which an earlier leader has left.
 */
async function inheritArchiveBacklog(c: Scope, own: Timeline): Promise<void> {
  const { leader, lastLsn } = c.view.status
  const oldest = leader?.unarchived
  if (!oldest?.startsWith(timelineHex(own)) || leader?.name === c.name || c.view.failover?.leader) return
  const seen = await observeServer(c)
  if (!seen?.archiver) return
  const at = { primary: lastLsn, own: maxLsn(walPosition(seen), c.memory.position.proof?.end) }
  c.archiveWatch?.inherit(backlogAt(oldest, at, seen.archiver.segmentBytes))
}

async function askArchiveAhead(c: Scope, own: Timeline, next: Timeline): Promise<void> {
  const seen = c.archiveWatch && (await observeServer(c))
  if (!seen?.archiver) return
  const end = maxLsn(walPosition(seen), c.memory.position.proof?.end)
  const segment = lastSegmentOf(c.view, { timeline: own, end, segmentBytes: seen.archiver.segmentBytes })
  if (segment !== 'unknown') c.archiveWatch?.expectPromotion(next, segment.name)
}
