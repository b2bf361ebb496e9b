import { slotName } from '../../cluster/connections/slot-name.ts'
import { entryForSlot, isUpgradeSlot } from '../../cluster/keys/logical-slots.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import type { Observed } from '../../cluster/reports/member-problem.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { isObject } from '../../cluster/text/json.ts'
import { parseBool } from '../../cluster/text/values.ts'
import { segmentStart } from '../../cluster/wal/wal-segment.ts'
import { isIgnored } from '../core/wanted-slots.ts'
import { least, type WalDisk } from '../wal/wal-disk.ts'
import type { RetainingSlot, Standstill, WalUsers } from './wal-users.ts'

/**
 * Decides what to do about a disk that WAL fills: which replication slots to "give up" (drop or advance, so that they retain no WAL), and whether to
 * force a checkpoint, since only PostgreSQL's own checkpoints remove WAL.
 *
 * A slot is given up only if all of this holds: the room for WAL is below the threshold, the slot is expendable or belongs to a member that makes no
 * progress, nothing waits for it synchronously, and giving it up at least doubles the room. So a disk that is full of data, or of unarchived WAL,
 * costs no slot.
 */

export interface Cluster {
  readonly view: ClusterView
  readonly settings: ClusterSettings
}

export interface WalFacts extends Cluster {
  readonly disk: WalDisk
  /** What needs WAL on this server: its slots, the archiver, replay and the last checkpoint. `end` is the end of its WAL. */
  readonly users: WalUsers
  /** Where the oldest segment that waits for the archiver begins. */
  readonly unarchived: number | null
  /** For each slot, how long it has not advanced, and how much WAL was written meanwhile. */
  readonly standstills: ReadonlyMap<string, Standstill>
}

/**
 * Whether a slot may be given up, and why. Only the first two may.
 * - `stalled member`: its member makes no progress.
 * - `expendable`: its entry in `slots` permits it.
 * - `moving member`: its member still makes progress.
 * - `synchronous`: commits or logical consumers wait for its standby.
 * - `switched off`, `paused`: it could be given up, but `give_up_member_slots` is off, or the cluster is paused.
 * - `permanent`: it is in `slots`, and not expendable.
 * - `foreign`: the agent does not manage it.
 */
export type SlotStanding =
  | 'stalled member'
  | 'expendable'
  | 'moving member'
  | 'synchronous'
  | 'switched off'
  | 'paused'
  | 'permanent'
  | 'foreign'

/** Something that makes PostgreSQL retain the WAL from `position` on. */
export type Holder = { readonly position: number } & (
  | { readonly kind: 'slot'; readonly slot: RetainingSlot; readonly standing: SlotStanding }
  | { readonly kind: 'archiver' | 'replay' | 'checkpoint' | 'wal_keep_size' }
)
export type SlotHolder = Extract<Holder, { kind: 'slot' }>

export interface WalVerdict {
  /** Free space, and recycled segments. */
  readonly roomBytes: number
  /** What retains the most WAL. The last checkpoint and `wal_keep_size` are candidates only when room is short. */
  readonly holder: Holder | null
  readonly heldBytes: number
  /** Whether `holder` retains much: at least half as much WAL as there is room left, and at least three segments. */
  readonly isFilling: boolean
  /** The oldest holder that `giveUp` may not name, if it is a slot and retains as much WAL as there is room left. */
  readonly crowdingSlot: string | null
  readonly giveUp: readonly SlotHolder[]
  readonly needsCheckpoint: boolean
}

/** The threshold must leave room for the WAL that is written during one check and one checkpoint. */
const LEAST_SEGMENTS = 8
/** Without a usable `min_free_wal_space`, the threshold is this share of the disk. */
const DEFAULT_SHARE = 0.1
/** WAL that only the last checkpoint or `wal_keep_size` retains counts as filling the disk from this share of it on. */
const USUAL_WAL_SHARE = 0.15
/** The archiver or a permanent slot counts as stuck if it retains this many segments. */
const BLOCKING_SEGMENTS = 4

/** The free space below which the agent acts (`min_free_wal_space`), and the problem if the configured value is refused. */
export function freeSpaceThreshold(
  configured: number | null,
  { totalBytes, segmentBytes }: WalDisk,
): { readonly bytes: number; readonly refusal: Observed<'wal_threshold_refused'> | null } {
  const minimum = LEAST_SEGMENTS * segmentBytes
  const maximum = Math.max(minimum, totalBytes / 2)
  if (configured !== null && configured >= minimum && configured <= maximum) return { bytes: configured, refusal: null }
  const bytes = Math.max(minimum, totalBytes * DEFAULT_SHARE)
  const refusal =
    configured === null ? null : { configured, inForce: bytes, minimum, leastSegments: LEAST_SEGMENTS, maximum }
  return { bytes, refusal }
}

/** Measures the room, sorts the holders of WAL, and judges the two remedies: giving up slots, and forcing a checkpoint. */
export function judgeWalSpace(facts: WalFacts): WalVerdict {
  const { disk, users, settings } = facts
  const { segmentBytes, segments } = disk
  // Files beyond the end of the WAL are recycled ones, which are room too.
  const roomBytes = disk.freeBytes + segments.filter((start) => start > users.end).length * segmentBytes
  const isShort = roomBytes < freeSpaceThreshold(settings.minFreeWalBytes, disk).bytes
  const walStartLsn = least(segments) ?? 0
  // The holder that retains the most WAL comes first. None can retain more than pg_wal has.
  const sortedHolders = holders(facts, roomBytes)
    .map((holder) => ({ ...holder, position: Math.max(holder.position, walStartLsn) }))
    .sort((one, other) => one.position - other.position)
  const holdersAfterCheckpoint = sortedHolders.filter(({ kind }) => kind !== 'checkpoint')
  const needed = holdersAfterCheckpoint.find((holder): boolean => !mayGiveUp(holder))
  const oldestNeededLsn = needed?.position ?? users.end
  // A remedy is used only while room is short, and only if it frees `wanted` bytes and at least two segments.
  const freesEnough = (gain: number, wanted: number): boolean => isShort && gain >= Math.max(wanted, 2 * segmentBytes)
  const holder =
    sortedHolders.find(({ kind }) => isShort || (kind !== 'checkpoint' && kind !== 'wal_keep_size')) ?? null
  // On a standby the forced checkpoint is a restartpoint, which removes unarchived WAL unless archive_mode is `always`. So none is forced on a former
  // primary that still has such WAL.
  const risksArchive =
    users.inRecovery && !users.archivesAsStandby && sortedHolders.some(({ kind }) => kind === 'archiver')
  const heldBytes = Math.max(0, users.end - (holder?.position ?? users.end))
  // Every server keeps some WAL for its last checkpoint and for `wal_keep_size`. That WAL explains a full disk only if it takes a good part of it.
  const isRoutine = holder?.kind === 'checkpoint' || holder?.kind === 'wal_keep_size'
  return {
    roomBytes,
    holder,
    heldBytes,
    isFilling:
      heldBytes >= Math.max(roomBytes / 2, 3 * segmentBytes, isRoutine ? disk.totalBytes * USUAL_WAL_SHARE : 0),
    crowdingSlot: needed?.kind === 'slot' && users.end - needed.position >= roomBytes ? needed.slot.name : null,
    giveUp: sortedHolders
      .filter(mayGiveUp)
      .filter(({ position }) => freesEnough(oldestNeededLsn - position, roomBytes)),
    needsCheckpoint:
      !settings.paused &&
      !risksArchive &&
      freesEnough((holdersAfterCheckpoint[0]?.position ?? users.end) - walStartLsn, roomBytes / 2),
  }
}

/** Whether a little more room would only be filled again: the archiver or a permanent slot retains several segments. */
export function isWalRetentionStuck(facts: WalFacts): boolean {
  const blockingLsn = facts.users.end - BLOCKING_SEGMENTS * facts.disk.segmentBytes
  return holders(facts, 0).some(
    (one) =>
      one.position <= blockingLsn && (one.kind === 'archiver' || (one.kind === 'slot' && one.standing === 'permanent')),
  )
}

/**
 * Whether a former primary no longer needs this segment of its own. That takes a restartpoint on a later timeline, because until then the server may
 * have diverged, and pg_rewind reads older WAL.
 */
export function isObsoleteSegment(name: string, { users, disk }: Pick<WalFacts, 'users' | 'disk'>): boolean {
  const end = segmentStart(name, disk.segmentBytes) + disk.segmentBytes
  const needed = [users.redo, ...users.slots.map(({ position }) => position)]
  return Number.parseInt(name.slice(0, 8), 16) < users.redoTimeline && needed.every((position) => end <= position)
}

function mayGiveUp(holder: Holder): holder is SlotHolder {
  return holder.kind === 'slot' && (holder.standing === 'stalled member' || holder.standing === 'expendable')
}

function holders(facts: WalFacts, roomBytes: number): readonly Holder[] {
  const { users, unarchived } = facts
  return [
    ...(users.archives && unarchived !== null ? [{ kind: 'archiver', position: unarchived } as const] : []),
    ...users.slots.map(
      (slot): Holder => ({ kind: 'slot', slot, position: slot.position, standing: standing(slot, facts, roomBytes) }),
    ),
    ...(users.inRecovery ? [{ kind: 'replay', position: users.replayed } as const] : []),
    { kind: 'wal_keep_size', position: users.end - users.keepBytes },
    { kind: 'checkpoint', position: users.redo },
  ]
}

/**
 * A member's slot that is also in `slots` counts as permanent, and a slot in `ignore_slots` is never given up. Nor is the slot of a standby that
 * the `sync` key, `synchronous_standby_names` or `synchronized_standby_slots` names, because commits or consumers wait until it has that WAL.
 */
function standing(slot: RetainingSlot, { view, settings, standstills }: WalFacts, roomBytes: number): SlotStanding {
  const { name } = slot
  // A lost member counts for as long as the `sync` key names it: it may be the only one that can confirm a commit, or take over.
  const voters = view.sync.leader === null ? [] : view.sync.voters
  if (slot.isAwaited || voters.some((voter) => slotName(voter) === name)) return 'synchronous'
  if (slot.isManagedByPostgres || isUpgradeSlot(name) || !settings.useSlots || settings.hasUnreadableSlots)
    return 'foreign'
  const entry = entryForSlot(settings.permanentSlots, name)
  if (entry !== undefined) {
    if (!isObject(entry) || parseBool(entry['expendable']) !== true) return 'permanent'
    return settings.paused ? 'paused' : 'expendable'
  }
  const isOfMember = view.status.retainSlots.includes(name) || view.members.some((one) => slotName(one.name) === name)
  const physical = { name, type: 'physical', database: null, plugin: null } as const
  if (!isOfMember || slot.type !== 'physical' || isIgnored(physical, settings.ignoreSlots)) return 'foreign'
  // A slot also counts as stalled by the WAL written since it last moved, because under heavy writes the disk would be full before `ttl` has
  // passed.
  const standstill = standstills.get(name)
  if (!standstill || (standstill.ms < settings.ttlMs && standstill.bytes < roomBytes)) return 'moving member'
  if (!settings.givesUpMemberSlots) return 'switched off'
  return settings.paused ? 'paused' : 'stalled member'
}

export function holderName(holder: Holder): string {
  if (holder.kind === 'slot') return `slot ${holder.slot.name}`
  const names = { archiver: 'the archiver', replay: 'WAL replay', checkpoint: 'the last checkpoint' }
  return holder.kind === 'wal_keep_size' ? holder.kind : names[holder.kind]
}

/** The facts have no figures, because each change of them would rewrite the member key. */
export function retentionProblem(holder: Holder): Observed<'wal_retained'> {
  return { by: holderName(holder), cause: holder.kind === 'slot' ? holder.standing : holder.kind }
}
