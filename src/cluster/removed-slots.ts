/*
 * When the entry of a permanent logical slot is removed or changed, the agents drop the slot. If that edit is undone, a
 * new slot would let the consumer skip changes without an error. So the leader moves the slot's record to
 * `status.removed_slots`, where it is no problem, and brings it back as a gap if the entry returns.
 */
import { entryForSlot, type SlotRecord, type SlotRecords } from './keys/logical-slots.ts'
import type { Status } from './keys/status.ts'
import type { ClusterSettings } from './settings/settings.ts'
import { isObject } from './text/json.ts'
import type { Lsn } from './wal/lsn.ts'
import type { Timeline } from './wal/timeline.ts'

/** Only the newest records stay, so that slots with generated names cannot make the key too large for the DCS. */
const MOST_REMOVED = 50

interface Definition {
  readonly database: string | null
  readonly plugin: string | null
}

interface Primary {
  readonly primaryLsn: Lsn
  readonly timeline: Timeline
  readonly slots: readonly (Definition & { readonly name: string })[]
}

export function isSameDefinition(one: Definition | undefined, other: Definition): boolean {
  return one?.database === other.database && one.plugin === other.plugin
}

/** Whether the setting `slots` has the recorded slot, with the same database and plugin. */
export function isStillWanted(
  name: string,
  record: SlotRecord,
  { permanentSlots }: Pick<ClusterSettings, 'permanentSlots'>,
): boolean {
  const entry = entryForSlot(permanentSlots, name)
  if (!isObject(entry) || entry['type'] === 'physical' || record.presumed) return false
  return entry['database'] === record.database && entry['plugin'] === record.plugin
}

/** Whether a primary has had this slot because of an entry in `slots`. */
export function isOfPermanentSlot({ failover, presumed, plugin, gap }: SlotRecord): boolean {
  return !failover && !presumed && plugin !== '' && gap?.cause !== 'unmanaged'
}

/** The next value of `status.removed_slots`, when the primary publishes `records`. */
export function removedSlotRecords(
  { logicalSlots = {}, removedSlots = {} }: Status,
  records: SlotRecords,
  { acknowledgedSlotGaps }: Pick<ClusterSettings, 'acknowledgedSlotGaps'>,
  primary: Primary,
): SlotRecords {
  const exists = (name: string, record: SlotRecord): boolean =>
    primary.slots.some((slot) => slot.name === name && isSameDefinition(slot, record))
  // A record is over once it is among `records` again, or once the user has accepted its gap.
  const isPending = ([name, record]: [string, SlotRecord]): boolean =>
    !isSameDefinition(entryForSlot(records, name), record) &&
    (entryForSlot(acknowledgedSlotGaps, name) ?? -1) < record.lsn
  const ended = Object.entries(logicalSlots)
    .filter(([name, record]) => isOfPermanentSlot(record) && !exists(name, record))
    .map(([name, record]): [string, SlotRecord] => [
      name,
      { gap: { cause: 'removed', at: primary.primaryLsn }, ...record },
    ])
  const all = new Map([...Object.entries(removedSlots).filter(isPending), ...ended.filter(isPending)])
  return Object.fromEntries([...all].slice(-MOST_REMOVED))
}

/** The records of removed slots whose entries are back, each with its gap. */
export function returnedSlotRecords(
  { removedSlots = {} }: Status,
  settings: Pick<ClusterSettings, 'permanentSlots'>,
  { timeline }: Pick<Primary, 'timeline'>,
): SlotRecords {
  const returned = Object.entries(removedSlots).filter(([name, record]) => isStillWanted(name, record, settings))
  return Object.fromEntries(returned.map(([name, record]) => [name, { ...record, timeline }]))
}
