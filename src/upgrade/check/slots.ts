import { quoteLiteral } from '../../cluster/text/sql.ts'
import type { SlotFacts } from '../core/facts.ts'
import { SLOTS_CARRIED_FROM } from '../core/slots.ts'
import { MAINTENANCE_DATABASE, queryValue, type Server, ServerRefused, versionOf } from '../server.ts'
import { OWN_PREFIX } from './inspect.ts'

const SLOTS = `SELECT slot_name, database, active::text, invalidation_reason FROM pg_catalog.pg_replication_slots
  WHERE slot_type = 'logical' AND NOT temporary ORDER BY slot_name`

/**
 * Returns the logical slots that pg_upgrade would migrate. It advances none of them.
 * @throws {ServerRefused}
 */
export async function carriedSlots(server: Server): Promise<readonly SlotFacts[]> {
  if ((await versionOf(server)) < SLOTS_CARRIED_FROM) return []
  const slots: SlotFacts[] = []
  for (const [name, database, isActive, invalidation] of await server.rows(MAINTENANCE_DATABASE, SLOTS)) {
    const slot = { name: String(name), database: String(database) }
    if (invalidation) slots.push({ ...slot, state: 'invalid', reason: invalidation })
    else if (isActive === 'true') slots.push({ ...slot, state: 'read', reason: null })
    else slots.push({ ...slot, ...(await peek(server, slot)) })
  }
  return slots
}

/**
 * Finds out whether a slot has unread changes. Its LSN does not show that, because an idle slot is always behind some WAL, and pg_upgrade objects
 * only to transactions in the slot's database. So a temporary copy of the slot is decoded, with a plugin that needs no options and shows every
 * transaction. Because the copy is temporary, PostgreSQL drops it if the query fails.
 */
async function peek(
  server: Server,
  { name, database }: Pick<SlotFacts, 'name' | 'database'>,
): Promise<Pick<SlotFacts, 'state' | 'reason'>> {
  const copy = `'${OWN_PREFIX}_peek_' || pg_backend_pid()`
  const sql = `SET LOCAL statement_timeout = '60s';
    SELECT pg_copy_logical_replication_slot(${quoteLiteral(name)}, ${copy}, true, 'test_decoding');
    SELECT found::text, pg_drop_replication_slot(${copy})::text
      FROM (SELECT count(*) FROM pg_logical_slot_peek_binary_changes(${copy}, NULL, 1)) AS changes(found)`
  try {
    return { state: (await queryValue(server, sql, database)) === '0' ? 'caught up' : 'unread', reason: null }
  } catch (error) {
    if (!(error instanceof ServerRefused)) throw error
    return { state: 'unknown', reason: error.message }
  }
}
