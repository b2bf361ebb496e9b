import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'

/** `old`: the cluster that is left, `new`: the one of the new major version. */
export type Side = 'old' | 'new'

/**
 * Section `upgrade` in the dynamic configuration of the old cluster, and the only place that says which side takes clients. It is changed by
 * compare-and-set only, and each change counts `step` up.
 */
export interface UpgradeRecord {
  /** Scope of the new cluster. */
  readonly peer: string
  readonly step: number
  /** Where clients are, or were before the move that is under way. */
  readonly clients: Side
  /** A move is under way: its tool has the side of the clients closed, and no side opens. */
  readonly isMoving: boolean
  /** The slot of each database; it has the same name in both clusters. */
  readonly slots: Readonly<Record<string, string>>
  /** There is no way back any more: neither side follows. */
  readonly isFinished: boolean
  /** The name by which routers know the cluster since an earlier upgrade. */
  readonly routedAs?: string
  /** `wal_writer_delay` is the upgrade's setting and not the operator's: it ends with the upgrade. */
  readonly ownsWalWriterDelay?: true
  /** The step since which clients are on their side. Earlier releases drop it whenever they write the record. */
  readonly clientsSince?: number
  /** Of the last move. */
  readonly patience?: Patience
}

/** How a move treats transactions that are open at the poolers. */
export interface Patience {
  readonly waitMs: number
  /** After the wait they are ended. Otherwise the move is called off. */
  readonly endsThem: boolean
}

/** The same section in the new cluster: where the record is. After the end it is in the cluster that has the clients. */
export interface UpgradePointer {
  /** Scope of the old cluster; after the end, the name that routers know. */
  readonly of: string
  /** The step with which the upgrade was finished: the old cluster is not asked any more. `null`: it is not finished. */
  readonly finishedAt: number | null
}

const NAME = /^[^/\s]{1,200}$/
/** Names of slots go into SQL, and the slots are advanced. */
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

/** Whether that side may take clients. Never true for both. */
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

/** Clients begin to wait. */
export function moveBegun(record: UpgradeRecord): UpgradeRecord {
  return { ...record, step: record.step + 1, isMoving: true }
}

/** They go on at the other side. */
export function moveDone(record: UpgradeRecord): UpgradeRecord {
  return {
    ...record,
    step: record.step + 1,
    isMoving: false,
    clients: otherSide(record.clients),
    clientsSince: record.step + 1,
  }
}

/** They go on where they were. */
export function moveCalledOff(record: UpgradeRecord): UpgradeRecord {
  return { ...record, step: record.step + 1, isMoving: false }
}
