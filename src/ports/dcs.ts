import type { FailoverRequest } from '../cluster/keys/failover-request.ts'
import type { HistoryRecord } from '../cluster/keys/history.ts'
import type { Status } from '../cluster/keys/status.ts'
import type { Version } from '../cluster/keys/stored.ts'
import { type ClusterView, KEYS } from '../cluster/keys/view.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import type { Instant } from '../cluster/time.ts'
import type { Lsn } from '../cluster/wal/lsn.ts'
import type { Budget } from './clock.ts'

/**
 * The outcome of a DCS operation. Only `refused` means that another client was faster or that the DCS said no. `unknown` covers timeouts,
 * transport errors and everything unclassified, so the operation may or may not have taken effect.
 */
export type StoreOutcome<T = undefined> =
  | { readonly kind: 'done'; readonly value: T }
  | { readonly kind: 'refused'; readonly reason: string }
  | { readonly kind: 'unknown'; readonly reason: string }

/** `isFinal`: the write did not merely lose a race. The DCS rejects the document itself or the writer, so a retry is useless. */
export type ConfigOutcome = StoreOutcome & { readonly isFinal?: true; readonly isTooLarge?: true }

export const DONE: StoreOutcome = { kind: 'done', value: undefined }

/** A lock that was taken or renewed. The lease counts from `sentAt`, which is before the request was sent, and not from the answer. */
export interface Lease {
  readonly sentAt: Instant
  /** The DCS promises to keep the lock for this long after `sentAt`. Its own rules may make that less than the requested `ttl`. */
  readonly lastsMs: number
  /**
   * The full length of a lease: the DCS keeps the lock for this long if a renewal reaches it without delay. It is set only by a DCS that may promise
   * less in `lastsMs`, such as ZooKeeper. `lastsMs` gives the end of this lease, and `termMs` sizes the watchdog's timeout and the leader's cycle.
   */
  readonly termMs?: number
}

/** Names the change in the DCS for which a listener may want to wake up. */
export type StoreEvent = 'leader' | 'config' | 'failover' | 'status' | 'sync' | 'members' | 'initialize' | 'connection'

/**
 * The versions of the keys on which an election was decided. `null` means that the key did not exist, and an absent field that the key did
 * not matter.
 */
export interface ElectionBasis {
  readonly sync?: Version | null
  readonly status?: Version | null
  readonly failsafe?: Version | null
}

/** Lists the keys that must be unchanged when the lock is taken, relative to the cluster's tree. With `null`, the key must still be absent. */
export function expectedKeyVersions(basis: ElectionBasis): readonly (readonly [key: string, seen: Version | null])[] {
  return (['sync', 'status', 'failsafe'] as const).flatMap((name) => {
    const seen = basis[name]
    return seen === undefined ? [] : [[KEYS[name], seen] as const]
  })
}

/** The content of the `sync` key: the primary, its synchronous standbys, and how many of those may lack an acknowledged commit (`quorum`). */
export interface SyncWrite {
  readonly leader: string
  readonly voters: readonly string[]
  readonly quorum: number
}

/**
 * The distributed store, as the rest of the program sees it: the keys of one cluster, among them the leader lock
 * (spec dcs.md 1.3). No method throws for anything the store, the network or a value in the store can do.
 *
 * A `version` argument makes the write a compare-and-set against exactly that version. With `null` the write is unconditional.
 */
export interface Dcs {
  /** Reads all keys of the cluster. The outcome is never `refused`. A cluster without keys gives an empty view, not an error. */
  load(budget: Budget): Promise<StoreOutcome<ClusterView>>

  /**
   * Creates the leader key if it does not exist. The outcome is `refused` if a member already holds it.
   * @param basis the outcome is also `refused` if one of these keys has changed, because the election then rested on stale facts
   */
  acquire(budget: Budget, basis?: ElectionBasis): Promise<StoreOutcome<Lease>>
  /**
   * Renews the lock that `view` shows as ours, and creates a vanished key again unless `mayCreate` is false. The outcome is `refused` only
   * if another member holds the lock, or if the key is gone and may not be created. A DCS that denies access or fails says nothing about
   * the owner (spec dcs.md 6.4).
   * @param status is written in the same request if `renewalTakesStatus` is true, and otherwise left to `writeStatus`
   */
  renew(view: ClusterView, budget: Budget, mayCreate?: boolean, status?: Status): Promise<StoreOutcome<Lease>>
  /** This DCS stores `status` together with the lock, so a renewal that leaves it out costs a second request. */
  readonly renewalTakesStatus: boolean
  /** Whether this kind of DCS can end the leader's session before its `ttl` is over, without the leader noticing. */
  readonly losesSessions?: boolean
  /** The Raft addresses at which the configuration expects other agents. Only the built-in Raft lists any. */
  partnerAgents?(): readonly string[]
  /** Writes the leader key even if another member holds it. Only the end of a bootstrap does that. */
  take(budget: Budget): Promise<StoreOutcome<Lease>>
  /** Deletes the leader key if it is ours. */
  release(budget: Budget): Promise<StoreOutcome>

  /** Publishes this member's key, which expires with this member's DCS lease. It does nothing if the DCS is known to hold the same value. */
  touchMember(data: JsonObject, budget: Budget): Promise<StoreOutcome>
  /**
   * Writes `status` unless its last known content is the same. The outcome is `refused` if the leader key does not name this member,
   * because a delayed write of a former leader must not overwrite what its successor wrote.
   */
  writeStatus(status: Status, budget: Budget): Promise<StoreOutcome>
  /** Writes the position in decimal to `optime/leader`, which Patroni before 2.1 reads. */
  writeLegacyOptime(lsn: Lsn, budget: Budget): Promise<StoreOutcome>
  /** Only the leader can write this key, as with `writeStatus`. */
  writeFailsafe(members: Readonly<Record<string, string>>, budget: Budget): Promise<StoreOutcome>
  /** Only the leader can write this key: a former leader that was frozen during the write must not undo what its successor wrote. */
  writeHistory(records: readonly HistoryRecord[], budget: Budget): Promise<StoreOutcome>
  /** Writes the `failover` key. If all fields are `null`, it writes `{}`, which means that no request is pending. */
  writeFailover(
    request: Omit<FailoverRequest, 'version'>,
    version: Version | null,
    budget: Budget,
  ): Promise<StoreOutcome>
  writeConfig(document: JsonObject, version: Version | null, budget: Budget): Promise<ConfigOutcome>
  /**
   * @param version here `null` means that the key did not exist, and the write is `refused` if it exists now (spec dcs.md 6.2)
   * @returns the version of the value written, for the next compare-and-set
   */
  writeSync(state: SyncWrite, version: Version | null, budget: Budget): Promise<StoreOutcome<Version | null>>
  deleteSync(version: Version | null, budget: Budget): Promise<StoreOutcome>
  /**
   * Writes `initialize`. The empty value says that this member is initializing, and expires with its lease if the DCS has leases. With
   * `createOnly` the write is `refused` if the key exists. With `replaces` it is `refused` unless the key has that value.
   */
  writeInitialize(
    value: string,
    options: { readonly createOnly: boolean; readonly replaces?: string },
    budget: Budget,
  ): Promise<StoreOutcome>
  deleteInitialize(budget: Budget): Promise<StoreOutcome>
  /** Removes all keys of this cluster. */
  deleteCluster(budget: Budget): Promise<StoreOutcome>

  /**
   * Calls back when something changes in the store that we did not write ourselves. Calls may be merged; after one, a
   * `load` shows the change. @returns unsubscribe
   */
  onChange(listener: (event: StoreEvent) => void): () => void
  /** New timings after a configuration change; takes effect with the next operation. */
  configure(timing: DcsTiming): void
  /** Ends watches and connections. Leases are left to expire. */
  close(): Promise<void>
}

export interface DcsTiming {
  readonly ttlMs: number
  readonly loopWaitMs: number
  readonly retryTimeoutMs: number
}

/** `persist`: try again, on other servers too, until the budget is spent. `once`: each server once at most. */
export type RetryPolicy = 'persist' | 'once'
