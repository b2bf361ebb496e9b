/*
 * A primary can look healthy and still refuse writes: near a transaction ID wraparound, or with a server-wide `default_transaction_read_only`. This
 * detects and reports both.
 */
import type { MemberProblems } from '../../cluster/reports/member-problem.ts'
import type { Log } from '../../ports/log.ts'
import type { Observation, WriteLimit } from '../../ports/postgres-sql.ts'
import type { ServerVersion } from '../version.ts'

/**
 * The age of a transaction ID or multixact ID at which wraparound is announced. Autovacuum freezes at `autovacuum_freeze_max_age`, by default 200
 * million, but some installations raise that setting beyond this age.
 */
const WARNING_AGE = 1_500_000_000
const AUTOVACUUM_MARGIN = 50_000_000

/**
 * An expression of type `WriteLimit` for a primary. A read-only default counts only if it is server-wide and no role or database turns it
 * off. PostgreSQL ignores the age of a database whose drop was interrupted.
 */
export function writeLimitQuery(version: ServerVersion): string {
  const stopAge = 2 ** 31 - 1 - (version >= 140000 ? 3_000_000 : 1_000_000)
  return `(SELECT CASE WHEN max(age(datfrozenxid)) >= ${stopAge} THEN 'wraparound'
    WHEN current_setting('default_transaction_read_only')::bool
      AND EXISTS (SELECT FROM pg_settings WHERE name = 'default_transaction_read_only' AND source !~ 'database|user')
      AND NOT EXISTS (SELECT FROM pg_db_role_setting WHERE setconfig::text ~* 'default_transaction_read_only=(of|[fn0])') THEN 'read-only'
    WHEN max(age(datfrozenxid)) >= greatest(${WARNING_AGE}, current_setting('autovacuum_freeze_max_age')::int + ${AUTOVACUUM_MARGIN})
      OR max(mxid_age(datminmxid)) >= greatest(${WARNING_AGE}, current_setting('autovacuum_multixact_freeze_max_age')::int + ${AUTOVACUUM_MARGIN})
      THEN 'near wraparound' END FROM pg_database WHERE datconnlimit <> -2)`
}

export function isWriteLimit(value: unknown): value is WriteLimit {
  return value === 'wraparound' || value === 'near wraparound' || value === 'read-only'
}

export function reportWriteLimit(
  { problems, log }: { readonly problems: MemberProblems; readonly log: Log },
  limit: Observation['writeLimit'],
): void {
  const warn = (text: string): void => log.warning(text)
  problems.report('writes_refused', limit && limit !== 'near wraparound' ? { limit } : null, warn)
  problems.report('wraparound_near', limit === 'near wraparound' ? {} : null, warn)
}
