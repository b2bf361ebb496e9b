import type { Instant } from '../../cluster/time.ts'

/** Slot name to the moment it was last seen on the leader. Written only by retention.ts. */
export type SlotsSeen = ReadonlyMap<string, Instant>
