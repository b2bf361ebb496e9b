import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'

/** A side is one of the two clusters of an upgrade. `old` is the cluster that is left, and `new` is the one of the new major version. */
export type Side = 'old' | 'new'

/**
 * The section `upgrade` in the dynamic configuration of the old cluster. It alone says which side accepts clients. It is changed only by
 * compare-and-set, and each change increments `step`.
 */
export interface UpgradeRecord {
  /** The scope of the new cluster. */
  readonly peer: string
  readonly step: number
  /** Where clients are, or were before the move that is under way. */
  readonly clients: Side
  /** A move (a cutover or a rollback) is under way. Its tool closes the side that has the clients, and no side opens. */
  readonly isMoving: boolean
  /** The slot of each database. It has the same name in both clusters. */
  readonly slots: Readonly<Record<string, string>>
  /** No rollback is possible any more, and neither side replicates from the other. */
  readonly isFinished: boolean
  /** The name by which routers know the cluster since an earlier upgrade. */
  readonly routedAs?: string
  /** The upgrade has set `wal_writer_delay`, not the user, so the setting is removed when the upgrade ends. */
  readonly ownsWalWriterDelay?: true
  /** The step since which clients are on their side. Earlier releases drop it whenever they write the record. */
  readonly clientsSince?: number
  /** The patience of the last move. */
  readonly patience?: Patience
}

/** How a move treats transactions that are open at the poolers. */
export interface Patience {
  readonly waitMs: number
  /** The transactions are terminated after the wait. Otherwise the move is called off. */
  readonly endsThem: boolean
}

/** The section `upgrade` in the new cluster, which says where the record is. After the upgrade, it is in the cluster that has the clients. */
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
/** Only such names are accepted, because they go into SQL and the slots are advanced. */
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

/** Whether that side may accept clients. It is never true for both. */
export function isOpen({ clients, isMoving }: UpgradeRecord, side: Side): boolean {
  return !isMoving && clients === side
}

/** From this step on, the side without the clients has not been open. */
export function closedSince({ step, clientsSince = step }: UpgradeRecord): number {
  return clientsSince - 1
}

export function otherSide(side: Side): Side {
  return side === 'old' ? 'new' : 'old'
}

/** Returns the record with which clients begin to wait. */
export function moveBegun(record: UpgradeRecord): UpgradeRecord {
  return { ...record, step: record.step + 1, isMoving: true }
}

/** Returns the record with which clients continue on the other side. */
export function moveDone(record: UpgradeRecord): UpgradeRecord {
  return {
    ...record,
    step: record.step + 1,
    isMoving: false,
    clients: otherSide(record.clients),
    clientsSince: record.step + 1,
  }
}

/** Returns the record with which clients continue where they were. */
export function moveCalledOff(record: UpgradeRecord): UpgradeRecord {
  return { ...record, step: record.step + 1, isMoving: false }
}
