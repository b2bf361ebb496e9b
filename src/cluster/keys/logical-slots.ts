/**
 * A logical replication slot can be lost in a failover, and its consumer would then miss changes without noticing. So the leader keeps a record of
 * each such slot in the DCS key `status`, and each member publishes which slots it could serve. A slot has a gap when its consumer can no longer get
 * every change.
 */

import * as v from 'valibot'
import type { Json, JsonObject } from '../text/json.ts'
import * as s from '../text/schema.ts'
import { Lsn } from '../wal/lsn.ts'
import { Timeline } from '../wal/timeline.ts'

/**
 * These are the reasons why a consumer cannot get every change.
 * - `missing`: a standby was promoted without the slot.
 * - `lost`: PostgreSQL invalidated the slot.
 * - `ahead`: the consumer had confirmed WAL that the promoted standby never had.
 * - `demoted`: the cluster became a standby cluster.
 * - `dropped`: a client dropped a configured slot.
 * - `removed`: the agent dropped the slot when its entry was removed or changed, and the entry is back.
 * - `unmanaged`: the agent dropped a slot that was neither configured nor in use.
 * - `expendable`: the agent gave the slot up before the disk was full. This is the only cause that gives a physical slot a record.
 */
export const GAP_CAUSES = [
  'missing',
  'lost',
  'ahead',
  'demoted',
  'dropped',
  'removed',
  'unmanaged',
  'expendable',
] as const
export type GapCause = (typeof GAP_CAUSES)[number]

/** Records a permanent logical slot or a failover slot, as the last primary that had the slot saw it. Each new leader keeps the record. */
export interface SlotRecord {
  /**
   * The position that the consumer had confirmed. It does not advance during a slot gap. A user accepts the gap by listing this position in
   * `acknowledged_slot_gaps`.
   */
  readonly lsn: Lsn
  /** The primary that wrote the record was on this timeline. */
  readonly timeline: Timeline
  readonly database: string
  readonly plugin: string
  /** PostgreSQL synchronizes the slot to the standbys (17 and later). */
  readonly failover: boolean
  /** The member on which this failover slot was created. It distinguishes the slot from one of the same name that a consumer created elsewhere. */
  readonly origin?: string
  /** No primary has reported the slot, but the last primary may have created it just before it failed. */
  readonly presumed?: true
  /** `at` is the primary's position when the gap opened. A slot that was created later has a higher position. */
  readonly gap?: { readonly cause: GapCause; readonly at: Lsn }
}

export type SlotRecords = Readonly<Record<string, SlotRecord>>

/** `unverified`: the primary may have vacuumed catalog rows that a standby's copy of the slot needs. */
export type SlotState = 'ready' | 'unverified'

/** The usable logical slots of one member. */
export type SlotStates = Readonly<Record<string, SlotState>>

/** The positions of failover slots that a former primary had, and that never reached the DCS. */
export type UnrecordedSlots = Readonly<Record<string, Lsn>>

export const SLOT_NAME = /^[a-z0-9_]{1,63}$/

/** Whether a major upgrade created this slot. The upgrade monitors such slots, and reports a lost one itself. */
export function isUpgradeSlot(name: string): boolean {
  return /^matriarch_upgrade_\d+$/.test(name)
}

/** Reads own properties only, because a slot may be called `constructor`. */
export function entryForSlot<T>(bySlot: Readonly<Record<string, T>> | null | undefined, name: string): T | undefined {
  return bySlot && Object.hasOwn(bySlot, name) ? bySlot[name] : undefined
}

/**
 * Whether the slot has a gap because the primary lacks the slot or has lost it. Only a copy of the slot on another member may then still deliver the
 * missing changes.
 */
export function hasSlotGap(record: SlotRecord | undefined): boolean {
  return record?.gap !== undefined && record.gap.cause !== 'ahead'
}

/** The slots that a successor must have: all recorded ones, except those that the primary itself lacks or has lost. */
export function requiredSlots(records: SlotRecords | undefined): readonly string[] {
  return Object.entries(records ?? {}).flatMap(([name, record]) => (hasSlotGap(record) ? [] : [name]))
}

/** The required slots that a member lacks, and those of which its copy is `unverified`. */
export interface SlotShortfall {
  readonly missing: readonly string[]
  readonly unverified: readonly string[]
}

/** @param states `null` if the member publishes none, as Patroni does. Such a member counts as lacking nothing. */
export function slotShortfall(required: readonly string[], states: SlotStates | null): SlotShortfall {
  const inState = (state: SlotState | undefined): readonly string[] =>
    states === null ? [] : required.filter((name) => entryForSlot(states, name) === state)
  return { missing: inState(undefined), unverified: inState('unverified') }
}

/** @returns words that follow the member's name in a message, or `null` if the member has all slots */
export function slotShortfallText({ missing, unverified }: SlotShortfall): string | null {
  const named = (names: readonly string[]): string => `logical slot${names.length > 1 ? 's' : ''} ${names.join(', ')}`
  if (missing.length > 0) return `lacks ${named(missing)}`
  return unverified.length > 0 ? `has not yet verified its copy of ${named(unverified)}` : null
}

/** A map by slot name, without invalid names and unreadable values. */
function bySlot<T>(value: s.Schema<T>): s.Schema<Record<string, T>> {
  return v.pipe(
    s.goodValues(value),
    v.transform((all) => Object.fromEntries(Object.entries(all).filter(([name]) => SLOT_NAME.test(name)))),
  )
}

export const SlotStates = s.lazy(() => bySlot(s.or(v.picklist(['ready', 'unverified']), 'unverified')))

/** A map from slot names to positions, such as `acknowledged_slot_gaps`. */
export const SlotPositions = s.lazy(() => bySlot(Lsn))

export function parseSlotPositions(value: Json | undefined): Readonly<Record<string, Lsn>> {
  return s.read(SlotPositions, value) ?? {}
}

/** A record as the key has it, where `gap` is only the cause. */
const StoredSlotRecord = s.lazy(() =>
  s.snakeCase({
    lsn: Lsn,
    timeline: Timeline,
    database: s.text,
    plugin: s.text,
    failover: s.flag,
    origin: s.orAbsent(s.text),
    presumed: s.mark,
    /** A cause that this release does not know still counts as a gap. */
    gap: v.exactOptional(s.or(v.picklist(GAP_CAUSES), 'missing')),
    gapAt: s.orNull(Lsn),
  }),
)

export const SlotRecords = s.lazy(() =>
  bySlot<SlotRecord>(
    v.pipe(
      StoredSlotRecord,
      v.transform(({ gap, gapAt, ...plain }) => ({
        ...plain,
        ...(gap && { gap: { cause: gap, at: gapAt ?? plain.lsn } }),
      })),
    ),
  ),
)

export function printSlotRecords(records: SlotRecords): JsonObject {
  return Object.fromEntries(
    Object.entries(records).map(([name, { failover, gap, ...plain }]) => [
      name,
      { ...plain, ...(failover ? { failover } : {}), ...(gap ? { gap: gap.cause, gap_at: gap.at } : {}) },
    ]),
  )
}
