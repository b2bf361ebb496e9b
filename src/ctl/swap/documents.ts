import { type ClusterSwap, withClusterSwap } from '../../cluster/keys/cluster-swap.ts'
import { mayBePromoted } from '../../cluster/keys/member.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { memberAddress } from '../../cluster/reports/member-rows.ts'
import { permanentSlotsKey } from '../../cluster/settings/settings.ts'
import { backupExpectation } from '../../cluster/site-backups.ts'
import { withoutPromotionKind } from '../../cluster/site-promotion.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import type { Side } from './facts.ts'

// A swap exchanges the roles of a primary cluster (the source) and its standby cluster (the target). Each step of it is one write of a cluster's
// dynamic configuration, which records the progress in `cluster_swap`. These functions return the new document for each step: both clusters are
// prepared, the source is demoted, the target is promoted, and the source is finished. The `restored` ones are for a rollback.

export interface Address {
  readonly host: string
  readonly port: number | string
}

/**
 * Marks the target as prepared, and adds the slot from which the source will stream. The slot is added this early so that all the target's members
 * have it by the time of the promotion.
 */
export function preparedTarget(target: Side, source: Side, id: string): JsonObject {
  const { document, settings } = target
  const name = settings.standbyCluster?.primarySlotName ?? null
  // The record names the slot only if the swap adds it, so that a rollback removes no slot of the user's.
  const slot = name !== null && !Object.hasOwn(settings.permanentSlots, name) ? name : null
  const slots =
    slot === null ? {} : { [permanentSlotsKey(document)]: { ...settings.permanentSlots, [slot]: { type: 'physical' } } }
  return withClusterSwap(
    { ...document, ...slots },
    { id, role: 'target', phase: 'prepared', peer: source.scope, leader: null, slot, shutdown: null },
  )
}

/** Marks the source as prepared, and records the slot from which the target streams now, so that `finishedSource` can remove it. */
export function preparedSource(source: Side, target: Side, id: string): JsonObject {
  const slot = target.settings.standbyCluster?.primarySlotName ?? null
  const swap = {
    id,
    role: 'source',
    phase: 'prepared',
    peer: target.scope,
    leader: null,
    slot,
    shutdown: null,
  } as const
  return withClusterSwap(source.document, swap)
}

/**
 * Makes the source a standby cluster of the target at `address`. It gets back the other `standby_cluster` settings that it had before its promotion.
 */
export function demotedSource({ document, view }: Side, swap: ClusterSwap, address: Address): JsonObject {
  const former = document['former_standby_cluster']
  const section = {
    ...(isObject(former) ? former : {}),
    ...address,
    ...(swap.slot === null ? {} : { primary_slot_name: swap.slot }),
  }
  return withClusterSwap(
    { ...document, standby_cluster: section },
    { ...swap, phase: 'demoted', leader: lockOwner(view) },
  )
}

/**
 * Lists every member that can become the target's primary, so that replication survives a failover there.
 * Returns `null` if none of them has an address.
 */
export function addressOfMembers({ view }: Side): Address | null {
  const addresses = view.members
    .filter((member) => mayBePromoted(member) || member.name === lockOwner(view))
    .map(memberAddress)
    .filter(({ host }) => host !== null)
  const ports = addresses.map(({ port }) => port)
  const [first] = ports
  if (!first) return null
  return {
    host: addresses.map(({ host }) => host).join(','),
    port: new Set(ports).size === 1 ? first : ports.join(','),
  }
}

/**
 * Makes the target a primary cluster. The part of `standby_cluster` that does not depend on the upstream is saved as `former_standby_cluster`, for a
 * swap back. `backupExpectation` makes `status` expect backups of this site from now on. `shutdown` is the source's shutdown checkpoint.
 * The new primary records the promotion when the swap is over.
 */
export function promotedTarget({ document }: Side, swap: ClusterSwap, shutdown: ClusterSwap['shutdown']): JsonObject {
  const section = document['standby_cluster']
  const kept = without(isObject(section) ? section : {}, 'host', 'port', 'primary_slot_name', 'rejoined', 'upgraded')
  const former = Object.keys(kept).length > 0 ? { former_standby_cluster: kept } : {}
  return withClusterSwap(
    { ...without(withoutPromotionKind(document), 'standby_cluster'), ...former, ...backupExpectation(document) },
    { ...swap, phase: 'promoted', shutdown },
  )
}

/** Removes from the old source the slot from which the target used to stream. It has no consumer any more, and would retain WAL forever. */
export function finishedSource(source: Side, swap: ClusterSwap): JsonObject {
  // With `partner_site`, a slot entry with `cluster_type: primary` stays in the configuration. It retains no WAL, because a standby cluster drops
  // such a slot. After this site's next promotion, the partner needs the slot to rejoin.
  const entry = swap.slot === null ? null : source.settings.permanentSlots[swap.slot]
  const stays = 'partner_site' in source.document && isObject(entry) && entry['cluster_type'] === 'primary'
  return without(stays ? source.document : withoutSlot(source, swap.slot), 'cluster_swap', 'former_standby_cluster')
}

export function restoredSource({ document }: Side): JsonObject {
  return without(document, 'cluster_swap', 'standby_cluster')
}

export function restoredTarget(target: Side, swap: ClusterSwap): JsonObject {
  return without(withoutSlot(target, swap.slot), 'cluster_swap')
}

/** Removes only the record of the swap. */
export function withoutSwap({ document }: Side): JsonObject {
  return without(document, 'cluster_swap')
}

function withoutSlot({ document, settings }: Side, slot: string | null): JsonObject {
  if (slot === null || !Object.hasOwn(settings.permanentSlots, slot)) return document
  const key = permanentSlotsKey(document)
  const slots = without(settings.permanentSlots, slot)
  return Object.keys(slots).length > 0 ? { ...document, [key]: slots } : without(document, key)
}

function without(object: JsonObject, ...keys: readonly string[]): JsonObject {
  return Object.fromEntries(Object.entries(object).filter(([key]) => !keys.includes(key)))
}
