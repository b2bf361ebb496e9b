import {
  entryForSlot,
  isUpgradeSlot,
  type SlotRecord,
  type SlotRecords,
  type UnrecordedSlots,
} from '../../cluster/keys/logical-slots.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { type SlotSituation, wantedSlots } from '../core/wanted-slots.ts'
import { type GapFacts, isGapAcknowledged } from './gaps.ts'

/*
 * A primary records its logical slots in the DCS once per cycle, so it may fail before it has recorded a new slot. Its successor learns of such a
 * slot from the configuration, from a copy on another standby, or from the former primary when that returns. If the successor lacks the slot, it
 * records a "gap", which tells the DBA that the slot's consumer has lost changes.
 */

/**
 * The timeline in the record of a slot that the last primary is only presumed to have had. It is below that of any promoted server, so the record is
 * judged like one that the last primary left.
 */
const BEFORE_PROMOTION = timeline(1)

/**
 * Adds *presumed* records for the slots that the last primary may have had without a record: the configured logical slots, and the failover slots of
 * which a standby has a copy. That is done only until this member has written the DCS key `status` itself.
 * @param dropped names that once had a record: if the record is gone, the slot was dropped on purpose
 */
export function withPresumedSlots(
  known: SlotRecords,
  situation: SlotSituation,
  dropped: ReadonlySet<string>,
): SlotRecords {
  const { view, settings, name: self } = situation
  const { leader, slots: positions, lastLsn, shutdownLsn } = view.status
  if (settings.standbyCluster || leader?.name === self) return known
  // A primary that shut down cleanly has recorded all its slots, so a configured slot then counts only with evidence that it existed. `shutdownLsn`
  // alone does not prove that: it also comes from older releases, and outlasts the promotion of the next leader.
  const hasRecordedAll = shutdownLsn !== undefined && leader?.hasRecordedSlots === true
  const hasEvidence = (name: string): boolean =>
    entryForSlot(positions, name) !== undefined ||
    view.members.some(({ data }) => entryForSlot(data.logicalSlots, name) === 'ready')
  const permanent = permanentSlots(situation).filter(({ name }) => !hasRecordedAll || hasEvidence(name))
  // These are the failover slots of which a standby has a copy. A slot is left out if the DBA has listed it in `acknowledged_slot_gaps`.
  const copies = view.members
    .flatMap(({ data }) => Object.keys(data.logicalSlots ?? {}))
    .filter((name) => entryForSlot(settings.permanentSlots, name) === undefined)
    .filter((name) => !dropped.has(name) && !isGapAcknowledged(settings, name, null))
  const candidates = [...permanent, ...copies.map((name) => ({ name, database: '', plugin: '', failover: true }))]
  const presumed = candidates.flatMap(({ name, ...definition }) => {
    const position = entryForSlot(positions, name)
    // Without a last leader in `status` this was a new cluster, a standby cluster, or Patroni's. Then a slot counts only if Patroni has published
    // its position.
    if (isUpgradeSlot(name) || (!leader && position === undefined)) return []
    const record: SlotRecord = { ...definition, lsn: position ?? lastLsn, timeline: BEFORE_PROMOTION, presumed: true }
    return [[name, record] as const]
  })
  return { ...Object.fromEntries(presumed), ...known }
}

type Definition = Pick<SlotRecord, 'database' | 'plugin' | 'failover'> & { readonly name: string }

function permanentSlots(situation: SlotSituation): readonly Definition[] {
  return [...wantedSlots(situation).slots.values()]
    .filter((slot) => slot.kind === 'logical')
    .map(({ name, database, plugin }) => ({ name, database, plugin, failover: false }))
}

/** Adds the permanent slots that a primary has at its clean shutdown, and has had no cycle to record. */
export async function withSlotsAtShutdown(
  known: SlotRecords,
  situation: SlotSituation,
  exists: (name: string) => Promise<boolean>,
): Promise<SlotRecords> {
  const found: Record<string, SlotRecord> = {}
  for (const { name, ...definition } of situation.settings.standbyCluster ? [] : permanentSlots(situation))
    if (!entryForSlot(known, name) && !isUpgradeSlot(name) && (await exists(name)))
      found[name] = { ...definition, lsn: situation.view.status.lastLsn, timeline: BEFORE_PROMOTION, presumed: true }
  return { ...found, ...known }
}

/** Whether the record omits a failover slot that was created on this member: there is no record, or it is of another slot of that name. */
function omitsSlotOf(record: SlotRecord | undefined, member: string): boolean {
  return !record || (!record.gap && record.origin !== undefined && record.origin !== member)
}

/** Whether the DCS has yet to hear of a failover slot that was created on this member. */
export function isUnrecorded(
  { view, settings, name: self }: Pick<SlotSituation, 'view' | 'settings' | 'name'>,
  name: string,
  slot: UnrecordedSlots[string],
): boolean {
  const record = entryForSlot(view.status.logicalSlots, name)
  // A Patroni leader publishes no slot records, only slot positions. A position shows that it has the slot.
  if (!record && entryForSlot(view.status.slots, name) !== undefined) return false
  return omitsSlotOf(record, self) && !isGapAcknowledged(settings, name, slot)
}

/** Opens a gap for each slot that a former primary reports, and that this primary has not inherited. */
export function withGapsOfReportedSlots(
  records: SlotRecords,
  members: ClusterView['members'],
  { name: self, settings, seen }: Pick<GapFacts, 'name' | 'settings' | 'seen'>,
): SlotRecords {
  if (seen.inRecovery || settings.standbyCluster) return records
  const gaps = members
    .filter((member) => member.name !== self)
    .flatMap((member) => Object.entries(member.data.unrecordedSlots).map((entry) => [member.name, ...entry] as const))
    .filter(
      ([member, name, at]) =>
        omitsSlotOf(entryForSlot(records, name), member) && !isGapAcknowledged(settings, name, at),
    )
    .map(([, name, position]) => {
      // The gap is put no later than the start of this timeline. A new slot of the same name is beyond that LSN, and must not seem to be from before
      // the gap. The position that a diverged former primary reports may be beyond it too, so it cannot be used as it is.
      const gap = { cause: 'missing', at: lsn(Math.min(position, seen.replayedLsn || position)) } as const
      const record = { lsn: position, timeline: seen.timeline, database: '', plugin: '', failover: true, gap }
      return [name, record] as const
    })
  return { ...records, ...Object.fromEntries(gaps) }
}
