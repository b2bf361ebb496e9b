import { KEYS } from '../../../src/cluster/keys/view.ts'
import type { Atomic } from '../../../src/dcs/tree/tree.ts'

/** The guarantees that a DCS gives to members, and those that it lacks. */
export interface StoreStyle {
  /** All keys of a member share one session (etcd 3), or each key has its own TTL (etcd 2, Raft). */
  readonly sessions: 'shared' | 'per-key'
  /** The share of the requested ttl that the DCS grants; by default all of it. ZooKeeper, for example, shortens a long session timeout. */
  readonly grantedShare?: number
  /** The groups of keys within which the DCS can check a condition and write in one atomic step. By default, all keys form one group. */
  readonly atomic?: Atomic
  /**
   * Only the leader lock expires. Member keys are pods, which stay when their agent is gone. The `initialize` key of an unfinished bootstrap stays
   * too.
   */
  readonly membersStay?: boolean
  /** The DCS never expires the lock. Each member measures on its own clock how long the leader key has been unchanged. */
  readonly endsNoLock?: boolean
  /** The DCS may end a session long before its TTL is over, and with it the lock of a healthy leader. */
  readonly losesSessions?: boolean
  /** The share of the ttl for which no member gets the keys of an ended session. A key that was released is free at once. */
  readonly lockDelayShare?: number
  /** The DCS runs inside the agents, so it cannot be restored from a snapshot while one of them runs. */
  readonly isEmbedded?: boolean
  /** Whether watches also report the sync, failover, initialize and member keys. They always report the leader, config and status keys. */
  readonly tellsAll: boolean
  /** How long after a change members hear of it. */
  readonly watchDelayMs: number
  /**
   * The DCS accepts writes of the keys that only the leader may write, without checking that the writing member has the lock. A scenario uses this to disable that
   * safeguard.
   */
  readonly ignoresHolder?: boolean
  /** The latency of every answer when there is no fault. */
  readonly usualDelayMs?: number
}

/**
 * On Kubernetes, the keys of one object are written atomically together. These two objects hold several keys; every other key is in an object of its
 * own.
 */
const OBJECTS: Atomic = [
  [KEYS.leader, KEYS.status, KEYS.failsafe],
  [KEYS.config, KEYS.initialize, KEYS.history],
]

type Weakness = Omit<StoreStyle, 'tellsAll' | 'watchDelayMs' | 'usualDelayMs'>

/** The ways in which each real DCS is weaker than a linearizable tree with leases. */
export const REAL_STORES = {
  etcd3: { sessions: 'shared' },
  raft: { sessions: 'per-key' },
  /** Version 2 of etcd's API. It can lose sessions: if an etcd server's clock is set ahead, every key expires at once. */
  etcd: { sessions: 'per-key', atomic: [], losesSessions: true },
  /** Consul can lose sessions, because a session ends with the catalog node that it belongs to. */
  consul: { sessions: 'shared', grantedShare: 0.9, lockDelayShare: 0.1, losesSessions: true },
  zookeeper: { sessions: 'shared', grantedShare: 0.8, losesSessions: true },
  kubernetes: { sessions: 'shared', atomic: OBJECTS, membersStay: true, endsNoLock: true },
} as const satisfies Readonly<Record<string, Weakness>>

export type RealStore = keyof typeof REAL_STORES

export function isRealStore(name: string): name is RealStore {
  return name in REAL_STORES
}
