import type { ConfigDocument } from './member.ts'

export const STORE_KINDS = ['etcd3', 'etcd', 'raft', 'consul', 'kubernetes', 'zookeeper'] as const
export type StoreKind = (typeof STORE_KINDS)[number]

/** The DCS of a test cluster. Tests read its keys and inject its faults. */
export interface Store {
  readonly kind: StoreKind
  readonly isRunning: boolean
  /** Starts it, or starts it again on the same data. */
  start(): Promise<void>
  /** Makes the DCS unreachable. Its data stay. */
  stop(): Promise<void>
  /** The DCS keeps its connections open and answers nothing. */
  freeze(): void
  thaw(): void
  /** Returns the value of a key, or `null` if there is none. */
  get(key: string): Promise<string | null>
  delete(key: string): Promise<void>
  /** Returns the DCS section for the configuration of one more member. @param folder the member's own folder */
  sectionFor(folder: string): Promise<ConfigDocument>
  /** Makes this member the leader of the embedded Raft, because losing the Raft leader is the worst case. With another DCS it does nothing. */
  leadFrom(config: ConfigDocument): Promise<void>
  /** How many members must run before the first of them can begin to work. */
  readonly membersNeeded: number
  /** Removes the member with this configuration for good. */
  forget(config: ConfigDocument): Promise<void>
  /** Returns the number of client requests served so far by method, or `null` if this DCS does not count them. */
  requestsServed(): Promise<ReadonlyMap<string, number> | null>
  /** Ends it for good. */
  close(): Promise<void>
}
