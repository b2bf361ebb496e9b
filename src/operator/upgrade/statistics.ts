import { DatabaseError } from 'pg'
import { later } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import { inDatabase, type LeaderLogin } from '../parts/leader-access.ts'

const DATABASES = 'SELECT datname AS name FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY random()'
/** The order is random, so that a table which always takes too long does not keep the others waiting. */
const WITHOUT_STATISTICS = `SELECT relid::regclass::text AS name FROM pg_stat_user_tables JOIN pg_class ON oid = relid
  WHERE relkind IN ('r', 'm') AND relpersistence <> 't' AND last_analyze IS NULL AND last_autoanalyze IS NULL ORDER BY random()`
/** One reconcile analyzes for this long, and the next goes on with the rest. */
const PORTION_MS = 20_000

/**
 * Analyzes some of the tables, because pg_upgrade leaves the planner without statistics. A failure appears in the status, and the user can finish the
 * upgrade in spite of it.
 * @returns why some tables are left, or `null` if none is
 */
export async function gatherStatistics(access: LeaderLogin, clock: Clock): Promise<string | null> {
  const end = later(clock.now(), PORTION_MS)
  const databases = await inDatabase(access, 'postgres', (client) => client.query<{ name: string }>(DATABASES))
  const failures: string[] = []
  const waits: string[] = []
  for (const { name } of databases.rows) {
    const isDone = await inDatabase(access, name, async (client) => {
      for (const table of (await client.query<{ name: string }>(WITHOUT_STATISTICS)).rows) {
        await client.query(`ANALYZE (SKIP_LOCKED) ${table.name}`).catch((error: unknown) => {
          if (!(error instanceof DatabaseError)) throw error
          failures.push(`${table.name} in ${name} gets no statistics: ${error.message}`)
        })
        if (clock.now() > end) return false
      }
      // `SKIP_LOCKED` passes over a locked table without an error. Up to PostgreSQL 14 the counters also lag, so a table
      // that was just analyzed may be left for the next reconcile.
      const left = (await client.query<{ name: string }>(WITHOUT_STATISTICS)).rows.map((table) => table.name).sort()[0]
      if (left !== undefined) waits.push(`${left} in ${name} has no statistics yet, and may be locked`)
      return true
    })
    if (!isDone) return `statistics for the planner are gathered in ${name}`
  }
  return failures.sort()[0] ?? waits.sort()[0] ?? null
}
