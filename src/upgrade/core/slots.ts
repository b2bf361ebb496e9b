/*
 * The findings of `upgrade check` about the logical slots of other consumers, such as Debezium.
 */
import type { SlotFacts, SourceFacts } from './facts.ts'
import { blocker, type Finding, nameListText, warning } from './finding.ts'

/** pg_upgrade migrates the logical slots of a cluster of this version or later. It refuses any slot that has unread changes. */
export const SLOTS_CARRIED_FROM = 170_000

/** Warns that the slots will be gone, as they are after a logical upgrade or after pg_upgrade of a version before 17. */
export function lostSlotFindings({ logicalSlots }: SourceFacts): readonly Finding[] {
  if (logicalSlots.count === 0) return []
  return [
    warning(null, `Other consumers use logical slots: ${nameListText(logicalSlots)}`, [
      'They do not move. Recreate them on the new version after the switch, before clients write',
    ]),
  ]
}

/**
 * Reports problems with the logical slots in advance, because pg_upgrade itself finds unread changes only after the primary has stopped. An idle
 * slot that is read to its end causes only a warning. One that has unread changes, is invalid or could not be tested blocks the upgrade.
 */
export function migratedSlotFindings(slots: readonly SlotFacts[]): readonly Finding[] {
  return slots.map(({ name, database, state, reason }) => {
    const slot = `The logical slot ${name}`
    const todo = 'Start its consumer, and leave it connected. Dropping the slot loses the changes that it holds'
    switch (state) {
      case 'read':
        return warning(database, `${slot} is kept. The primary stops only when its consumer has read everything`, [
          'Leave the consumer connected, and let it catch up first',
        ])
      case 'caught up':
        return warning(
          database,
          `${slot} is kept, but has no consumer: any commit in this database aborts the upgrade`,
          ['Start its consumer, or stop all writes to this database'],
        )
      case 'unread':
        return blocker(database, `${slot} has unread changes and no consumer, so pg_upgrade would refuse it`, [todo])
      case 'unknown':
        return blocker(database, `${slot} has no consumer, and may have unread changes: ${reason}`, [todo])
      case 'invalid':
        return blocker(database, `${slot} is invalid (${reason}), so pg_upgrade would refuse it`, [
          `No consumer can read it any more: SELECT pg_drop_replication_slot('${name}')`,
        ])
    }
  })
}
