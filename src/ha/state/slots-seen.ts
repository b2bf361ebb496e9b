import type { Instant } from '../../cluster/time.ts'

/** When each slot was last seen on the leader, by slot name. Written only by retention.ts. */
export type SlotsSeen = ReadonlyMap<string, Instant>
