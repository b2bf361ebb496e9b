import { withoutPasswords } from '../../cluster/text/without-passwords.ts'
import type { Session, SessionList } from '../../ports/activity.ts'
import { type SqlRow, textColumn } from '../connection/sql.ts'

const QUERY_LENGTH_MAX = 300

/**
 * One look at those who use the server. Who blocks whom is asked only for those that wait for a lock, and of a limited number: each
 * answer stops the lock manager for a moment.
 */
export const SESSIONS = `SELECT *, CASE WHEN wait_type = 'Lock' THEN pg_catalog.pg_blocking_pids(pid) ELSE '{}' END AS blocked_by,
  (SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_activity WHERE datid IS NOT NULL) AS connections,
  (SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_activity WHERE datid IS NOT NULL AND state = 'active') AS active,
  pg_catalog.current_setting('max_connections') AS connections_max
FROM (SELECT 1 AS one) AS always LEFT JOIN (SELECT pid, datname, usename, application_name, pg_catalog.host(client_addr) AS client, state, wait_event_type AS wait_type, wait_event,
    1000 * extract(epoch FROM pg_catalog.clock_timestamp() - CASE state WHEN 'active' THEN query_start ELSE state_change END) AS for_ms,
    1000 * extract(epoch FROM pg_catalog.clock_timestamp() - xact_start) AS transaction_ms,
    pg_catalog.left(query, ${QUERY_LENGTH_MAX}) AS query
  FROM pg_catalog.pg_stat_activity WHERE datid IS NOT NULL AND pid <> pg_catalog.pg_backend_pid()
    AND application_name NOT IN ('Patroni heartbeat', 'Patroni restapi', 'Patroni wal')
  ORDER BY xact_start NULLS LAST, state_change DESC LIMIT 100) AS seen ON true`

export function readSessions(rows: readonly SqlRow[]): SessionList {
  // There is always one, and the question itself is a session too.
  const [first = {}] = rows
  return {
    connections: numberOf(first, 'connections') - 1,
    connectionsMax: numberOf(first, 'connections_max'),
    active: numberOf(first, 'active') - 1,
    sessions: rows.filter(({ pid }) => pid !== null).map(readSession),
  }
}

function readSession(row: SqlRow): Session {
  const waitType = textColumn(row, 'wait_type')
  // A session that waits for its client is idle.
  const waits = waitType !== '' && waitType !== 'Client' && waitType !== 'Activity'
  const blockers = row['blocked_by']
  return {
    pid: numberOf(row, 'pid'),
    database: textColumn(row, 'datname'),
    user: textColumn(row, 'usename'),
    application: textColumn(row, 'application_name'),
    client: textColumn(row, 'client'),
    state: textColumn(row, 'state') || 'background',
    forMs: Math.max(0, Math.round(numberOf(row, 'for_ms'))),
    transactionMs: textColumn(row, 'transaction_ms') === '' ? null : Math.round(numberOf(row, 'transaction_ms')),
    waitsFor: waits ? `${waitType}: ${textColumn(row, 'wait_event')}` : null,
    blockedBy: [...new Set(textForm(blockers).match(/\d+/g)?.map(Number))],
    query: withoutPasswords(textColumn(row, 'query')),
    cpu: null,
    memoryBytes: null,
  }
}

/** Arrays come as the connection reads them: as a list, or as PostgreSQL prints them. */
function textForm(value: unknown): string {
  return Array.isArray(value) ? value.join(' ') : typeof value === 'string' ? value : ''
}

function numberOf(row: SqlRow, name: string): number {
  return Number(textColumn(row, name)) || 0
}
