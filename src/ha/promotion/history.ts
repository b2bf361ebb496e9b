import { type HistoryRecord, withPassedOver } from '../../cluster/keys/history.ts'
import { observation, type ServerScope } from '../local-server.ts'
import { type Cycle, inStore } from '../world.ts'

/** Keeps the `history` key in step with the local timeline history. */
export async function maintainHistory(
  c: ServerScope & Pick<Cycle, 'name' | 'view' | 'settings' | 'clock' | 'dcs' | 'dataDirectory'>,
): Promise<void> {
  const seen = await observation(c)
  if (!seen || seen.timeline === 0) return
  const known = c.view.history
  const stored = known?.records ?? []
  const damaged = known !== null && !known.whole
  if (seen.timeline === 1) {
    if (stored.length > 0 || damaged) await inStore(c, (budget) => c.dcs.writeHistory([], budget))
    return
  }
  const last = stored.at(-1)
  if (!damaged && last && last.timeline === seen.timeline - 1 && last.at !== null && last.leader !== null) return
  const local = await c.dataDirectory.timelineHistory(seen.timeline)
  if (!local || local.switches.length === 0) return
  const byTimeline = new Map(stored.map((record) => [record.timeline, record]))
  const records = withPassedOver(local.switches, seen.timeline).map((line): HistoryRecord => {
    const found = byTimeline.get(line.timeline)
    const told = found?.lsn === line.switchpoint ? found : undefined
    const own = line.timeline === seen.timeline - 1
    return {
      timeline: line.timeline,
      lsn: line.switchpoint,
      reason: line.reason,
      at: own ? local.modifiedAt : (told?.at ?? null),
      leader: own ? c.name : (told?.leader ?? null),
    }
  })
  const { maxTimelinesHistory } = c.settings
  const kept = maxTimelinesHistory > 0 ? records.slice(-maxTimelinesHistory) : records
  await inStore(c, (budget) => c.dcs.writeHistory(kept, budget))
}
