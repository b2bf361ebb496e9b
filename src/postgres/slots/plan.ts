/*
 * Compares the server's replication slots with the wanted ones, and plans which to drop, create, advance or copy. A dropped logical slot costs its
 * consumer changes for good, so most of the rules say when such a slot must stay. The leader keeps a "record" of each permanent logical slot and
 * failover slot in the DCS. A "gap" in a record says that the consumer cannot get every change (gaps.ts). A "failover slot" is one that PostgreSQL
 * itself synchronizes to the standbys, from version 17 on. Every server that has a logical slot, including the primary, has a "copy" of it.
 * `usableOnPrimary` gives a slot's record only if that shows a usable copy on the present primary.
 */
import { roleClass } from '../../cluster/instance.ts'
import { entryForSlot, hasSlotGap, isUpgradeSlot, type SlotRecords } from '../../cluster/keys/logical-slots.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { givesUpLogicalSlots } from '../../cluster/last-slots.ts'
import { isObject } from '../../cluster/text/json.ts'
import { type Lsn, maxLsn } from '../../cluster/wal/lsn.ts'
import type { Observation, SlotFact } from '../../ports/postgres-sql.ts'
import {
  awaitsPromotion,
  isIgnored,
  type LogicalSlot,
  type SlotSituation,
  type WantedSlot,
} from '../core/wanted-slots.ts'
import { type FailoverSlotFacts, isOwnFailoverSlot, ownSlotFate, usableOnPrimary } from './failover-slots.ts'
import { isConfiguredSlot, isGapAcknowledged } from './gaps.ts'
import { isGapPublished, type UnmanagedSlots } from './unmanaged.ts'

/** One thing to do about one slot. */
export type SlotStep =
  | {
      readonly kind: 'drop'
      readonly name: string
      readonly message: string | null
      /** The slot that replaces the dropped one. The drop happens only if this slot can be created. */
      readonly successor?: LogicalSlot
    }
  /** The slot is not wanted in this form, but it stays: the configuration names it, and it may be the last copy. */
  | { readonly kind: 'leave-last'; readonly name: string }
  /** The slot is not wanted, but a client is connected to it. */
  | { readonly kind: 'leave-active'; readonly name: string }
  /** A logical slot that a consumer created for itself, and may come back to. */
  | { readonly kind: 'leave-unmanaged'; readonly name: string }
  | { readonly kind: 'create-physical'; readonly name: string }
  | { readonly kind: 'create-logical'; readonly slot: LogicalSlot }
  | { readonly kind: 'advance-physical'; readonly name: string; readonly lsn: Lsn }
  | { readonly kind: 'advance-logical'; readonly name: string; readonly database: string; readonly lsn: Lsn }
  /** Only a copy of the primary's slot can be used after a failover. */
  | { readonly kind: 'copy-logical'; readonly name: string }

export interface PlanInput extends FailoverSlotFacts {
  readonly wanted: ReadonlyMap<string, WantedSlot>
  /** The slot records. On a primary these are the ones that it is about to publish. */
  readonly records: SlotRecords
  /** Copies of logical slots whose WAL is gone. */
  readonly broken?: readonly string[]
  /** The view may be partial or outdated, so only a slot whose WAL is gone may be dropped. */
  readonly keepsAll?: boolean
  readonly unmanaged?: Pick<UnmanagedSlots, 'removed' | 'spared' | 'expired'>
}

/** Plans the steps that make the wanted slots exist and advance (spec postgres.md 7.4). Most of the time there are none. */
export function planSlots(input: PlanInput): SlotStep[] {
  const { wanted, observation } = input
  const existing = observation.slots.filter((slot) => !(observation.inRecovery && isSyncedByServer(slot)))
  const dropSteps = existing.flatMap((slot) =>
    input.keepsAll && !hasLostWal(slot, input) ? [] : dropOrKeepSteps(slot, input),
  )
  const dropped = new Set(dropSteps.filter((step) => step.kind === 'drop').map((step) => step.name))
  const remaining = new Map(
    observation.slots.filter((slot) => !dropped.has(slot.name)).map((slot) => [slot.name, slot]),
  )
  const steps = [...wanted.values()].flatMap((slot) => {
    const present = remaining.get(slot.name)
    if (slot.kind === 'physical') return physicalSlotSteps(slot, present, input)
    return observation.inRecovery
      ? logicalStepsOnStandby(slot, present, input)
      : logicalStepsOnPrimary(slot, present, input)
  })
  // Failover slots that were created while this server was the primary. PostgreSQL does not synchronize those, so the agent advances them.
  const formerPrimarySlots = [...remaining.values()].filter((slot) => isOwnFailoverSlot(slot) && !wanted.has(slot.name))
  return [
    ...dropSteps,
    ...steps,
    ...formerPrimarySlots.flatMap((slot) =>
      advanceCopySteps(slot, usableOnPrimary(input.situation.view, slot.name)?.lsn, input),
    ),
  ]
}

/** From 17 on the server synchronizes failover slots itself, and refuses any change to them. */
function isSyncedByServer(slot: SlotFact): boolean {
  return slot.failover && slot.synced
}

/**
 * Whether the slot has lost its WAL, and so can be dropped whatever the DCS says. A primary's lost logical slot is exempt, because it still shows
 * where its gap begins.
 */
function hasLostWal({ name, type, walStatus }: SlotFact, { observation, broken }: PlanInput): boolean {
  return (type === 'physical' || observation.inRecovery) && (walStatus === 'lost' || broken?.includes(name) === true)
}

function hasOtherLeader({ view, name }: SlotSituation): boolean {
  const owner = lockOwner(view)
  return owner !== null && owner !== name
}

/**
 * Decides for one existing slot whether it is dropped. A `leave-…` step keeps the slot and has that reported, and no step keeps it silently. The
 * first case that applies decides:
 * 1. a standby's logical slot just before the promotion, or a failover slot from the standby's time as the primary;
 * 2. a slot whose definition has changed;
 * 3. a slot that is left alone: in a pause, by `ignore_slots`, as an unconfigured failover slot, or as one of Citus;
 * 4. a slot that is not wanted, which is dropped unless it may be the last copy or its consumer may return;
 * 5. a wanted slot, which is dropped only if it is unusable.
 */
function dropOrKeepSteps(slot: SlotFact, input: PlanInput): SlotStep[] {
  const { situation, wanted, observation } = input
  const { settings, version } = situation
  // A lock holder that is not promoted yet keeps all logical slots, because they are about to be the primary's.
  if (slot.type === 'logical' && observation.inRecovery && awaitsPromotion(situation)) return []
  const isFailover = slot.type === 'logical' && slot.failover && version >= 170000
  // A standby cluster gives its logical slots up, because nothing advances them there, except during a swap of two sites, which may be rolled back. A
  // pause postpones the drop.
  if (isFailover && observation.inRecovery && givesUpLogicalSlots(settings))
    return settings.paused
      ? []
      : [dropOrLeave(slot, `Dropping failover slot '${slot.name}': a standby cluster keeps no logical slots`)]
  if (isFailover && observation.inRecovery)
    // This standby has the failover slot from its time as the primary. `ownSlotFate` keeps it while it may be the only copy.
    return hasOtherLeader(situation) && ownSlotFate(slot, input) === 'drop'
      ? [{ kind: 'drop', name: slot.name, message: null }]
      : []
  const want = wanted.get(slot.name)
  if (want && !isSameSlot(want, slot)) return redefinitionSteps(slot, want, input)
  if (settings.paused || isIgnored(slot, settings.ignoreSlots) || (isFailover && !want)) return []
  // Citus drops the slots that it makes to move or split a shard.
  if (!observation.inRecovery && isSlotOfCitus(slot, situation.citusDatabase ?? null)) return []
  // A last copy always stays, but only the primary of a primary cluster reports it.
  if (!want && mayBeLastCopy(slot, input))
    return observation.inRecovery || settings.standbyCluster ? [] : [{ kind: 'leave-last', name: slot.name }]
  if (!want && awaitsItsConsumer(slot, input)) return [{ kind: 'leave-unmanaged', name: slot.name }]
  if (!want && !observation.inRecovery && input.unmanaged?.spared.has(slot.name)) return []
  if (!want)
    return [
      dropOrLeave(
        slot,
        `Dropping slot '${slot.name}': no member needs it here, and neither slots nor ignore_slots keeps it`,
      ),
    ]
  return dropIfUnusable(slot, input)
}

/**
 * Whether a primary keeps a logical slot that a consumer has created for itself. Such a slot is dropped only after it has expired and its gap has
 * been published.
 */
function awaitsItsConsumer(slot: SlotFact, { situation, observation, unmanaged }: PlanInput): boolean {
  if (slot.type !== 'logical' || observation.inRecovery || givesUpLogicalSlots(situation.settings)) return false
  if (isUpgradeSlot(slot.name) || unmanaged?.removed.has(slot.name)) return false
  return slot.active || !unmanaged?.expired.includes(slot.name) || !isGapPublished(slot, situation)
}

/** The steps for a slot whose type, database or plugin differs from its definition. It is dropped, with extra care if it may be the last copy. */
function redefinitionSteps(slot: SlotFact, want: WantedSlot, input: PlanInput): SlotStep[] {
  const change = `from ${definitionText(slot.type === 'logical' ? slot : null)} to ${definitionText(want.kind === 'logical' ? want : null)}`
  const step = dropOrLeave(slot, `Dropping slot '${slot.name}': its definition changes ${change}`)
  if (step.kind !== 'drop' || !mayBeLastCopy(slot, input)) return [step]
  if (input.observation.inRecovery) return []
  if (want.kind === 'logical') return [{ ...step, successor: want }]
  // An entry that lacks `plugin` by mistake also counts as physical, so only an explicit `type: physical` replaces a logical slot.
  const entry = entryForSlot(input.situation.settings.permanentSlots, slot.name)
  return isObject(entry) && entry['type'] === 'physical' ? [step] : [{ kind: 'leave-last', name: slot.name }]
}

/**
 * Whether this may be the last copy of a configured logical slot. Only removing its entry gives such a slot up. A standby's copy is not the last
 * while the primary has the slot, or once the DCS no longer records it.
 */
function mayBeLastCopy(slot: SlotFact, { situation, observation, records }: PlanInput): boolean {
  const { settings } = situation
  if (slot.type !== 'logical' || givesUpLogicalSlots(settings) || !isConfiguredSlot(settings, slot.name)) return false
  if (!observation.inRecovery) return true
  return entryForSlot(records, slot.name) !== undefined && usableOnPrimary(situation.view, slot.name) === null
}

/** Drops a wanted slot that has lost its WAL, and a standby's copy that PostgreSQL's own synchronization is to replace. */
function dropIfUnusable(slot: SlotFact, { situation, observation, broken }: PlanInput): SlotStep[] {
  const { name } = slot
  const drop = (why: string): SlotStep[] => [dropOrLeave(slot, `Dropping slot '${name}' ${why}`)]
  if (slot.type === 'logical' && observation.inRecovery) {
    if (broken?.includes(name)) return drop('whose WAL is gone')
    if (usableOnPrimary(situation.view, name)?.failover) return drop('because PostgreSQL synchronizes it from now on')
  }
  if (slot.walStatus !== 'lost') return []
  // A primary keeps a lost logical slot until its gap is acknowledged, because a new slot would let the consumer skip changes without an error.
  const dropWouldHideGap = slot.type === 'logical' && !observation.inRecovery && !isUpgradeSlot(name)
  return dropWouldHideGap && !isGapAcknowledged(situation.settings, name, slot.confirmedFlushLsn)
    ? []
    : drop('with wal_status=lost')
}

function dropOrLeave(slot: SlotFact, message: string): SlotStep {
  return slot.active ? { kind: 'leave-active', name: slot.name } : { kind: 'drop', name: slot.name, message }
}

function isSameSlot(want: WantedSlot, slot: SlotFact): boolean {
  if (want.kind !== slot.type) return false
  return want.kind === 'physical' || (want.database === slot.database && want.plugin === slot.plugin)
}

function definitionText(logical: Pick<SlotFact, 'database' | 'plugin'> | null): string {
  return logical ? `logical database=${logical.database} plugin=${logical.plugin}` : 'physical'
}

type Physical = Extract<WantedSlot, { kind: 'physical' }>

function physicalSlotSteps(
  want: Physical,
  slot: SlotFact | undefined,
  { situation, observation, keepsAll }: PlanInput,
): SlotStep[] {
  const { name } = want
  if (!slot) return [{ kind: 'create-physical', name }]
  if (slot.active || slot.type !== 'physical') return []
  const mayHoldBackVacuum = hasOtherLeader(situation) || roleClass(situation.role) === 'primary'
  // A slot's xmin can be cleared only by recreating it.
  if (want.expectedActive === false && slot.xmin !== null && mayHoldBackVacuum && !keepsAll)
    return recreateSteps(name, `because it should be unused, and its xmin ${slot.xmin} holds back VACUUM`)
  // A slot is not advanced if its consumer is expected here, or if it has an xmin from one.
  if (want.expectedActive === true || slot.xmin !== null) return []
  if (slot.restartLsn === null)
    return recreateSteps(name, 'because it reserves no WAL (no restart_lsn), and so cannot be advanced')
  // PostgreSQL advances no further than its own WAL, and raises an error for a target behind the slot.
  const target = cappedAt(want.lsn, localWalEnd(observation))
  return target !== null && target > slot.restartLsn ? [{ kind: 'advance-physical', name, lsn: target }] : []
}

function recreateSteps(name: string, because: string): SlotStep[] {
  const message = `Recreating physical slot '${name}' ${because}`
  return [
    { kind: 'drop', name, message },
    { kind: 'create-physical', name },
  ]
}

function localWalEnd(observation: Observation): Lsn {
  return observation.inRecovery ? observation.replayedLsn : maxLsn(observation.primaryLsn)
}

function cappedAt(wanted: Lsn | null, end: Lsn): Lsn | null {
  return wanted !== null && wanted > end ? end : wanted
}

/** Creates a missing logical slot, unless its record has a gap, which a new slot would hide from the consumer. */
function logicalStepsOnPrimary(
  want: LogicalSlot,
  slot: SlotFact | undefined,
  { situation, records }: PlanInput,
): SlotStep[] {
  const mayCreate = !slot && !hasSlotGap(entryForSlot(records, want.name))
  return mayCreate && roleClass(situation.role) === 'primary' ? [{ kind: 'create-logical', slot: want }] : []
}

function logicalStepsOnStandby(want: LogicalSlot, slot: SlotFact | undefined, input: PlanInput): SlotStep[] {
  const { situation, records } = input
  const record = entryForSlot(records, want.name)
  // During a gap a copy stays where it is: it may be the only way to the missing changes.
  if (want.lsn === null || hasSlotGap(record)) return []
  if (slot) return isSameSlot(want, slot) && !isSyncedByServer(slot) ? advanceCopySteps(slot, want.lsn, input) : []
  // A missing slot is copied from the primary, unless PostgreSQL synchronizes it itself, or this server is about to be the primary.
  return record?.failover || roleClass(situation.role) === 'primary' || awaitsPromotion(situation)
    ? []
    : [{ kind: 'copy-logical', name: want.name }]
}

/** Advances a standby's copy of a logical slot to the position that the primary has `published`, but not beyond the replayed WAL. */
function advanceCopySteps(
  slot: SlotFact,
  published: Lsn | undefined,
  { observation, situation }: PlanInput,
): SlotStep[] {
  const { name, database, confirmedFlushLsn } = slot
  // A server that is being promoted no longer counts as a standby. From now on the consumers advance its slots.
  if (!observation.inRecovery || roleClass(situation.role) === 'primary') return []
  const target = cappedAt(published ?? null, observation.replayedLsn)
  return target !== null && database !== null && confirmedFlushLsn !== null && confirmedFlushLsn < target
    ? [{ kind: 'advance-logical', name, database, lsn: target }]
    : []
}

/** The end of the name of a slot that Citus has made: two or three numbers without leading zeros, joined by `_`. */
const NUMBERS = '(0|[1-9][0-9]*)(_(0|[1-9][0-9]*)){1,2}'
const MOVE = new RegExp(`^citus_shard_move_slot_${NUMBERS}$`)
const SPLIT = new RegExp(`^citus_shard_split_slot_${NUMBERS}$`)

/** Whether Citus made the slot to move or to split a shard, and drops it itself (spec postgres.md 10.7). */
export function isSlotOfCitus({ name, type, database, plugin }: SlotFact, citusDatabase: string | null): boolean {
  if (type !== 'logical' || citusDatabase === null || database !== citusDatabase) return false
  return (plugin === 'pgoutput' && MOVE.test(name)) || (plugin === 'citus' && SPLIT.test(name))
}
