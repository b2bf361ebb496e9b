/**
 * A member can lack WAL that it has confirmed, as after a new copy or damage to its files. The `sync` key may still name it, and its vote or its
 * promotion would then lose commits. So it keeps a marker with the evidence (a `WalDoubt`), and neither votes nor leads until that no longer applies.
 */
import { isLocked, leaderMember } from '../../cluster/keys/view.ts'
import { later } from '../../cluster/time.ts'
import type { WalDoubt } from '../../cluster/wal/wal-end.ts'
import { observation, type ServerScope, streamedTimeline, walPosition } from '../local-server.ts'
import type { Cycle } from '../world.ts'
import { isReliedOn } from './wal-check-plan.ts'

export type DoubtScope = Pick<Cycle, 'memory' | 'recovery' | 'problems' | 'log'>

/** A failover cannot count on a member that may lack WAL until it streams, so the agent checks that more often than `loop_wait`. */
const POLL_MS = 1000

const UNTIL_STREAMED = 'It neither votes nor leads until it has streamed from a primary'
const ADVICE = 'It may hold commits that no other member has: keep its data, and start the other members'

export const NEW_COPY: WalDoubt = { kind: 'copy', evidence: 'its data directory is a new copy' }

/**
 * The kinds of marker are `copy` (a new copy), `lost` (the WAL ends before a position that this member had confirmed), `unreadable` (the WAL is
 * damaged) and `unreadable primary` (the same on a former primary, which streaming does not cure).
 */
export function doubtText({ kind, evidence }: WalDoubt): string {
  if (kind === 'unreadable primary')
    return `${evidence}. It neither votes nor leads. ${ADVICE}. It needs a new copy once one of them leads`
  return kind === 'unreadable' ? `${evidence}. ${UNTIL_STREAMED}. ${ADVICE}` : `${evidence}. ${UNTIL_STREAMED}`
}

/**
 * Records that this member may lack WAL that it has confirmed, or clears that record. It is a marker in the data directory, because it must
 * outlive the agent.
 */
export async function setDoubt(c: DoubtScope, doubt: WalDoubt | null): Promise<void> {
  rememberAndReport(c, doubt)
  await c.recovery.writeDoubt(doubt)
}

function rememberAndReport({ memory, problems, log }: DoubtScope, doubt: WalDoubt | null): void {
  memory.wal = { isRead: true, doubt }
  const text = doubt && doubtText(doubt)
  // Every `reinit` in a synchronous mode marks its new copy as possibly lacking WAL, so that is no reason for a warning.
  const level = doubt?.kind === 'copy' ? 'info' : 'warning'
  if (problems.report('wal_incomplete', text)) log[level](`This member may lack WAL: ${text}`)
}

/** Reads the marker that this member may lack WAL, which an earlier agent may have left, and removes it if it no longer applies. */
export async function settleDoubt(
  c: DoubtScope & ServerScope & Pick<Cycle, 'name' | 'view' | 'settings' | 'clock' | 'alarm'>,
): Promise<void> {
  const { memory, view, name } = c
  if (!memory.wal.isRead) rememberAndReport(c, await c.recovery.readDoubt())
  const { doubt } = memory.wal
  if (doubt === null || !isLocked(view)) return
  const seen = await observation(c)
  const leaderRole = leaderMember(view)?.data.role
  const hasRunningLeader = leaderRole === 'primary' || leaderRole === 'standby_leader'
  const hasCaughtUp = seen !== null && streamedTimeline(seen) !== null && walPosition(seen) >= view.status.lastLsn
  // The marker is needless once the `sync` key does not name this member, because the primary names it again only after it has caught up.
  const isOnlyBehind = doubt.kind === 'copy' || doubt.kind === 'lost'
  const isNeedless = isOnlyBehind && !isReliedOn(c, name)
  const hasStreamedMissingWal = doubt.kind !== 'unreadable primary' && hasRunningLeader && hasCaughtUp
  if (seen?.inRecovery === false || isNeedless || hasStreamedMissingWal) await setDoubt(c, null)
  else if (isOnlyBehind && c.postgres.isAlive()) c.alarm.set(later(c.clock.now(), POLL_MS))
}
