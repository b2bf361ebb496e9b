/*
 * Computes the replication slots that this server should have: a physical slot for each other member, also for a while after that member has gone,
 * and the permanent slots of the configuration's `slots`. Standbys keep them too, so that the WAL and the logical slots survive a failover.
 */
import { slotName } from '../../cluster/connections/slot-name.ts'
import { type Role, roleClass } from '../../cluster/instance.ts'
import { isVersionBelow, type Member, mayStream } from '../../cluster/keys/member.ts'
import { isNofailover, isNostream, replicatefrom, type Tags } from '../../cluster/keys/tags.ts'
import { type ClusterView, leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import { isOfPermanentSlot } from '../../cluster/removed-slots.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { isTruthy, textForm } from '../../cluster/text/values.ts'
import { type Lsn, maxLsn } from '../../cluster/wal/lsn.ts'

/** A replication slot that this server should have. */
export type WantedSlot =
  | {
      readonly kind: 'physical'
      readonly name: string
      /** Whether a consumer should stream from this slot here; `null`: that is unknown. Only a slot that is not in use is advanced. */
      readonly expectedActive: boolean | null
      /** The position of the slot's consumer, as the leader last published it. */
      readonly lsn: Lsn | null
    }
  | {
      readonly kind: 'logical'
      readonly name: string
      readonly database: string
      readonly plugin: string
      readonly lsn: Lsn | null
    }

export type LogicalSlot = Extract<WantedSlot, { kind: 'logical' }>

export interface SlotSituation {
  readonly view: ClusterView
  readonly settings: ClusterSettings
  readonly name: string
  readonly tags: Tags
  readonly role: Role
  /** As `server_version_num`. */
  readonly version: number
  /** The database of Citus. It is set only on a member of a Citus group. */
  readonly citusDatabase?: string | null
}

export interface WantedSlots {
  readonly slots: ReadonlyMap<string, WantedSlot>
  /** Mistakes in the configuration and conflicts of names. */
  readonly errors: readonly string[]
}

/** Which slots must exist on this server (spec postgres.md 7.3). */
export function wantedSlots(situation: SlotSituation): WantedSlots {
  if (!situation.settings.useSlots) return { slots: new Map(), errors: [] }
  const errors: string[] = []
  const slots = new Map<string, WantedSlot>(memberSlots(situation, errors).map((slot) => [slot.name, slot]))
  addSlotsOfAbsentMembers(slots, situation)
  addPermanent(slots, situation, errors)
  return { slots, errors }
}

function actsAsLeader(role: Role): boolean {
  return roleClass(role) === 'primary' || role === 'standby_leader'
}

/**
 * Whether this member holds the leader lock but is not promoted yet. Other members already stream from it then. If it was the primary a moment
 * ago, its slots are the originals, not copies.
 */
export function awaitsPromotion({ view, name, role, settings }: SlotSituation): boolean {
  return role !== 'primary' && lockOwner(view) === name && !settings.standbyCluster
}

/** Whether the member should stream from this server rather than from another one. */
function shouldStreamFromHere(member: Member, situation: SlotSituation): boolean {
  const { view, name, role } = situation
  const from = replicatefrom(member.data.tags)
  // A standby feeds only the members whose `replicatefrom` names it. The leader also feeds those that name no member, or an absent one.
  if (!actsAsLeader(role) && !awaitsPromotion(situation)) return from === name && member.name !== lockOwner(view)
  return from === null || from === name || !view.members.some((one) => one.name === from)
}

/**
 * Whether `member_slots_ttl` is above 0. Every server then keeps a slot for each member, and advances it without a connection, so that a failover
 * loses no WAL that a member needs.
 */
function keepsAllSlots({ settings }: SlotSituation): boolean {
  return settings.memberSlotsTtlMs > 0
}

function memberSlots(situation: SlotSituation, errors: string[]): WantedSlot[] {
  const { view, name, tags } = situation
  const others = view.members.filter((member) => member.name !== name && mayStream(member))
  // A member with `nofailover` never leads, so it needs slots only for the members that cascade from it.
  const candidates = keepsAllSlots(situation)
    ? others.filter((member) => !isNofailover(tags) || replicatefrom(member.data.tags) === name)
    : others.filter((member) => shouldStreamFromHere(member, situation))
  const bySlot = new Map<string, Member[]>()
  for (const member of candidates) {
    const slot = slotName(member.name)
    bySlot.set(slot, [...(bySlot.get(slot) ?? []), member])
  }
  return [...bySlot].map(([slot, members]) => {
    if (members.length > 1)
      errors.push(
        `The names ${members.map((one) => one.name).join(', ')} all give the slot name ${slot}, and only one member can use a slot. Rename the others`,
      )
    return {
      kind: 'physical',
      name: slot,
      expectedActive: members.some((member) => shouldStreamFromHere(member, situation)),
      lsn: advanceTarget(slot, members, situation),
    }
  })
}

/**
 * The LSN to which a member's slot may be advanced. It is the position that the leader publishes for that slot. The member's own WAL position is used
 * if it is higher and either the leader's release is too old to publish member slots, or the member is a cascading replica, whose slot on the leader
 * does not move.
 */
function advanceTarget(slot: string, members: readonly Member[], { view }: SlotSituation): Lsn | null {
  const published = view.status.slots?.[slot] ?? null
  const leader = leaderMember(view)
  const isOldLeader = leader !== null && isVersionBelow(leader.data.agentVersion, [4, 0, 0])
  const own = members
    .filter((member) => isOldLeader || replicatefrom(member.data.tags) !== null)
    .map((member) => member.data.xlogLocation)
  return maxLsn(published, ...own) || null
}

/** Keeps the slots that the leader retains for members whose keys have expired. A member that can never lead needs none of them. */
function addSlotsOfAbsentMembers(slots: Map<string, WantedSlot>, { view, name, tags }: SlotSituation): void {
  if (isNofailover(tags)) return
  for (const retained of view.status.retainSlots) {
    if (retained !== slotName(name) && !slots.has(retained))
      slots.set(retained, { kind: 'physical', name: retained, expectedActive: null, lsn: null })
  }
}

/** Whether `ignore_slots` leaves the slot to another tool (spec postgres.md 7.4). */
export function isIgnored(
  slot: Readonly<Record<'name' | 'type' | 'database' | 'plugin', string | null>>,
  rules: readonly JsonObject[],
): boolean {
  return rules.some(
    (rule) =>
      (rule['name'] === undefined || rule['name'] === slot.name) &&
      (['database', 'plugin', 'type'] as const).every((key) => !isTruthy(rule[key]) || rule[key] === slot[key]),
  )
}

type PermanentSlot = { readonly name: string; readonly clusterType: Json | undefined } & (
  | { readonly kind: 'physical' }
  | { readonly kind: 'logical'; readonly database: string; readonly plugin: string }
)

/** Parses the configured permanent slots. An invalid entry does not affect the others. */
export function permanentSlots(configured: JsonObject, errors: string[]): PermanentSlot[] {
  return Object.entries(configured).flatMap(([name, value]): PermanentSlot[] => {
    if (!/^[a-z0-9_]{1,63}$/.test(name)) {
      errors.push(`Slot '${name}' in slots is ignored: a name has 1 to 63 lower-case letters, digits or underscores`)
      return []
    }
    if (!isTruthy(value)) return [{ kind: 'physical', name, clusterType: undefined }]
    if (isObject(value)) {
      const { type, database, plugin, cluster_type: clusterType } = value
      const isLogical = isTruthy(database) && isTruthy(plugin)
      if ((type === undefined || type === 'logical') && isLogical)
        return [{ kind: 'logical', name, database: textForm(database), plugin: textForm(plugin), clusterType }]
      if (type === undefined || type === 'physical') return [{ kind: 'physical', name, clusterType }]
    }
    errors.push(
      `Slot '${name}' in slots is ignored: expected type physical, or logical with database and plugin, but got ${textForm(value)}`,
    )
    return []
  })
}

/**
 * The configured slots. A standby also copies a logical slot that has lost its entry, while the primary keeps and records
 * it. A Patroni leader publishes no slot states, and on Kubernetes leaves stale records in place.
 */
function slotsToKeep({ view, settings, role }: SlotSituation, errors: string[]): PermanentSlot[] {
  const isCopying = roleClass(role) !== 'primary' && leaderMember(view)?.data.logicalSlots !== null
  const withoutEntry = Object.entries(isCopying ? (view.status.logicalSlots ?? {}) : {})
    .filter(
      ([name, record]) => isOfPermanentSlot(record) && !record.gap && !Object.hasOwn(settings.permanentSlots, name),
    )
    .map(
      ([name, { database, plugin }]) => ({ kind: 'logical', name, database, plugin, clusterType: undefined }) as const,
    )
  return [...permanentSlots(settings.permanentSlots, errors), ...withoutEntry]
}

/** Adds the configured slots. Logical ones are left out in a standby cluster, and on a member that does not get its WAL by streaming. */
function addPermanent(slots: Map<string, WantedSlot>, situation: SlotSituation, errors: string[]): void {
  const { view, settings, name, tags } = situation
  if (isNofailover(tags)) return
  const isStandbyCluster = settings.standbyCluster !== null
  const onlyPhysical = isStandbyCluster || !hasStreamingChain(situation)
  for (const permanent of slotsToKeep(situation, errors)) {
    // `cluster_type` restricts a slot to a primary cluster or to a standby cluster. This skips a slot that is for the other kind.
    if (permanent.clusterType === (isStandbyCluster ? 'primary' : 'standby')) continue
    if (permanent.kind === 'physical') {
      if (permanent.name === slotName(name) || slots.has(permanent.name)) continue
      slots.set(permanent.name, permanentPhysical(permanent.name, situation))
    } else if (!onlyPhysical) {
      if (slots.get(permanent.name)?.kind === 'physical')
        errors.push(
          `Logical slot '${permanent.name}' in slots is ignored: a member's physical slot has that name. Choose another`,
        )
      else {
        const { database, plugin } = permanent
        // With `member_slots_ttl: 0` the leader publishes the position of a slot without an entry only in its record.
        const record = Object.hasOwn(settings.permanentSlots, permanent.name)
          ? null
          : view.status.logicalSlots?.[permanent.name]
        const lsn = view.status.slots?.[permanent.name] ?? record?.lsn ?? null
        slots.set(permanent.name, { kind: 'logical', name: permanent.name, database, plugin, lsn })
      }
    }
  }
}

/** A configured physical slot is expected to be in use on the leader, unless it has the name of a cascading replica, which streams from elsewhere. */
function permanentPhysical(name: string, { view, role }: SlotSituation): WantedSlot {
  const cascading = view.members.filter((one) => slotName(one.name) === name && replicatefrom(one.data.tags) !== null)
  const lsn = maxLsn(view.status.slots?.[name], ...cascading.map((member) => member.data.xlogLocation)) || null
  return { kind: 'physical', name, expectedActive: actsAsLeader(role) && cascading.length === 0, lsn }
}

type Cascade = Pick<SlotSituation, 'view' | 'name' | 'tags'>

/** The standbys through which `replicatefrom` leads from this server towards the leader, the nearest first. */
function upstreamChain({ view, name, tags }: Cascade): { readonly members: Member[]; readonly isLoop: boolean } {
  const members: Member[] = []
  for (;;) {
    const from = replicatefrom(members.at(-1)?.data.tags ?? tags)
    const member = view.members.find((one) => one.name === from)
    if (!member || member.name === lockOwner(view)) return { members, isLoop: false }
    if (member.name === name || members.includes(member)) return { members, isLoop: true }
    members.push(member)
  }
}

/** Whether WAL reaches this server from the primary by streaming alone. */
function hasStreamingChain(server: Cascade): boolean {
  const { members, isLoop } = upstreamChain(server)
  return !isLoop && !isNostream(server.tags) && !members.some(({ data }) => isNostream(data.tags))
}

/** The top member's slot on the primary retains the catalog rows that this server needs. */
export function topOfChain(server: Cascade): string {
  return upstreamChain(server).members.at(-1)?.name ?? server.name
}

/**
 * Whether this server must tell its upstream which catalog rows it still needs. It must if it keeps copies of logical slots, or if a member
 * that cascades from it does (spec postgres.md 7.8).
 */
export function needsFeedback(situation: SlotSituation): boolean {
  const { view, settings, name, tags } = situation
  if (settings.standbyCluster || !settings.useSlots) return false
  if (!slotsToKeep(situation, []).some((slot) => slot.kind === 'logical')) return false
  const keepsLogicalCopies = (who: string, whose: Tags): boolean =>
    !isNofailover(whose) && hasStreamingChain({ ...situation, name: who, tags: whose })
  if (keepsLogicalCopies(name, tags)) return true
  return view.members.some(
    ({ name: who, data }) =>
      who !== name && replicatesThrough(who, data.tags, name, view) && keepsLogicalCopies(who, data.tags),
  )
}

/** Whether the `replicatefrom` chain of the member `who` passes the member `through`. */
function replicatesThrough(who: string, tags: Tags, through: string, view: ClusterView): boolean {
  const seen = new Set([who])
  let from = replicatefrom(tags)
  while (from !== null && !seen.has(from)) {
    if (from === through) return true
    seen.add(from)
    const member = view.members.find((one) => one.name === from)
    from = member ? replicatefrom(member.data.tags) : null
  }
  return false
}
