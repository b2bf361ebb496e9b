import type { StoredValue, Version } from '../../cluster/keys/stored.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Budget } from '../../ports/clock.ts'
import type { DcsTiming, Effort, Lease, StoreEvent, StoreOutcome } from '../../ports/dcs.ts'
import type { StartOutcome } from './store.ts'

/**
 * What a new store has to bring: a tree of keys with conditions, a session and a watch. `TreeDcs` makes the operations
 * on a cluster out of it, the same for every store. docs/development/stores.md goes through it step by step.
 *
 * Every key here is relative to the cluster's prefix, as in `KEYS`. No method throws for anything that the store or the
 * network can do, each ends with its budget, and none repeats what the caller can repeat, but for `Effort`.
 */
export interface Tree {
  /** Which keys one write can look at. */
  readonly atomic: Atomic
  /** The DCS may end a session before its time, without the leader noticing. */
  readonly losesSessions?: boolean
  /** The DCS itself keeps two agents of one name apart. */
  readonly separatesNamesakes?: boolean
  /**
   * The keys as far as they are known without asking, our own writes included; `null`: nothing certain is known. The same
   * object as long as nothing changes. Without a copy more is asked of the store, and nothing else is different.
   */
  readonly copy: Keys | null
  /** The id of our session, as `StoredValue.session` has it on keys that live on it; `null`: none yet, or a client. */
  readonly session: string | null

  /** Waits, for ever unless the signal ends it, until the store can be used. See `waitForStore`. */
  start(signal: AbortSignal): Promise<StartOutcome>
  /** The keys for a decision: the copy where it is certain to be up to date, else what the store answers. Never `refused`. */
  read(budget: Budget): Promise<StoreOutcome<Keys>>
  /**
   * Asks the store, for its latest state; with the keys of all groups where the prefix names none (`0/leader`). Never `refused`.
   * @param only nobody looks at other keys: they may be left out where that is quicker
   */
  readAll(budget: Budget, only?: readonly string[]): Promise<StoreOutcome<Keys>>
  /** The names of all keys, those of other clusters below the prefix of a namespace too. Where it is missing, `readAll` has them. */
  names?(budget: Budget): Promise<StoreOutcome<readonly string[]>>
  /** Writes or deletes one key under conditions, in one step. */
  write(write: Write, budget: Budget): Promise<WriteOutcome>
  /**
   * Prolongs what `held` lives on. A store with one session for all keys prolongs that; one with a lifetime for each key
   * prolongs this key. Where the store can look in the same step whether the key still is what it was, it should.
   * @param beside another key of the same group of `atomic`, to be written in the same step
   */
  keep(held: Held, budget: Budget, beside?: Beside): Promise<KeepOutcome>
  /** The DCS has shown that the copy is outdated: the next `read` must not use it. Only a tree whose `read` may lag needs this. */
  contradict?(why: string): void
  /** Deletes everything below the prefix. */
  deleteAll(budget: Budget): Promise<WriteOutcome>

  /** Called once, before `start`: where changes by others are told, each after `copy` shows it. See `Mirror`. */
  listen(listener: (event: StoreEvent) => void): void
  /** New timings; a session with another ttl is made by the next operation that needs one. */
  configure(timing: DcsTiming): void
  /** The store's section of the configuration, read again: takes over credentials and what else can change. */
  reload(section: JsonObject): void
  /** Ends watches and connections. The session is left to expire. */
  close(): Promise<void>
}

export type Keys = ReadonlyMap<string, StoredValue>

/**
 * `tree`: the conditions of a write may be on any keys. Otherwise the groups of keys that can be looked at together, such
 * as those in one object; a key in no group is alone. Where a condition is on a key of another group, the layer above
 * makes up for it (`one-step.ts`).
 */
export type Atomic = 'tree' | readonly (readonly string[])[]

export type Condition =
  | { readonly kind: 'absent'; readonly key: string }
  | { readonly kind: 'version'; readonly key: string; readonly version: Version }
  | { readonly kind: 'text'; readonly key: string; readonly text: string }

export interface Write {
  readonly key: string
  /** `null`: the key is deleted; one that is not there is as good. */
  readonly to: NewValue | null
  /** Alternatives: all conditions of at least one must hold. `ALWAYS`: whatever is there. */
  readonly when: readonly (readonly Condition[])[]
  readonly effort: Effort
  /**
   * A value gets a new version although its text is the same. A deletion of such a version never hits a later one, however late
   * it arrives. Where `keep` changes the version, the deletion passes over the renewals of the process that wrote the value.
   */
  readonly strictVersion?: true
}

export const ALWAYS: Write['when'] = [[]]

export interface NewValue {
  readonly text: string
  /**
   * The key vanishes when our session ends. Asked for with the leader key, our member key, and `initialize` as long as it is
   * empty. A store in which each key has a lifetime of its own writes `initialize` without one: nobody prolongs it.
   */
  readonly onSession: boolean
}

export type WriteOutcome =
  /** `version`: of what was written; `null` after a deletion. `lease`: of our session, where the key lives on it. */
  | { readonly kind: 'applied'; readonly version: Version | null; readonly lease: Lease | null }
  /**
   * The conditions do not hold, and no earlier attempt of this write can have been applied or still be. `present`: what the
   * key is instead.
   */
  | { readonly kind: 'not-applied'; readonly present: StoredValue | null; readonly lease: Lease | null }
  /** The store has decided that it will not do it, whatever the keys are: no permission, too large. Nothing was done. */
  | { readonly kind: 'forbidden'; readonly reason: string }
  /** Time-outs, errors, everything unclassified: it may have been done, or may still be. */
  | { readonly kind: 'unknown'; readonly reason: string }

export interface Held {
  readonly key: string
  readonly text: string
  /** The session that the key was last seen on. */
  readonly session: string | null
  /** `false`: may be left out where the session was prolonged less than half a `loop_wait` ago. */
  readonly always: boolean
}

export interface Beside {
  readonly key: string
  readonly text: string
}

export type KeepOutcome =
  /** It lives for the length of the lease. */
  | { readonly kind: 'kept'; readonly lease: Lease }
  /** The key is gone, or is another's, or on another session than ours: it has to be written. */
  | { readonly kind: 'not-held' }
  | { readonly kind: 'forbidden'; readonly reason: string }
  | { readonly kind: 'unknown'; readonly reason: string }
