/**
 * A member can lack WAL that it has confirmed, as after a new copy or damage to its files. The `sync` key may still name it, and its vote or its
 * promotion would then lose commits. So it keeps a marker with the evidence (an `IncompleteWalMarker`), and neither votes nor leads until that no
 * longer applies.
 */

import { isLocked, leaderMember } from '../../cluster/keys/view.ts'
import { problemText } from '../../cluster/reports/member-problem.ts'
import { later } from '../../cluster/time.ts'
import type { IncompleteWalMarker } from '../../cluster/wal/wal-end.ts'
import { observeServer, type ServerScope, streamedTimeline, walPosition } from '../local-server.ts'
import type { Cycle } from '../world.ts'
import { isCountedBySyncKey } from './wal-check-plan.ts'

export type IncompleteWalScope = Pick<Cycle, 'memory' | 'recovery' | 'problems' | 'log'>

/** A failover cannot count on a member that may lack WAL until it streams, so the agent checks that more often than `loop_wait`. */
const POLL_MS = 1000

export const NEW_COPY: IncompleteWalMarker = { kind: 'copy', evidence: 'its data directory is a new copy' }

export function incompleteWalText(marker: IncompleteWalMarker): string {
  return problemText('wal_incomplete', marker)
}

/**
 * Records that this member may lack WAL that it has confirmed, or clears that record. It is a marker in the data directory, because it must
 * outlive the agent.
 */
export async function setIncompleteWalMarker(
  c: IncompleteWalScope,
  incomplete: IncompleteWalMarker | null,
): Promise<void> {
  rememberAndReport(c, incomplete)
  await c.recovery.writeIncompleteWalMarker(incomplete)
}

function rememberAndReport(
  { memory, problems, log }: IncompleteWalScope,
  incomplete: IncompleteWalMarker | null,
): void {
  memory.wal = { isRead: true, incomplete }
  // Every `reinit` in a synchronous mode marks its new copy as possibly lacking WAL, so that is no reason for a warning.
  const level = incomplete?.kind === 'copy' ? 'info' : 'warning'
  problems.report('wal_incomplete', incomplete, (text) => log[level](`This member may lack WAL: ${text}`))
}

/** Reads the marker that this member may lack WAL, which an earlier agent may have left, and removes it if it no longer applies. */
export async function recheckIncompleteWalMarker(
  c: IncompleteWalScope & ServerScope & Pick<Cycle, 'name' | 'view' | 'settings' | 'clock' | 'alarm'>,
): Promise<void> {
  const { memory, view, name } = c
  if (!memory.wal.isRead) rememberAndReport(c, await c.recovery.readIncompleteWalMarker())
  const { incomplete } = memory.wal
  if (incomplete === null || !isLocked(view)) return
  const seen = await observeServer(c)
  const leaderRole = leaderMember(view)?.data.role
  const hasRunningLeader = leaderRole === 'primary' || leaderRole === 'standby_leader'
  // The member streams, and has reached the position that the leader last published.
  const hasCaughtUp = seen !== null && streamedTimeline(seen) !== null && walPosition(seen) >= view.status.lastLsn
  // A member that merely lacks WAL, without damage, needs no marker once the `sync` key does not name it, because the primary names it again only
  // after it has caught up.
  const isOnlyBehind = incomplete.kind === 'copy' || incomplete.kind === 'lost'
  const isNeedless = isOnlyBehind && !isCountedBySyncKey(c, name)
  const hasStreamedMissingWal = incomplete.kind !== 'unreadable primary' && hasRunningLeader && hasCaughtUp
  // The marker also ends if this server has become a primary.
  if (seen?.inRecovery === false || isNeedless || hasStreamedMissingWal) await setIncompleteWalMarker(c, null)
  else if (isOnlyBehind && c.postgres.isAlive()) c.alarm.set(later(c.clock.now(), POLL_MS))
}
