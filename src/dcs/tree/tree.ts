import type { StoredValue, Version } from '../../cluster/keys/stored.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Budget } from '../../ports/clock.ts'
import type { DcsTiming, Lease, RetryPolicy, StoreEvent, StoreOutcome } from '../../ports/dcs.ts'
import type { StartOutcome } from './store.ts'

/**
 * What a new DCS adapter has to provide: a tree of keys with conditional writes, a session and a watch. `TreeDcs` builds the operations on
 * a cluster from it, in the same way for every DCS. docs/development/stores.md goes through it step by step.
 *
 * Every key here is relative to the cluster's prefix, as in `KEYS`. No method throws for anything that the DCS or the network can do, and
 * each one ends with its budget. Retries are left to the caller, except as `RetryPolicy` asks for them.
 */
export interface Tree {
  /** Which keys one write can check atomically. */
  readonly atomic: Atomic
  /** The DCS may end a session before its TTL has passed, without the leader noticing. */
  readonly losesSessions?: boolean
  /** The adapter itself can tell two agents with the same member name apart, so the check in `name-claim.ts` is not needed. */
  readonly separatesNamesakes?: boolean
  /**
   * The keys that are known without a request, including this agent's own writes; `null`: nothing certain is known. It is the same
   * object as long as nothing changes. An adapter may always return `null`, which only causes more requests to the DCS.
   */
  readonly cachedKeys: Keys | null
  /** The ID of this agent's session, as in `StoredValue.session` of the keys that are bound to it; `null`: there is none yet, or this is a client. */
  readonly session: string | null

  /** Waits, for ever unless the signal ends it, until the store can be used. See `waitForStore`. */
  start(signal: AbortSignal): Promise<StartOutcome>
  /** The keys for a decision: the cached ones where they are certain to be up to date, else what the store answers. Never `refused`. */
  read(budget: Budget): Promise<StoreOutcome<Keys>>
  /**
   * Asks the DCS for its latest state. If the prefix names no Citus group, the keys of all groups are included, such as `0/leader`. Never `refused`.
   * @param only the caller needs no other keys, so those may be left out if that is quicker
   */
  readAll(budget: Budget, only?: readonly string[]): Promise<StoreOutcome<Keys>>
  /**
   * The names of all keys, including those of other clusters below the prefix of a namespace. Without this method, `readAll` has to return them.
   */
  names?(budget: Budget): Promise<StoreOutcome<readonly string[]>>
  /** Writes or deletes one key under conditions, in one step. */
  write(write: Write, budget: Budget): Promise<WriteOutcome>
  /**
   * Prolongs the life of the key `held`. A DCS with one session for all keys prolongs that session, and one with a TTL for each key prolongs this
   * key. If the DCS can check in the same step that the key is unchanged, the adapter should do so.
   * @param extraWrite another key of the same group of `atomic`, to be written in the same step
   */
  prolong(held: HeldKey, budget: Budget, extraWrite?: ExtraWrite): Promise<ProlongOutcome>
  /** The DCS has shown that the cache is outdated: the next `read` must not use it. Only a tree whose `read` may lag needs this. */
  invalidateCache?(why: string): void
  /** Deletes everything below the prefix. */
  deleteAll(budget: Budget): Promise<WriteOutcome>

  /** This is called once, before `start`. The listener hears of changes by other clients, each after `cachedKeys` shows it. See `Mirror`. */
  listen(listener: (event: StoreEvent) => void): void
  /** Takes new timings. The next operation that needs a session creates one with the new ttl. */
  configure(timing: DcsTiming): void
  /** Applies the reloaded section of this DCS: the credentials, and whatever else can change at run time. */
  reload(section: JsonObject): void
  /** Ends watches and connections. The session is left to expire. */
  close(): Promise<void>
}

export type Keys = ReadonlyMap<string, StoredValue>

/**
 * With `tree`, the conditions of a write may concern any keys. Otherwise this lists the groups of keys that can be checked together, such
 * as those of one object; a key in no group is alone. `TreeDcs` checks a condition on a key of another group separately (`conditions.ts`).
 */
export type Atomic = 'tree' | readonly (readonly string[])[]

export type Condition =
  | { readonly kind: 'absent'; readonly key: string }
  | { readonly kind: 'version'; readonly key: string; readonly version: Version }
  | { readonly kind: 'text'; readonly key: string; readonly text: string }

export interface Write {
  readonly key: string
  /** `null` deletes the key. A key that is already missing counts as deleted. */
  readonly newValue: NewValue | null
  /** All conditions of at least one of these alternatives must hold. `ALWAYS` writes unconditionally. */
  readonly onlyIf: readonly (readonly Condition[])[]
  /** How hard the adapter retries the write within its budget. */
  readonly effort: RetryPolicy
  /**
   * Makes the key's version reliable enough for fast failover, in which a replica deletes the leader key by its version. A write with this flag gives
   * the key a new version even if its text is the same. A deletion that is conditional on such a version never deletes the value of a later write,
   * however late it arrives. On a DCS where `prolong` changes the version, the deletion still succeeds if the process that wrote the value has only
   * renewed it since.
   */
  readonly strictVersion?: true
}

export const ALWAYS: Write['onlyIf'] = [[]]

export interface NewValue {
  readonly text: string
  /**
   * The key vanishes when this agent's session ends. That is requested for the leader key, the member key, and `initialize` as long as it
   * is empty. A DCS in which each key has a TTL of its own has to prolong `initialize` together with the member key.
   */
  readonly onSession: boolean
}

export type WriteOutcome =
  /** `version` is that of the written value, or `null` after a deletion. `lease` is that of the session, if the key is bound to it. */
  | { readonly kind: 'applied'; readonly version: Version | null; readonly lease: Lease | null }
  /** The conditions do not hold, and no earlier attempt of this write has been applied or can still be. `present` is the key's actual value. */
  | { readonly kind: 'not-applied'; readonly present: StoredValue | null; readonly lease: Lease | null }
  /** The DCS refuses the write whatever the keys are, as for a missing permission or too large a value. Nothing was done. */
  | { readonly kind: 'forbidden'; readonly reason: string; readonly isTooLarge?: true }
  /** After a timeout or any unclassified error, the write may have been applied, or may still be. */
  | { readonly kind: 'unknown'; readonly reason: string }

/** A key of this agent that `prolong` is to prolong, as it was last seen. */
export interface HeldKey {
  readonly key: string
  readonly text: string
  /** The session that the key was last seen on. */
  readonly session: string | null
  /** `false`: the request may be skipped if the session was prolonged less than half a `loop_wait` ago. */
  readonly mustAskDcs: boolean
}

/** A second key that is written in the same request as a renewal. */
export interface ExtraWrite {
  readonly key: string
  readonly text: string
}

export type ProlongOutcome =
  /** The key lives for the length of the lease. */
  | { readonly kind: 'kept'; readonly lease: Lease }
  /** The key is gone, has another value or is bound to another session, so it has to be written. */
  | { readonly kind: 'not-held' }
  | { readonly kind: 'forbidden'; readonly reason: string }
  | { readonly kind: 'unknown'; readonly reason: string }
