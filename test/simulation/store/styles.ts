import { KEYS } from '../../../src/cluster/keys/view.ts'
import type { Atomic } from '../../../src/dcs/tree/tree.ts'

/** What members can rely on, and what not. */
export interface StoreStyle {
  /** All keys of a member live on one session (etcd 3), or each key has a life of its own (etcd 2, Raft). */
  readonly sessions: 'shared' | 'per-key'
  /** How much of the ttl that a member asks for it grants, as ZooKeeper does with a long one; all of it where absent. */
  readonly grantedShare?: number
  /** What it can look at while it writes a key; everything where absent. */
  readonly atomic?: Atomic
  /** Only the lock ends by itself. Members are pods, which stay when their agent is gone, and so does an empty `initialize`. */
  readonly membersStay?: boolean
  /** It never ends a lock. Each member judges for itself, by its own clock, for how long there was no sign of life. */
  readonly endsNoLock?: boolean
  /** It may end a session long before its time, and with it the lock of a healthy leader. */
  readonly losesSessions?: boolean
  /** For how much of the ttl nobody gets the keys of a session that has ended; a key that was given back is free at once. */
  readonly lockDelayShare?: number
  /** It is part of the agents: it is not restored from a snapshot while one of them runs. */
  readonly isEmbedded?: boolean
  /** Whether members hear of changes of keys other than leader, config, status and sync. */
  readonly tellsAll: boolean
  /** How long after a change members hear of it. */
  readonly watchDelayMs: number
  /** Keys of the leader are written whoever has the lock: what it would be like if the store did not look. */
  readonly ignoresHolder?: boolean
  /** How long it takes for every answer, with nothing wrong. */
  readonly usualDelayMs?: number
}

/** The keys lie on four objects, each written in one step, and members are pods. */
const OBJECTS: Atomic = [
  [KEYS.leader, KEYS.status, KEYS.failsafe],
  [KEYS.config, KEYS.initialize, KEYS.history],
]

type Weakness = Omit<StoreStyle, 'tellsAll' | 'watchDelayMs' | 'usualDelayMs'>

/** What each real store is like where it is weaker than a linearizable tree with leases. */
export const REAL_STORES = {
  etcd3: { sessions: 'shared' },
  raft: { sessions: 'per-key' },
  /** By version 2 of its API. A clock of a server that is set ahead ends every key at once. */
  etcd: { sessions: 'per-key', atomic: [], losesSessions: true },
  /** A session ends with the node of the catalogue that it belongs to. */
  consul: { sessions: 'shared', grantedShare: 0.9, lockDelayShare: 0.1, losesSessions: true },
  zookeeper: { sessions: 'shared', grantedShare: 0.8, losesSessions: true },
  kubernetes: { sessions: 'shared', atomic: OBJECTS, membersStay: true, endsNoLock: true },
} as const satisfies Readonly<Record<string, Weakness>>

export type RealStore = keyof typeof REAL_STORES

export function isRealStore(name: string): name is RealStore {
  return name in REAL_STORES
}
