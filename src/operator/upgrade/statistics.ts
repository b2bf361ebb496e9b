import { DatabaseError } from 'pg'
import { later } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import { type Access, inDatabase } from '../parts/leader-access.ts'

const DATABASES = 'SELECT datname AS name FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY random()'
/** In another order each time: a table that always takes too long must not keep the others waiting. */
const WITHOUT_STATISTICS = `SELECT relid::regclass::text AS name FROM pg_stat_user_tables JOIN pg_class ON oid = relid
  WHERE relkind IN ('r', 'm') AND relpersistence <> 't' AND last_analyze IS NULL AND last_autoanalyze IS NULL ORDER BY random()`
/** The next look goes on with the rest. */
const PORTION_MS = 20_000

/** pg_upgrade leaves the planner without statistics. Analyzes a portion of the tables. @returns why some are left; `null`: none is */
export async function gatherStatistics(access: Access, clock: Clock): Promise<string | null> {
  const end = later(clock.now(), PORTION_MS)
  const databases = await inDatabase(access, 'postgres', (client) => client.query<{ name: string }>(DATABASES))
  const failures: string[] = []
  for (const { name } of databases.rows) {
    const isDone = await inDatabase(access, name, async (client) => {
      for (const table of (await client.query<{ name: string }>(WITHOUT_STATISTICS)).rows) {
        await client.query(`ANALYZE (SKIP_LOCKED) ${table.name}`).catch((error: unknown) => {
          if (!(error instanceof DatabaseError)) throw error
          failures.push(`${table.name} in ${name} gets no statistics: ${error.message}`)
        })
        if (clock.now() > end) return false
      }
      return true
    })
    if (!isDone) return `statistics for the planner are gathered in ${name}`
  }
  return failures.sort()[0] ?? null
}
