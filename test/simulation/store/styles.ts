import { KEYS } from '../../../src/cluster/keys/view.ts'
import type { Atomic } from '../../../src/dcs/tree/tree.ts'

/** The guarantees that a DCS gives to members, and those that it lacks. */
export interface StoreStyle {
  /** All keys of a member share one session (etcd 3), or each key has its own TTL (etcd 2, Raft). */
  readonly sessions: 'shared' | 'per-key'
  /** The share of the requested ttl that the DCS grants. ZooKeeper shortens a long one. By default it grants all of it. */
  readonly grantedShare?: number
  /** The keys that it can check atomically while it writes a key. By default it can check all. */
  readonly atomic?: Atomic
  /** Only the lock expires. Members are pods, which stay when their agent is gone. An empty `initialize` stays too. */
  readonly membersStay?: boolean
  /** It never expires a lock. Each member measures on its own clock how long there was no sign of life. */
  readonly endsNoLock?: boolean
  /** It may end a session long before its time, and with it the lock of a healthy leader. */
  readonly losesSessions?: boolean
  /** The share of the ttl for which no member gets the keys of an ended session. A key that was released is free at once. */
  readonly lockDelayShare?: number
  /** It is part of the agents, so it is not restored from a snapshot while one of them runs. */
  readonly isEmbedded?: boolean
  /** Whether members hear of changes of keys other than leader, config, status and sync. */
  readonly tellsAll: boolean
  /** How long after a change members hear of it. */
  readonly watchDelayMs: number
  /** The leader's keys are written regardless of who has the lock. This shows what would happen without that check. */
  readonly ignoresHolder?: boolean
  /** The latency of every answer when there is no fault. */
  readonly usualDelayMs?: number
}

/** The keys are spread over four objects, each of which is written atomically. Members are pods. */
const OBJECTS: Atomic = [
  [KEYS.leader, KEYS.status, KEYS.failsafe],
  [KEYS.config, KEYS.initialize, KEYS.history],
]

type Weakness = Omit<StoreStyle, 'tellsAll' | 'watchDelayMs' | 'usualDelayMs'>

/** The ways in which each real DCS is weaker than a linearizable tree with leases. */
export const REAL_STORES = {
  etcd3: { sessions: 'shared' },
  raft: { sessions: 'per-key' },
  /** This is version 2 of etcd's API. If a server's clock is set ahead, every key expires at once. */
  etcd: { sessions: 'per-key', atomic: [], losesSessions: true },
  /** A session ends with the catalog node that it belongs to. */
  consul: { sessions: 'shared', grantedShare: 0.9, lockDelayShare: 0.1, losesSessions: true },
  zookeeper: { sessions: 'shared', grantedShare: 0.8, losesSessions: true },
  kubernetes: { sessions: 'shared', atomic: OBJECTS, membersStay: true, endsNoLock: true },
} as const satisfies Readonly<Record<string, Weakness>>

export type RealStore = keyof typeof REAL_STORES

export function isRealStore(name: string): name is RealStore {
  return name in REAL_STORES
}
