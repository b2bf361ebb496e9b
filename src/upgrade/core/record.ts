// A logical upgrade replicates the old cluster into a second one of the new major version. A move is the cutover of the clients to the new cluster,
// or the rollback to the old one. Both clusters must never take writes at once, so one record in the DCS says which of them may. This file defines
// that record and its transitions.

import * as v from 'valibot'
import type { Json, JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'

/** A side is one of the two clusters. It is open while it accepts clients, and closed otherwise. */
export type Side = 'old' | 'new'

/** Maps each database to its logical slot, which has the same name in both clusters. */
export type Slots = Readonly<Record<string, string>>

/**
 * The upgrade record: the section `upgrade` in the dynamic configuration of the old cluster. It alone says which cluster accepts clients. It is
 * changed only by compare-and-set, and each change increments `step`.
 */
export interface UpgradeRecord extends Omit<s.Output<typeof UpgradeSection>, keyof OpenTransactionPolicy> {
  /** How open transactions are treated in the present cutover or rollback, or were in the last one. */
  readonly patience?: OpenTransactionPolicy
}

export const UpgradeSection = s.lazy(() =>
  s.snakeCase({
    /** The scope of the new cluster. */
    peer: v.pipe(s.text, v.regex(NAME)),
    step: s.integer,
    /** The cluster that has the clients. During a cutover or rollback, it is the one that they are leaving. */
    clients: v.picklist(['old', 'new']),
    /**
     * A cutover or a rollback is under way. `matriarchctl` closes the cluster that has the clients, and neither cluster opens to them until the move
     * ends.
     */
    isMoving: s.named('moving', s.boolean),
    slots: v.pipe(
      s.goodValues(s.text),
      v.check((slots) => Object.values(slots).every((slot) => SLOT.test(slot))),
    ),
    /** No rollback is possible any more, and neither cluster replicates from the other. */
    isFinished: s.named('finished', s.sparse(s.flag)),
    /** The `step` at which the clients came to their present cluster. */
    clientsSince: s.orAbsent(s.number),
    /** The name by which routers know the cluster, if an earlier upgrade has left them with another name than its scope. */
    routedAs: s.sparse(s.orAbsent(s.text)),
    /** The upgrade has set `wal_writer_delay`, not the user, so the setting is removed when the upgrade ends. */
    ownsWalWriterDelay: s.mark,
    waitMs: s.orAbsent(v.pipe(s.number, v.gtValue(0))),
    endsThem: s.named('force', s.orAbsent(s.boolean)),
  }),
)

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
export type UpgradePointer = s.Output<typeof UpgradePointer>
export const UpgradePointer = s.lazy(() =>
  s.snakeCase({
    /** The scope of the old cluster. After the upgrade, it is the name that routers know. */
    of: v.pipe(s.text, v.regex(NAME)),
    /**
     * The step with which the upgrade was finished, or `null` if it is not finished. Once it is set, the old cluster's record is not read any
     * more.
     */
    finishedAt: s.named('finished', s.orNull(s.number)),
  }),
)

const NAME = /^[^/\s]{1,200}$/
/** The record may name only slots of this form, because the names go into SQL, and because the upgrade must not advance a slot of the user. */
const SLOT = /^matriarch_upgrade_\d{1,9}$/

export function parseUpgradeRecord(json: Json | undefined): UpgradeRecord | null {
  const section = s.read(UpgradeSection, json)
  if (!section) return null
  const { waitMs, endsThem = false, ...record } = section
  return waitMs === undefined ? record : { ...record, patience: { waitMs, endsThem } }
}

export function printUpgradeRecord({ patience, ...record }: UpgradeRecord): JsonObject {
  return s.print(UpgradeSection, { ...record, ...patience })
}

export const parseUpgradePointer = s.reader(UpgradePointer)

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
