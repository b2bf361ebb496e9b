// A logical upgrade replicates the old cluster into a second one of the new major version. A move is the cutover of the clients to the new cluster,
// or the rollback to the old one. Both clusters must never take writes at once, so one record in the DCS says which of them may. This file defines
// that record and its transitions.

import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'

/** A side is one of the two clusters. It is open while it accepts clients, and closed otherwise. */
export type Side = 'old' | 'new'

/**
 * The upgrade record: the section `upgrade` in the dynamic configuration of the old cluster. It alone says which cluster accepts clients. It is
 * changed only by compare-and-set, and each change increments `step`.
 */
export interface UpgradeRecord {
  /** The scope of the new cluster. */
  readonly peer: string
  readonly step: number
  /** The cluster that has the clients. During a cutover or rollback, it is the one that they are leaving. */
  readonly clients: Side
  /**
   * A cutover or a rollback is under way. `matriarchctl` closes the cluster that has the clients, and neither cluster opens to them until the move
   * ends.
   */
  readonly isMoving: boolean
  /** The slot of each database. It has the same name in both clusters. */
  readonly slots: Readonly<Record<string, string>>
  /** No rollback is possible any more, and neither cluster replicates from the other. */
  readonly isFinished: boolean
  /** The name by which routers know the cluster, if an earlier upgrade has left them with another name than its scope. */
  readonly routedAs?: string
  /** The upgrade has set `wal_writer_delay`, not the user, so the setting is removed when the upgrade ends. */
  readonly ownsWalWriterDelay?: true
  /** The `step` at which the clients came to their present cluster. Earlier releases drop this field whenever they write the record. */
  readonly clientsSince?: number
  /** How open transactions are treated in the present cutover or rollback, or were in the last one. */
  readonly patience?: OpenTransactionPolicy
}

/** How a cutover or rollback treats transactions that are open at the poolers. */
export interface OpenTransactionPolicy {
  readonly waitMs: number
  /** Transactions that are still open after `waitMs` are terminated. If this is false, the cutover or rollback is called off instead. */
  readonly endsThem: boolean
}

/**
 * The section `upgrade` in the new cluster, which names the cluster that has the upgrade record. After the upgrade, the cluster that serves the
 * clients keeps a section of this form, so that routers still find it under the name that they know.
 */
export interface UpgradePointer {
  /** The scope of the old cluster. After the upgrade, it is the name that routers know. */
  readonly of: string
  /**
   * The step with which the upgrade was finished, or `null` if it is not finished. Once it is set, the old cluster's record is not read any
   * more.
   */
  readonly finishedAt: number | null
}

const NAME = /^[^/\s]{1,200}$/
/** The record may name only slots of this form, because the names go into SQL, and because the upgrade must not advance a slot of the user. */
const SLOT = /^matriarch_upgrade_\d{1,9}$/

export function parseUpgradeRecord(section: Json | undefined): UpgradeRecord | null {
  if (!isObject(section)) return null
  const {
    peer,
    step,
    clients,
    moving,
    slots,
    routed_as: routedAs,
    wait_ms: waitMs,
    clients_since: clientsSince,
  } = section
  if (typeof peer !== 'string' || !NAME.test(peer) || !Number.isSafeInteger(step)) return null
  if ((clients !== 'old' && clients !== 'new') || typeof moving !== 'boolean' || !isObject(slots)) return null
  const named = Object.entries(slots).filter((entry): entry is [string, string] => typeof entry[1] === 'string')
  if (named.some(([, slot]) => !SLOT.test(slot))) return null
  return {
    peer,
    step: step as number,
    clients,
    isMoving: moving,
    slots: Object.fromEntries(named),
    isFinished: section['finished'] === true,
    ...(typeof clientsSince === 'number' ? { clientsSince } : {}),
    ...(typeof routedAs === 'string' ? { routedAs } : {}),
    ...(section['owns_wal_writer_delay'] === true ? { ownsWalWriterDelay: true } : {}),
    ...(typeof waitMs === 'number' && waitMs > 0 ? { patience: { waitMs, endsThem: section['force'] === true } } : {}),
  }
}

export function printUpgradeRecord(record: UpgradeRecord): JsonObject {
  const { peer, step, clients, isMoving, slots, isFinished, routedAs, ownsWalWriterDelay, patience } = record
  return {
    peer,
    step,
    clients,
    moving: isMoving,
    slots,
    ...(isFinished ? { finished: true } : {}),
    ...(record.clientsSince === undefined ? {} : { clients_since: record.clientsSince }),
    ...(routedAs ? { routed_as: routedAs } : {}),
    ...(ownsWalWriterDelay ? { owns_wal_writer_delay: true } : {}),
    ...(patience ? { wait_ms: patience.waitMs, force: patience.endsThem } : {}),
  }
}

export function parseUpgradePointer(section: Json | undefined): UpgradePointer | null {
  const { of, finished } = isObject(section) ? section : {}
  if (typeof of !== 'string' || !NAME.test(of)) return null
  return { of, finishedAt: typeof finished === 'number' ? finished : null }
}

/** Whether that cluster may accept clients. It is never true for both. */
export function isOpen({ clients, isMoving }: UpgradeRecord, side: Side): boolean {
  return !isMoving && clients === side
}

/** Returns the `step` since which the cluster that does not serve the clients has been closed to them. */
export function closedSince({ step, clientsSince = step }: UpgradeRecord): number {
  // That cluster was closed when the last completed move began, one step before the clients arrived. Without `clientsSince`, that move is assumed to
  // be the latest change.
  return clientsSince - 1
}

export function otherSide(side: Side): Side {
  return side === 'old' ? 'new' : 'old'
}

/** Returns the record that begins a cutover or rollback, during which clients wait. */
export function moveBegun(record: UpgradeRecord): UpgradeRecord {
  return { ...record, step: record.step + 1, isMoving: true }
}

/** Returns the record that completes a cutover or rollback, so that clients continue on the other cluster. */
export function moveDone(record: UpgradeRecord): UpgradeRecord {
  return {
    ...record,
    step: record.step + 1,
    isMoving: false,
    clients: otherSide(record.clients),
    clientsSince: record.step + 1,
  }
}

/** Returns the record that calls a cutover or rollback off, so that clients continue where they were. */
export function moveCalledOff(record: UpgradeRecord): UpgradeRecord {
  return { ...record, step: record.step + 1, isMoving: false }
}
