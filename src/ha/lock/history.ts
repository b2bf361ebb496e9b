/**
 * The DCS key `history` records at which LSN each timeline ended, and which member was promoted then. Members use it to recognize diverged WAL
 * without asking the primary, which keeps the key up to date from its own history file.
 */
import { clusterTimeline, type HistoryRecord, withSkippedTimelines } from '../../cluster/keys/history.ts'
import { parseEpochMs } from '../../cluster/text/timestamp.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { observeServer, type ServerScope } from '../local-server.ts'
import { type Cycle, withDcsBudget } from '../world.ts'

/**
 * Whether this primary's timeline is still missing from the `history` key. Until that key says at which LSN the timeline began, an election
 * would take an old primary's diverged WAL for WAL that the cluster has too.
 */
export function lacksTimeline({ history }: Cycle['view'], seen: Observation): boolean {
  return !seen.inRecovery && seen.timeline > Math.max(1, clusterTimeline(history))
}

/**
 * Keeps the `history` key in step with the local timeline history.
 * @returns `retry` if the write has failed within `ttl` of the promotion. Later failures are ignored, because a key that can never be written
 * must not hold up the writes of the `status` key.
 */
export async function maintainHistory(
  c: ServerScope & Pick<Cycle, 'name' | 'view' | 'settings' | 'clock' | 'dcs' | 'dataDirectory'>,
): Promise<'retry' | 'settled'> {
  const seen = await observeServer(c)
  if (!seen || seen.timeline === 0) return 'settled'
  const historyKey = c.view.history
  const stored = historyKey?.records ?? []
  const damaged = historyKey !== null && !historyKey.whole
  if (seen.timeline === 1) {
    if (stored.length > 0 || damaged) await withDcsBudget(c, (budget) => c.dcs.writeHistory([], budget))
    return 'settled'
  }
  const last = stored.at(-1)
  // The key is up to date if it ends with a complete record of the switch to this timeline.
  if (!damaged && last && last.timeline === seen.timeline - 1 && last.at !== null && last.leader !== null)
    return 'settled'
  const local = await c.dataDirectory.timelineHistory(seen.timeline)
  if (!local || local.switches.length === 0) return 'settled'
  const byTimeline = new Map(stored.map((record) => [record.timeline, record]))
  // A timeline number that a promotion has skipped gets a record too. The history file knows neither the time of earlier promotions nor the promoted
  // members, so those are kept from the stored records. The file's modification time is the time of this member's own promotion.
  const records = withSkippedTimelines(local.switches, seen.timeline).map((line): HistoryRecord => {
    const found = byTimeline.get(line.timeline)
    const sameSwitch = found?.lsn === line.switchpoint ? found : undefined
    const isOwnPromotion = line.timeline === seen.timeline - 1
    return {
      timeline: line.timeline,
      lsn: line.switchpoint,
      reason: line.reason,
      at: isOwnPromotion ? local.modifiedAt : (sameSwitch?.at ?? null),
      leader: isOwnPromotion ? c.name : (sameSwitch?.leader ?? null),
    }
  })
  const { maxTimelinesHistory } = c.settings
  const kept = maxTimelinesHistory > 0 ? records.slice(-maxTimelinesHistory) : records
  const written = await withDcsBudget(c, (budget) => c.dcs.writeHistory(kept, budget))
  const isRecent = Math.abs(c.clock.wallMs() - (parseEpochMs(local.modifiedAt) ?? 0)) < c.settings.ttlMs
  return written.kind !== 'done' && isRecent ? 'retry' : 'settled'
}
