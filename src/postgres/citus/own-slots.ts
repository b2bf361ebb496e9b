import type { SlotFact } from '../../ports/postgres-sql.ts'

/** The end of the name of a slot that Citus has made: two or three numbers without leading zeros, joined by `_`. */
const NUMBERS = '(0|[1-9][0-9]*)(_(0|[1-9][0-9]*)){1,2}'
const MOVE = new RegExp(`^citus_shard_move_slot_${NUMBERS}$`)
const SPLIT = new RegExp(`^citus_shard_split_slot_${NUMBERS}$`)

/** Whether Citus made the slot to move or to split a shard, and drops it itself (spec postgres.md 10.7). */
export function isSlotOfCitus({ name, type, database, plugin }: SlotFact, citusDatabase: string | null): boolean {
  if (type !== 'logical' || citusDatabase === null || database !== citusDatabase) return false
  return (plugin === 'pgoutput' && MOVE.test(name)) || (plugin === 'citus' && SPLIT.test(name))
}
